//! The fast path of the JSON format: reads a well-formed record in one pass.
//!
//! It reports no errors. It gives up on a malformed or unusual record, which [`super::json`] then
//! reads. Where it succeeds, both produce the same row.

use std::sync::Arc;

use quorate_stream_sql::{DataType, Encoding, Field, Value};

use super::{integer, json};
use crate::json_writer::unescaped_length;

/// Bounds the recursion into skipped values.
const MAX_DEPTH: usize = 32;
/// Any number with this many digits fits an `i64`.
const MAX_DIGITS: usize = 18;

/// Sets the encoding's columns of `row`. After `None`, they have arbitrary values.
pub(super) fn scan_row(bytes: &[u8], encoding: &Encoding, row: &mut [Value]) -> Option<()> {
    let text = str::from_utf8(json::document(bytes)).ok()?;
    for column in &encoding.columns {
        row[*column] = Value::Null;
    }
    let mut scanner = Scanner { text, position: 0 };
    scanner.read_object(&encoding.fields, row, |index| encoding.columns[index])?;
    scanner.peek_token().is_none().then_some(())
}

struct Scanner<'a> {
    text: &'a str,
    position: usize,
}

impl<'a> Scanner<'a> {
    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.position..]
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    /// Skips whitespace, and returns the byte behind it.
    fn peek_token(&mut self) -> Option<u8> {
        loop {
            match self.peek()? {
                b' ' | b'\t' | b'\n' | b'\r' => self.position += 1,
                byte => return Some(byte),
            }
        }
    }

    fn take(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.position += 1)
    }

    #[inline(always)]
    fn take_token(&mut self, byte: u8) -> Option<()> {
        self.take(byte).or_else(|| {
            self.peek_token()?;
            self.take(byte)
        })
    }

    /// Calls `item` at each member of an object or element of an array.
    #[inline(always)]
    fn for_each(
        &mut self,
        [open, close]: [u8; 2],
        mut item: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.take_token(open)?;
        let mut has_item = self.peek_token()? != close;
        while has_item {
            item(self)?;
            has_item = self.take_token(b',').is_some();
        }
        self.take(close)
    }

    /// A string without escapes.
    #[inline(always)]
    fn plain_string(&mut self) -> Option<&'a str> {
        self.take_token(b'"')?;
        let start = self.position;
        self.position += unescaped_length(self.rest());
        self.take(b'"')?;
        self.text.get(start..self.position - 1)
    }

    /// A short number without a fraction or an exponent.
    fn plain_integer(&mut self) -> Option<i64> {
        let sign = self.take(b'-').map_or(1, |()| -1);
        let rest = self.rest();
        let mut number = 0;
        for (digits, byte) in rest.iter().enumerate() {
            match byte {
                b'0'..=b'9' if digits < MAX_DIGITS => number = number * 10 + i64::from(byte - b'0'),
                b'0'..=b'9' | b'.' | b'e' | b'E' => break,
                _ => {
                    self.position += digits;
                    return (digits == 1 || digits > 1 && rest[0] != b'0').then_some(sign * number);
                }
            }
        }
        None
    }

    /// Reads each field into its column of `row`, which must be null.
    fn read_object(
        &mut self,
        fields: &[Field],
        row: &mut [Value],
        column: impl Fn(usize) -> usize,
    ) -> Option<()> {
        // Records mostly follow the order of the table.
        let mut next = 0;
        self.for_each(*b"{}", |scanner| {
            let name = scanner.plain_string()?;
            scanner.take_token(b':')?;
            let mut candidates = (next..fields.len()).chain(0..next);
            let Some(index) = candidates.find(|index| fields[*index].name == name) else {
                return scanner.skip_value(0);
            };
            next = index + 1;
            scanner.read_value(&fields[index].data_type, &mut row[column(index)])
        })?;
        let is_valid = |index: usize| fields[index].nullable || !row[column(index)].is_null();
        (0..fields.len()).all(is_valid).then_some(())
    }

    fn read_value(&mut self, data_type: &DataType, value: &mut Value) -> Option<()> {
        let first = self.peek_token()?;
        let start = self.position;
        match (first, data_type) {
            (b'-' | b'0'..=b'9', DataType::Int | DataType::BigInt)
                if let Some(number) = self.plain_integer() =>
            {
                *value = integer(number, data_type)?;
            }
            (b'"', _) if let Some(text) = self.plain_string() => {
                *value = json::parse_scalar(text, data_type)?;
            }
            (b'{', DataType::Row(fields)) => {
                let mut values: Arc<[Value]> = fields.iter().map(|_| Value::Null).collect();
                let row = Arc::get_mut(&mut values).expect("it is new");
                self.read_object(fields, row, |index| index)?;
                *value = Value::List(values);
            }
            _ => {
                self.position = start;
                self.skip_value(0)?;
                *value = json::convert(&self.text[start..self.position], data_type)?;
            }
        }
        Some(())
    }

    fn skip_value(&mut self, depth: usize) -> Option<()> {
        match self.peek_token()? {
            b'"' => self.skip_string(),
            b'{' if depth < MAX_DEPTH => self.for_each(*b"{}", |scanner| {
                scanner.skip_string()?;
                scanner.take_token(b':')?;
                scanner.skip_value(depth + 1)
            }),
            b'[' if depth < MAX_DEPTH => self.for_each(*b"[]", |it| it.skip_value(depth + 1)),
            b'n' => self.skip_word(b"null"),
            b't' => self.skip_word(b"true"),
            b'f' => self.skip_word(b"false"),
            _ => self.skip_number(),
        }
    }

    fn skip_word(&mut self, word: &[u8]) -> Option<()> {
        word.iter().try_for_each(|byte| self.take(*byte))
    }

    fn skip_string(&mut self) -> Option<()> {
        self.take_token(b'"')?;
        loop {
            self.position += unescaped_length(self.rest());
            self.position += match self.rest() {
                [b'\\', escape, ..] if br#""\/bfnrt"#.contains(escape) => 2,
                [b'\\', b'u', hex @ ..] if hex.get(..4)?.iter().all(u8::is_ascii_hexdigit) => 6,
                _ => return self.take(b'"'),
            };
        }
    }

    fn skip_number(&mut self) -> Option<()> {
        self.take(b'-');
        self.take(b'0').or_else(|| self.skip_digits())?;
        if self.take(b'.').is_some() {
            self.skip_digits()?;
        }
        if matches!(self.peek()?, b'e' | b'E') {
            self.position += 1;
            self.take(b'+').or_else(|| self.take(b'-'));
            self.skip_digits()?;
        }
        Some(())
    }

    fn skip_digits(&mut self) -> Option<()> {
        let digits = self.rest().iter().position(|byte| !byte.is_ascii_digit())?;
        self.position += digits;
        (digits > 0).then_some(())
    }
}
