//! Converts a value in Avro's binary encoding to JSON text, with its fields in the schema's order.
//!
//! A union is written as its branch, bytes as base64, and decimals, dates and timestamps as people
//! read them.

use anyhow::{Context, Result, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use quorate_avro::{AvroSchema, Kind, Type, TypeId};
use serde::Serialize;

/// A recursive schema sets no limit on the nesting.
const MAX_DEPTH: usize = 128;
/// Nulls take no bytes, so a short array can claim any number of them.
const MAX_TEXT_BYTES: usize = 256 << 10;
/// The digits of an `i128`.
const MAX_SCALE: u64 = 38;

pub fn to_json(schema: &AvroSchema, input: &[u8]) -> Result<String> {
    let mut converter = Converter {
        schema,
        input,
        text: String::new(),
    };
    converter.value(schema.root, 0)?;
    let rest = converter.input.len();
    ensure!(rest == 0, "{rest} bytes follow the value");
    Ok(converter.text)
}

struct Converter<'a> {
    schema: &'a AvroSchema,
    input: &'a [u8],
    text: String,
}

impl<'a> Converter<'a> {
    fn value(&mut self, id: TypeId, depth: usize) -> Result<()> {
        ensure!(depth <= MAX_DEPTH, "it is nested too deeply to show");
        ensure!(self.text.len() <= MAX_TEXT_BYTES, "it is too long to show");
        let data_type = &self.schema.types[id];
        match &data_type.kind {
            Kind::Undefined => unreachable!("the parser resolves all names"),
            Kind::Primitive => self.primitive(data_type)?,
            Kind::Fixed(size) => {
                let bytes = self.take(usize::try_from(*size)?)?;
                self.write_bytes(data_type, bytes);
            }
            Kind::Enum { symbols, .. } => {
                let symbol = symbols.get(self.size()?);
                self.write(symbol.context("an enum has no such symbol")?);
            }
            Kind::Union(branches) => {
                let branch = branches.get(self.size()?);
                self.value(*branch.context("a union has no such branch")?, depth + 1)?;
            }
            Kind::Record(fields) => {
                self.text.push('{');
                for field in fields {
                    self.write_name(&field.name);
                    self.value(field.type_id, depth + 1)?;
                    self.text += ", ";
                }
                self.close('}');
            }
            Kind::Array(item) => {
                self.text.push('[');
                self.items(|it| it.value(*item, depth + 1))?;
                self.close(']');
            }
            Kind::Map(value) => {
                self.text.push('{');
                self.items(|it| {
                    let name = it.string()?;
                    it.write_name(name);
                    it.value(*value, depth + 1)
                })?;
                self.close('}');
            }
        }
        Ok(())
    }

    fn primitive(&mut self, data_type: &Type) -> Result<()> {
        match data_type.name.as_str() {
            "null" => self.write(()),
            "boolean" => {
                let byte = self.take(1)?[0];
                self.write(byte != 0);
            }
            "float" => {
                let number = f32::from_le_bytes(self.take(4)?.try_into()?);
                self.write_float(number, number.is_finite());
            }
            "double" => {
                let number = f64::from_le_bytes(self.take(8)?.try_into()?);
                self.write_float(number, number.is_finite());
            }
            "string" => {
                let text = self.string()?;
                self.write(text);
            }
            "bytes" => {
                let bytes = self.bytes()?;
                self.write_bytes(data_type, bytes);
            }
            "int" | "long" => {
                let number = self.long()?;
                match time(data_type, number) {
                    Some(time) => self.write(time),
                    None => self.write(number),
                }
            }
            other => unreachable!("{other} is not a primitive"),
        }
        Ok(())
    }

    /// Reads the blocks of an array or a map.
    fn items(&mut self, mut item: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        loop {
            let count = self.long()?;
            match count {
                0 => return Ok(()),
                // Such a block also states its size in bytes.
                ..0 => drop(self.size()?),
                _ => {}
            }
            for _ in 0..count.unsigned_abs() {
                item(self)?;
                self.text += ", ";
            }
        }
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.input.split_off(..length).context("it ends too early")
    }

    fn long(&mut self) -> Result<i64> {
        let mut zigzag = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        bail!("a number is too long")
    }

    fn size(&mut self) -> Result<usize> {
        let size = usize::try_from(self.long()?).ok();
        size.context("a length or an index is negative")
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.size()?;
        self.take(length)
    }

