//! The `cjson` library of scripts, with Lua CJSON's default settings.
//!
//! Encoding does not use serde, because applications compare the text: slashes are escaped, and strings need not be UTF-8.

use std::fmt;

use mlua::{Error, IntoLua, Lua, LuaString, Result, Table, Value};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};

use super::convert::{MAX_DEPTH, number, shape};
use super::limits::{Abort, Limits};

pub(super) fn encode(lua: &Lua, limits: &Limits, value: Value) -> Result<LuaString> {
    let mut encoder = Encoder {
        lua,
        limits,
        out: Vec::new(),
    };
    encoder.value(value, 0)?;
    lua.create_string(encoder.out)
}

struct Encoder<'a> {
    lua: &'a Lua,
    limits: &'a Limits,
    out: Vec<u8>,
}

fn unsupported(what: &str) -> Error {
    Error::runtime(format!("Cannot serialise {what}"))
}

impl Encoder<'_> {
    fn value(&mut self, value: Value, depth: usize) -> Result<()> {
        self.limits.check()?;
        match value {
            Value::Nil | Value::LightUserData(_) => self.out.extend(b"null"),
            Value::Boolean(value) => self.out.extend(value.to_string().bytes()),
            Value::String(text) => self.string(&text)?,
            Value::Table(_) if depth >= MAX_DEPTH => {
                return Err(unsupported("table: excessive nesting"));
            }
            Value::Table(table) => self.table(&table, depth + 1)?,
            _ if number(&value).is_some_and(f64::is_finite) => self
                .out
                .extend(&*self.lua.unpack::<LuaString>(value)?.as_bytes()),
            _ => return Err(unsupported("a function, NaN or Inf")),
        }
        self.limits.check_size(self.out.len())
    }

    fn string(&mut self, text: &LuaString) -> Result<()> {
        self.out.push(b'"');
        for &byte in text.as_bytes().iter() {
            match byte {
                b'"' | b'\\' | b'/' => self.out.extend([b'\\', byte]),
                b'\n' | b'\r' | b'\t' => self.out.extend(byte.escape_ascii()),
                0x08 => self.out.extend(b"\\b"),
                0x0c => self.out.extend(b"\\f"),
                ..0x20 | 0x7f => self.out.extend(format!("\\u{byte:04x}").bytes()),
                _ => self.out.push(byte),
            }
            self.limits.check_size(self.out.len())?;
        }
        self.out.push(b'"');
        Ok(())
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<()> {
        match shape(table)? {
            (0, _) => self.out.extend(b"{}"),
            (count, Some(highest)) if highest > (2 * count).max(10) => {
                return Err(unsupported("table: excessively sparse array"));
            }
            (_, Some(highest)) => {
                for index in 1..=highest {
                    self.out.push(if index == 1 { b'[' } else { b',' });
                    self.value(table.raw_get(index)?, depth)?;
                }
                self.out.push(b']');
            }
            (_, None) => {
                let mut separator = b'{';
                table.for_each(|key, value| {
                    self.out.push(std::mem::replace(&mut separator, b','));
                    self.string(
                        &self.lua.coerce_string(key)?.ok_or_else(|| {
                            unsupported("table: a key must be a number or string")
                        })?,
                    )?;
                    self.out.push(b':');
                    self.value(value, depth)
                })?;
                self.out.push(b'}');
            }
        }
        Ok(())
    }
}

pub(super) fn decode(lua: &Lua, limits: &Limits, text: LuaString) -> Result<Value> {
    let bytes = text.as_bytes();
    let mut input = serde_json::Deserializer::from_slice(&bytes);
    let value = Decoder { lua, limits }.deserialize(&mut input);
    value
        .and_then(|value| input.end().map(|()| value))
        .map_err(Error::runtime)
}

/// Builds Lua values directly, so that they count against the heap limit.
#[derive(Clone, Copy)]
struct Decoder<'a> {
    lua: &'a Lua,
    limits: &'a Limits,
}

type Decoded<E, T = Value> = std::result::Result<T, E>;

impl Decoder<'_> {
    fn allocated<T, E: de::Error>(self, result: Result<T>) -> Decoded<E, T> {
        result.map_err(|_| E::custom(self.limits.abort(Abort::Memory)))
    }
}

impl<'de> DeserializeSeed<'de> for Decoder<'_> {
    type Value = Value;

    fn deserialize<D: de::Deserializer<'de>>(self, input: D) -> Decoded<D::Error> {
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Decoder<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Decoded<E> {
        Ok(Value::NULL)
    }

    fn visit_bool<E>(self, value: bool) -> Decoded<E> {
        Ok(Value::Boolean(value))
    }

    fn visit_i64<E>(self, value: i64) -> Decoded<E> {
        Ok(Value::Number(value as f64))
    }

    fn visit_u64<E>(self, value: u64) -> Decoded<E> {
        Ok(Value::Number(value as f64))
    }

    fn visit_f64<E>(self, value: f64) -> Decoded<E> {
        Ok(Value::Number(value))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Decoded<E> {
        self.allocated(value.into_lua(self.lua))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Decoded<A::Error> {
        let table = self.allocated(self.lua.create_table())?;
        while let Some(item) = items.next_element_seed(self)? {
            self.allocated(table.raw_push(item))?;
        }
        Ok(Value::Table(table))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Decoded<A::Error> {
        let table = self.allocated(self.lua.create_table())?;
        while let Some((key, value)) = entries.next_entry_seed(self, self)? {
            self.allocated(table.raw_set(key, value))?;
        }
        Ok(Value::Table(table))
    }
}
