//! The `cmsgpack` library of scripts.

use mlua::{Error, ExternalResult, Lua, LuaString, Result, Value, Variadic};
use rmp::{Marker, decode, encode};

use super::convert::{MAX_DEPTH, MAX_VALUES, number, shape};
use super::limits::Limits;

/// Deeper tables are packed as nil, as in Redis. This also ends cycles.
const MAX_PACKED_DEPTH: usize = 16;

pub(super) fn pack(lua: &Lua, limits: &Limits, values: Variadic<Value>) -> Result<LuaString> {
    let mut out = Vec::new();
    values
        .iter()
        .try_for_each(|value| write(value, &mut out, limits, 0))?;
    lua.create_string(out)
}

fn write(value: &Value, out: &mut Vec<u8>, limits: &Limits, depth: usize) -> Result<()> {
    match (value, number(value)) {
        (_, Some(number)) if number as i64 as f64 == number => {
            encode::write_sint(out, number as i64).into_lua_err()?;
        }
        (_, Some(number)) if f64::from(number as f32) == number => {
            encode::write_f32(out, number as f32).into_lua_err()?
        }
        (_, Some(number)) => encode::write_f64(out, number).into_lua_err()?,
        (Value::Boolean(value), _) => encode::write_bool(out, *value)?,
        (Value::String(text), _) => {
            encode::write_str_len(out, text.as_bytes().len() as u32).into_lua_err()?;
            out.extend_from_slice(&text.as_bytes());
        }
        (Value::Table(table), _) if depth < MAX_PACKED_DEPTH => {
            limits.check()?;
            let (count, highest) = shape(table)?;
            if highest == Some(count) {
                encode::write_array_len(out, count as u32).into_lua_err()?;
                (1..=count)
                    .try_for_each(|index| write(&table.raw_get(index)?, out, limits, depth + 1))?;
            } else {
                encode::write_map_len(out, count as u32).into_lua_err()?;
                table.for_each(|key: Value, value: Value| {
                    [key, value]
                        .iter()
                        .try_for_each(|it| write(it, out, limits, depth + 1))
                })?;
            }
        }
        _ => encode::write_nil(out)?,
    }
    limits.check_size(out.len())
}

pub(super) fn unpack(lua: &Lua, limits: &Limits, bytes: LuaString) -> Result<Variadic<Value>> {
    Ok(unpack_limit(lua, limits, (bytes, usize::MAX, None))?.1)
}

/// Returns the next offset, or -1 at the end, and up to `count` values.
pub(super) fn unpack_limit(
    lua: &Lua,
    limits: &Limits,
    (bytes, count, offset): (LuaString, usize, Option<usize>),
) -> Result<(i64, Variadic<Value>)> {
    let bytes = bytes.as_bytes();
    let mut rest = bytes
        .get(offset.unwrap_or(0)..)
        .ok_or_else(|| malformed(()))?;
    let mut values = Variadic::new();
    while !rest.is_empty() && values.len() < count {
        if values.len() == MAX_VALUES {
            return Err(Error::runtime(
                "too many values: use unpack_one or unpack_limit",
            ));
        }
        values.push(read(lua, limits, &mut rest, 0)?);
    }
    Ok((
        if rest.is_empty() {
            -1
        } else {
            (bytes.len() - rest.len()) as i64
        },
        values,
    ))
}

fn malformed<E>(_: E) -> Error {
    Error::runtime("Missing bytes or bad data format in input.")
}

fn read(lua: &Lua, limits: &Limits, input: &mut &[u8], depth: usize) -> Result<Value> {
    limits.check()?;
    let marker = input
        .first()
        .filter(|_| depth < MAX_DEPTH)
        .ok_or_else(|| malformed(()))?;
    Ok(match Marker::from_u8(*marker) {
        Marker::Null => decode::read_nil(input)
            .map(|()| Value::Nil)
            .map_err(malformed)?,
        Marker::True | Marker::False => {
            Value::Boolean(decode::read_bool(input).map_err(malformed)?)
        }
        Marker::F32 => Value::Number(decode::read_f32(input).map_err(malformed)?.into()),
        Marker::F64 => Value::Number(decode::read_f64(input).map_err(malformed)?),
        Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => {
            let length = decode::read_str_len(input).map_err(malformed)? as usize;
            Value::String(
                lua.create_string(input.split_off(..length).ok_or_else(|| malformed(()))?)?,
            )
        }
        Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
            let table = lua.create_table()?;
            for index in 1..=decode::read_array_len(input).map_err(malformed)? {
                table.raw_set(index, read(lua, limits, input, depth + 1)?)?;
            }
            Value::Table(table)
        }
        Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
            let table = lua.create_table()?;
            for _ in 0..decode::read_map_len(input).map_err(malformed)? {
                table.raw_set(
                    read(lua, limits, input, depth + 1)?,
                    read(lua, limits, input, depth + 1)?,
                )?;
            }
            Value::Table(table)
        }
        _ => Value::Number(decode::read_int(input).map_err(malformed)?),
    })
}