    fn string(&mut self) -> Result<&'a str> {
        str::from_utf8(self.bytes()?).context("a string is not UTF-8")
    }

    fn write(&mut self, value: impl Serialize) {
        self.text += &serde_json::to_string(&value).expect("a scalar is valid JSON");
    }

    /// JSON has no number for NaN or infinity.
    fn write_float(&mut self, number: impl Serialize + ToString, is_finite: bool) {
        if is_finite {
            self.write(number);
        } else {
            self.write(number.to_string());
        }
    }

    fn write_name(&mut self, name: &str) {
        self.write(name);
        self.text += ": ";
    }

    fn write_bytes(&mut self, data_type: &Type, bytes: &[u8]) {
        match decimal(data_type, bytes) {
            Some(number) => self.text += &number,
            None => self.write(BASE64_STANDARD.encode(bytes)),
        }
    }

    /// Replaces the separator after the last item with a bracket.
    fn close(&mut self, bracket: char) {
        self.text.truncate(self.text.trim_end_matches(", ").len());
        self.text.push(bracket);
    }
}

fn logical_type(data_type: &Type) -> Option<&str> {
    data_type.attributes.get("logicalType")?.as_str()
}

fn time(data_type: &Type, number: i64) -> Option<String> {
    Some(match logical_type(data_type)? {
        "timestamp-millis" => Timestamp::from_millisecond(number).ok()?.to_string(),
        "timestamp-micros" => Timestamp::from_microsecond(number).ok()?.to_string(),
        "date" => {
            let midnight = Timestamp::from_second(number.checked_mul(86_400)?).ok()?;
            midnight.strftime("%F").to_string()
        }
        _ => return None,
    })
}

/// `None` for another type, and for a decimal beyond 128 bits.
fn decimal(data_type: &Type, bytes: &[u8]) -> Option<String> {
    let scale = data_type.attributes.get("scale");
    let scale = scale.map_or(Some(0), |scale| scale.as_u64())?;
    if logical_type(data_type)? != "decimal" || bytes.len() > 16 || scale > MAX_SCALE {
        return None;
    }
    let (first, rest) = bytes.split_first()?;
    let unscaled = rest
        .iter()
        .fold(i128::from(first.cast_signed()), |high, low| {
            (high << 8) | i128::from(*low)
        });
    let scale = scale as usize;
    let mut digits = format!("{:01$}", unscaled.unsigned_abs(), scale + 1);
    if scale > 0 {
        digits.insert(digits.len() - scale, '.');
    }
    Some(if unscaled < 0 { "-" } else { "" }.to_owned() + &digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(schema: &str, input: &[u8]) -> Result<String> {
        to_json(&AvroSchema::parse(schema, &Default::default())?, input)
    }

    #[test]
    fn every_type_is_converted() {
        for (schema, input, json) in [
            (r#""long""#, &b"\x81\x01"[..], "-65"),
            (r#""double""#, &1.5_f64.to_le_bytes(), "1.5"),
            (r#""float""#, &f32::NAN.to_le_bytes(), r#""NaN""#),
            (r#""bytes""#, b"\x04\x00\xff", r#""AP8=""#),
            (r#"["null", "string"]"#, b"\x02\x06\", ", r#""\", ""#),
            (
                r#"{"type": "enum", "name": "E", "symbols": ["A", "B"]}"#,
                b"\x02",
                r#""B""#,
            ),
            (
                r#"{"type": "array", "items": "int"}"#,
                b"\x01\x02\x02\x02\x04\x00",
                "[1, 2]",
            ),
            (
                r#"{"type": "map", "values": "boolean"}"#,
                b"\x02\x02a\x01\x00",
                r#"{"a": true}"#,
            ),
            (r#"{"type": "map", "values": "null"}"#, b"\x00", "{}"),
            (
                r#"{"type": "int", "logicalType": "date"}"#,
                b"\x02",
                r#""1970-01-02""#,
            ),
            (
                r#"{"type": "long", "logicalType": "timestamp-millis"}"#,
                b"\x02",
                r#""1970-01-01T00:00:00.001Z""#,
            ),
            (
                r#"{"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 3}"#,
                b"\x02\xfb",
                "-0.005",
            ),
        ] {
            assert_eq!(convert(schema, input).unwrap(), json, "{schema}");
        }
    }

    #[test]
    fn malformed_and_unbounded_values_are_refused() {
        let recursive =
            r#"{"type": "record", "name": "R", "fields": [{"name": "r", "type": "R"}]}"#;
        for (schema, input, cause) in [
            (r#""string""#, &b"\x04a"[..], "ends too early"),
            (r#""string""#, b"\x01", "negative"),
            (r#""int""#, b"\x00\x00", "follow the value"),
            (r#"["null"]"#, b"\x02", "no such branch"),
            (
                r#"{"type": "array", "items": "null"}"#,
                b"\xfe\xff\xff\xff\x0f",
                "too long",
            ),
            (recursive, b"", "too deeply"),
        ] {
            let error = convert(schema, input).unwrap_err().to_string();
            assert!(error.contains(cause), "{schema}: {error}");
        }
    }
}
