//! The `struct` library of scripts, which packs values by a format string.

use mlua::{Error, Lua, LuaString, Result, Value, Variadic};

use super::convert::MAX_VALUES;
use super::limits::Limits;

#[derive(Clone, Copy)]
enum Type {
    Signed,
    Unsigned,
    Float,
    Padding,
    Chars,
    ZeroTerminated,
}

/// One item of a format. Its size is 0 if it depends on the value.
struct Item {
    of: Type,
    size: usize,
    alignment: usize,
    is_big_endian: bool,
}

fn parse(mut format: &[u8]) -> Result<Vec<Item>> {
    let (mut items, mut max_alignment, mut is_big_endian) = (Vec::new(), 1, false);
    if format.len() > MAX_VALUES {
        return Err(Error::runtime("format too long"));
    }
    while let Some(&letter) = format.split_off_first() {
        let (digits, rest) = format.split_at(
            format
                .iter()
                .take_while(|byte| byte.is_ascii_digit())
                .count(),
        );
        let count = (!digits.is_empty())
            .then(|| String::from_utf8_lossy(digits).parse::<i32>())
            .transpose();
        let count = count
            .map_err(|_| Error::runtime("integral size overflow"))?
            .map(|count| count as usize);
        format = rest;
        let integer = if letter.is_ascii_lowercase() {
            Type::Signed
        } else {
            Type::Unsigned
        };
        let (of, size) = match (letter, count) {
            (b' ', None) => continue,
            (b'<' | b'>' | b'=', None) => {
                is_big_endian = letter == b'>';
                continue;
            }
            (b'!', _) if count.is_none_or(usize::is_power_of_two) => {
                max_alignment = count.unwrap_or(8);
                continue;
            }
            (b'b' | b'B', None) => (integer, 1),
            (b'h' | b'H', None) => (integer, 2),
            (b'l' | b'L' | b'T', None) => (integer, 8),
            (b'i' | b'I', None | Some(1..=16)) => (integer, count.unwrap_or(4)),
            (b'f', None) => (Type::Float, 4),
            (b'd', None) => (Type::Float, 8),
            (b'x', None) => (Type::Padding, 1),
            (b'c', _) => (Type::Chars, count.unwrap_or(1)),
            (b's', None) => (Type::ZeroTerminated, 0),
            _ => {
                return Err(Error::runtime(format!(
                    "invalid format option '{}'",
                    letter.escape_ascii()
                )));
            }
        };
        let alignment = if letter == b'c' {
            1
        } else {
            size.clamp(1, max_alignment)
        };
        items.push(Item {
            of,
            size,
            alignment,
            is_big_endian,
        });
    }
    Ok(items)
}

fn too_short() -> Error {
    Error::runtime("data string too short")
}

pub(super) fn pack(
    lua: &Lua,
    limits: &Limits,
    (format, values): (LuaString, Variadic<Value>),
) -> Result<LuaString> {
    let (mut out, mut values) = (Vec::new(), values.into_iter());
    let mut next = || values.next().unwrap_or(Value::Nil);
    for item in parse(&format.as_bytes())? {
        let start = out.len().next_multiple_of(item.alignment);
        out.resize(start, 0);
        let bits = match item.of {
            Type::Padding => 0,
            Type::Signed | Type::Unsigned => lua.unpack::<f64>(next())? as i128,
            Type::Float if item.size == 4 => lua.unpack::<f32>(next())?.to_bits().into(),
            Type::Float => lua.unpack::<f64>(next())?.to_bits().into(),
            Type::Chars | Type::ZeroTerminated => {
                let text = lua.unpack::<LuaString>(next())?.as_bytes();
                out.extend_from_slice(if item.size == 0 {
                    &text
                } else {
                    text.get(..item.size).ok_or_else(too_short)?
                });
                out.extend(matches!(item.of, Type::ZeroTerminated).then_some(0));
                limits.check_size(out.len())?;
                continue;
            }
        };
        out.extend_from_slice(&bits.to_le_bytes()[..item.size]);
        if item.is_big_endian {
            out[start..].reverse();
        }
    }
    lua.create_string(out)
}

/// Returns the values, and then the position after them.
pub(super) fn unpack(
    lua: &Lua,
    _: &Limits,
    (format, data, position): (LuaString, LuaString, Option<u32>),
) -> Result<Variadic<Value>> {
    let (data, mut values) = (data.as_bytes(), Variadic::new());
    let mut at = position
        .unwrap_or(1)
        .checked_sub(1)
        .ok_or_else(|| Error::runtime("offset must be 1 or greater"))? as usize;
    for item in parse(&format.as_bytes())? {
        at = at.next_multiple_of(item.alignment);
        let rest = data.get(at..).ok_or_else(too_short)?;
        let size = match (item.of, item.size) {
            // `c0` takes its length from the value before it.
            (Type::Chars, 0) => lua.unpack(values.pop().unwrap_or(Value::Nil))?,
            (Type::ZeroTerminated, _) => {
                rest.iter()
                    .position(|byte| *byte == 0)
                    .ok_or_else(too_short)?
                    + 1
            }
            (_, size) => size,
        };
        let bytes = rest.get(..size).ok_or_else(too_short)?;
        at += size;
        let append = |bits: u128, byte: &u8| bits << 8 | u128::from(*byte);
        let bits = || {
            if item.is_big_endian {
                bytes.iter().fold(0, append)
            } else {
                bytes.iter().rfold(0, append)
            }
        };
        values.push(match item.of {
            Type::Padding => continue,
            Type::Chars => Value::String(lua.create_string(bytes)?),
            Type::ZeroTerminated => Value::String(lua.create_string(&bytes[..size - 1])?),
            Type::Unsigned => Value::Number(bits() as f64),
            Type::Signed => {
                Value::Number((((bits() << (128 - 8 * size)) as i128) >> (128 - 8 * size)) as f64)
            }
            Type::Float if size == 4 => Value::Number(f32::from_bits(bits() as u32).into()),
            Type::Float => Value::Number(f64::from_bits(bits() as u64)),
        });
    }
    values.push(Value::Number(at as f64 + 1.0));
    Ok(values)
}

pub(super) fn size(_: &Lua, _: &Limits, format: LuaString) -> Result<usize> {
    parse(&format.as_bytes())?
        .iter()
        .try_fold(0usize, |total, item| match item.size {
            0 => Err(Error::runtime("options 'c0' and 's' have no fixed size")),
            size => Ok(total.next_multiple_of(item.alignment) + size),
        })
}
