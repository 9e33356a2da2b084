//! `cjson.decode`. Lua CJSON accepts more than JSON parsers do: numbers are those of `strtod`, including `NaN` and `Infinity`,
//! and strings may contain control characters and need not be UTF-8.

use mlua::{Error, Lua, LuaString, Result, Table, Value};

use super::convert::MAX_DEPTH;
use super::limits::Limits;

pub(super) fn decode(lua: &Lua, _: &Limits, text: LuaString) -> Result<Value> {
    let input = &*text.as_bytes();
    let mut decoder = Decoder { lua, input, at: 0 };
    let value = decoder.value(0)?;
    decoder.skip_whitespace();
    if decoder.at < input.len() {
        return Err(decoder.expected("the end"));
    }
    Ok(value)
}

/// Builds Lua values directly, so that they count against the heap limit.
struct Decoder<'a> {
    lua: &'a Lua,
    input: &'a [u8],
    at: usize,
}

impl<'a> Decoder<'a> {
    fn expected(&self, what: &str) -> Error {
        Error::runtime(format!("Expected {what} at character {}", self.at + 1))
    }

    fn take_while(&mut self, accepts: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = &self.input[self.at..];
        let length = rest.iter().take_while(|byte| accepts(**byte)).count();
        self.at += length;
        &rest[..length]
    }

    fn skip_whitespace(&mut self) {
        self.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
    }

    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.input.get(self.at) == Some(&byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn take_token(&mut self, byte: u8) -> bool {
        self.skip_whitespace();
        self.take(byte)
    }

    fn require(&mut self, byte: u8, name: &str) -> Result<()> {
        self.take_token(byte)
            .then_some(())
            .ok_or_else(|| self.expected(name))
    }

    fn value(&mut self, depth: usize) -> Result<Value> {
        if depth > MAX_DEPTH {
            Err(Error::runtime("Found too many nested data structures"))
        } else if self.take_token(b'"') {
            self.string().map(Value::String)
        } else if self.take(b'[') {
            self.table(b']', |this, table| table.raw_push(this.value(depth + 1)?))
        } else if self.take(b'{') {
            self.table(b'}', |this, table| {
                this.require(b'"', "object key string")?;
                let key = this.string()?;
                this.require(b':', "colon")?;
                table.raw_set(key, this.value(depth + 1)?)
            })
        } else {
            self.literal()
        }
    }

    fn table(&mut self, end: u8, entry: impl Fn(&mut Self, &Table) -> Result<()>) -> Result<Value> {
        let table = self.lua.create_table()?;
        if !self.take_token(end) {
            entry(self, &table)?;
            while self.take_token(b',') {
                entry(self, &table)?;
            }
            self.require(end, "comma or closing bracket")?;
        }
        Ok(Value::Table(table))
    }

    fn literal(&mut self) -> Result<Value> {
        let word = self.take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
        let number = match word {
            b"null" => return Ok(Value::NULL),
            b"true" | b"false" => return Ok(Value::Boolean(word == b"true")),
            [] | [b'.', ..] => None,
            _ => match String::from_utf8_lossy(word).parse() {
                Ok(number) => Some(number),
                // It may be hexadecimal.
                Err(_) => self
                    .lua
                    .coerce_number(Value::String(self.lua.create_string(word)?))?,
            },
        };
        number.map(Value::Number).ok_or_else(|| {
            self.at -= word.len();
            self.expected("value")
        })
    }

    /// Reads a string after its opening quote.
    fn string(&mut self) -> Result<LuaString> {
        let mut text = Vec::new();
        loop {
            text.extend(self.take_while(|byte| !matches!(byte, b'"' | b'\\' | 0)));
            if !self.take(b'\\') {
                self.require(b'"', "closing quote")?;
                return self.lua.create_string(text);
            }
            let escaped = self
                .escape()
                .ok_or_else(|| self.expected("valid escape code"))?;
            text.extend(escaped.encode_utf8(&mut [0; 4]).bytes());
        }
    }

    fn escape(&mut self) -> Option<char> {
        let letter = *self.input.get(self.at)?;
        self.at += 1;
        match letter {
            b'"' | b'\\' | b'/' => Some(letter.into()),
            b'b' => Some('\x08'),
            b'f' => Some('\x0c'),
            b'n' => Some('\n'),
            b'r' => Some('\r'),
            b't' => Some('\t'),
            b'u' => {
                let first = self.code_unit()?;
                // The second unit is read only after a high surrogate.
                let second = std::iter::from_fn(|| {
                    (self.take(b'\\') && self.take(b'u')).then(|| self.code_unit())?
                });
                char::decode_utf16(std::iter::once(first).chain(second))
                    .next()?
                    .ok()
            }
            _ => None,
        }
    }

    fn code_unit(&mut self) -> Option<u16> {
        let digits = self.input.get(self.at..self.at + 4)?;
        self.at += 4;
        digits.iter().try_fold(0, |unit, digit| {
            Some(unit << 4 | char::from(*digit).to_digit(16)? as u16)
        })
    }
}
