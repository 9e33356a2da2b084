//! `cjson.encode`, with Lua CJSON's default settings.
//!
//! Encoding does not use serde, because applications compare the text: slashes are escaped, and strings need not be UTF-8.

use mlua::{Error, Lua, LuaString, Result, Table, Value};

use super::convert::{MAX_DEPTH, number, shape};
use super::limits::Limits;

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
