//! Decodes JSON straight into values. Fields that the script does not use are skipped without
//! allocation. Scalars are parsed from their text, so decimals keep all digits.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_stream_sql::{DataType, Field, JsonOptions, Value, time};
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;

use crate::formats::connect_schema::ConnectType;
use crate::formats::{integer, map, nested_row, unframe, utf8};
use crate::scalar::decimal;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The JSON of a record. The registry's serializer puts a schema ID first, which no JSON resembles.
pub fn document(bytes: &[u8]) -> &[u8] {
    let bytes = unframe(bytes).map_or(bytes, |(_, body)| body);
    bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes)
}

/// The elements of a record that is an array.
pub fn split_array(bytes: &[u8]) -> Result<Option<Vec<&[u8]>>, String> {
    let bytes = document(bytes);
    if !bytes.trim_ascii_start().starts_with(b"[") {
        return Ok(None);
    }
    let elements: Vec<&RawValue> =
        serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    Ok(Some(
        elements.into_iter().map(|it| it.get().as_bytes()).collect(),
    ))
}

/// Fills the slot of each field that the record has, and returns the first error that it ignored.
/// Errors quote no text, because they reach the resource's status. `hint` follows an error in the
/// data, but not one in the syntax.
pub(super) fn read_row(
    bytes: &[u8],
    fields: &[Field],
    declared: &ConnectType,
    hint: &str,
    options: &JsonOptions,
    slots: &mut [Option<Value>],
) -> Result<Option<String>, String> {
    let bytes = document(bytes);
    if !bytes.trim_ascii_start().starts_with(b"{") {
        return Err("the record is not a JSON object".into());
    }
    let mut read = |text: &str| -> serde_json::Result<_> {
        let ignored = OnceCell::new();
        let mut json = serde_json::Deserializer::from_str(text);
        json.deserialize_map(Object {
            fields,
            declared,
            options,
            ignored: &ignored,
            slots: &mut *slots,
        })?;
        json.end()?;
        Ok(ignored.into_inner())
    };
    let text = utf8(bytes)?;
    read(text)
        .or_else(|error| read(&escape_control_characters(text).ok_or(error)?))
        .map_err(|error| format!("{error}{}", if error.is_data() { hint } else { "" }))
}

/// Escapes the raw tabs, line breaks and other control characters in strings, if there are any.
/// JSON forbids them, but Flink reads them.
fn escape_control_characters(json: &str) -> Option<String> {
    let mut escaped = String::with_capacity(json.len());
    let mut in_string = false;
    let mut follows_backslash = false;
    for character in json.chars() {
        if in_string && !follows_backslash && character < ' ' {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
        in_string ^= character == '"' && !follows_backslash;
        follows_backslash = character == '\\' && !follows_backslash;
    }
    (escaped.len() > json.len()).then_some(escaped)
}

/// Parses the text of a JSON scalar, without its quotes.
pub fn parse_scalar(text: &str, data_type: &DataType) -> Option<Value> {
    let trimmed = text.trim_ascii();
    match data_type {
        DataType::String => Some(text.into()),
        DataType::Boolean if trimmed.eq_ignore_ascii_case("true") || trimmed == "1" => {
            Some(Value::Bool(true))
        }
        DataType::Boolean => {
            (trimmed.eq_ignore_ascii_case("false") || trimmed == "0").then_some(Value::Bool(false))
        }
        DataType::TinyInt
        | DataType::SmallInt
        | DataType::Int
        | DataType::BigInt
        | DataType::IntervalMonths => integer(trimmed.parse().ok()?, data_type),
        DataType::Interval => trimmed.parse().ok().map(Value::from_millis),
        DataType::Float => Some(Value::Double(trimmed.parse::<f32>().ok()?.into())),
        DataType::Double => trimmed.parse().ok().map(Value::Double),
        DataType::Decimal(..) => crate::cast(&trimmed.into(), &DataType::String, data_type).ok(),
        DataType::Bytes => Some(Value::Bytes(BASE64_STANDARD.decode(trimmed).ok()?.into())),
        DataType::Date | DataType::Timestamp(_) | DataType::TimestampLtz(_)
            if !time::starts_with_year(trimmed) =>
        {
            None
        }
        DataType::Date => integer(time::parse_date(trimmed)?, data_type),
        DataType::Time(_) => integer(time::parse_time(trimmed)?, data_type),
        DataType::Timestamp(_) | DataType::TimestampLtz(_) => {
            integer(time::parse_timestamp(trimmed)?, data_type)
        }
        DataType::Null | DataType::Array(_) | DataType::Map(..) | DataType::Row(_) => None,
    }
}

/// Converts a valid JSON value of any type, with the default options.
pub fn convert(json: &str, data_type: &DataType) -> Option<Value> {
    let typed = Typed {
        name: "",
        data_type,
        declared: &ConnectType::Plain,
        options: &JsonOptions::default(),
        ignored: &OnceCell::new(),
    };
    typed.convert(json).ok()
}

/// Converts a valid JSON value.
pub(super) fn scalar(json: &str, data_type: &DataType) -> Option<Value> {
    match json.as_bytes()[0] {
        b'n' => Some(Value::Null),
        b'"' if json.as_bytes().contains(&b'\\') => {
            let text = serde_json::Deserializer::from_str(json).deserialize_bytes(LossyString);
            parse_scalar(&text.ok()?, data_type)
        }
        b'"' => parse_scalar(&json[1..json.len() - 1], data_type),
        _ if data_type.is_integer() => {
            parse_scalar(json, data_type).or_else(|| integer(whole_number(json)?, data_type))
        }
        _ if data_type.is_timestamp()
            || matches!(
                data_type,
                DataType::Bytes | DataType::Date | DataType::Time(_)
            ) =>
        {
            None
        }
        _ => parse_scalar(json, data_type),
    }
}

/// A number such as `2.0` or `1e3`. Dropping a fraction, as Flink does, would make its totals wrong.
fn whole_number(json: &str) -> Option<i64> {
    /// This leaves 19 digits before the point, as many as an `i64` has.
    const SCALE: u8 = 19;
    let Value::Decimal(digits) = decimal::parse(json, &DataType::Decimal(2 * SCALE, SCALE))? else {
        unreachable!("the type is a decimal");
    };
    let one = 10_i128.pow(SCALE.into());
    (digits / one).try_into().ok().filter(|_| digits % one == 0)
}

/// Replaces a lone surrogate with U+FFFD. JavaScript writes one after cutting a string in an emoji.
struct LossyString;

impl Visitor<'_> for LossyString {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<String, E> {
        let mut text = String::with_capacity(bytes.len());
        for chunk in bytes.utf8_chunks() {
            text.push_str(chunk.valid());
            // The first of a surrogate's three bytes.
            if chunk.invalid() == [0xED] {
                text.push(char::REPLACEMENT_CHARACTER);
            }
        }
        Ok(text)
    }
}

struct Object<'a> {
    fields: &'a [Field],
    declared: &'a ConnectType,
    options: &'a JsonOptions,
    /// The first error that `ignore-parse-errors` has replaced with a null.
    ignored: &'a OnceCell<String>,
    slots: &'a mut [Option<Value>],
}

impl<'de> Visitor<'de> for Object<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let Self {
            fields,
            declared,
            options,
            ignored,
            slots,
        } = self;
        let mut next = 0;
        while let Some(found) = entries.next_key_seed(FieldName { fields, next })? {
            let Some(index) = found else {
                entries.next_value::<IgnoredAny>()?;
                continue;
            };
            let Field {
                name, data_type, ..
            } = &fields[index];
            slots[index] = Some(entries.next_value_seed(Typed {
                name,
                data_type,
                declared: declared.field(name),
                options,
                ignored,
            })?);
            next = index + 1;
        }
        if options.fail_on_missing_field
            && let Some(index) = slots.iter().position(Option::is_none)
        {
            return Err(Error::custom(format_args!(
                "{} is missing",
                fields[index].name
            )));
        }
        Ok(())
    }
}

/// Finds a field's index. The search starts at `next`, because records mostly follow the table.
struct FieldName<'a> {
    fields: &'a [Field],
    next: usize,
}

impl<'de> DeserializeSeed<'de> for FieldName<'_> {
    type Value = Option<usize>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Self::Value, D::Error> {
        json.deserialize_str(self)
    }
}

impl Visitor<'_> for FieldName<'_> {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Self::Value, E> {
        Ok((self.next..self.fields.len())
            .chain(0..self.next)
            .find(|index| self.fields[*index].name == name))
    }
}

/// Reads one value of a known type.
#[derive(Clone, Copy)]
struct Typed<'a> {
    name: &'a str,
    data_type: &'a DataType,
    declared: &'a ConnectType,
    options: &'a JsonOptions,
    ignored: &'a OnceCell<String>,
}

impl<'a> Typed<'a> {
    /// Reads an element of this array, or a value of this map.
    fn element(self, data_type: &'a DataType) -> Self {
        Self {
            data_type,
            declared: self.declared.element(),
            ..self
        }
    }

    fn mismatch<E: Error>(self) -> E {
        E::custom(format_args!(
            "{} is not a valid {}",
            self.name, self.data_type
        ))
    }

    /// Converts a valid JSON value.
    fn convert(self, json: &str) -> serde_json::Result<Value> {
        if self.data_type.is_nested() {
            return serde_json::Deserializer::from_str(json).deserialize_any(self);
        }
        if *self.data_type == DataType::Bytes
            && let Some(text) = &self.options.unencoded_bytes
            && json.strip_prefix('"').and_then(|it| it.strip_suffix('"')) == Some(text)
        {
            return Ok(Value::Bytes(text.as_bytes().into()));
        }
        self.declared.convert(json, self.data_type).ok_or_else(|| {
            let error: serde_json::Error = self.mismatch();
            if matches!(self.declared, ConnectType::Time(_)) {
                return Error::custom(format_args!("{error}, because it is out of range"));
            }
            if !self.data_type.is_timestamp() || json.trim_matches('"').parse::<f64>().is_err() {
                return error;
            }
            Error::custom(format_args!(
                "{error}; declare an epoch number as BIGINT, and convert it with TO_TIMESTAMP_LTZ"
            ))
        })
    }
}

impl<'de> DeserializeSeed<'de> for Typed<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        // To continue behind a malformed nested value, the parser must first find its end.
        if self.data_type.is_nested() && !self.options.ignore_parse_errors {
            return json.deserialize_any(self);
        }
        match self.convert(<&RawValue>::deserialize(json)?.get()) {
            Err(error) if self.options.ignore_parse_errors => {
                self.ignored.get_or_init(|| error.to_string());
                Ok(Value::Null)
            }
            result => result.map_err(Error::custom),
        }
    }
}

impl<'de> Visitor<'de> for Typed<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for {}", self.data_type, self.name)
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Value, E> {
        Err(self.mismatch())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let DataType::Array(data_type) = self.data_type else {
            return Err(self.mismatch());
        };
        let mut values = Vec::new();
        while let Some(value) = items.next_element_seed(self.element(data_type))? {
            values.push(value);
        }
        Ok(Value::List(values.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        match self.data_type {
            DataType::Row(fields) => {
                let mut slots = vec![None; fields.len()];
                Object {
                    fields,
                    declared: self.declared,
                    options: self.options,
                    ignored: self.ignored,
                    slots: &mut slots,
                }
                .visit_map(entries)?;
                nested_row(fields, slots).map_err(Error::custom)
            }
            DataType::Map(key_type, data_type) => {
                let mut values = BTreeMap::new();
                while let Some(key) = entries.next_key::<String>()? {
                    let key =
                        parse_scalar(&key, key_type).ok_or_else(|| self.mismatch::<A::Error>())?;
                    values.insert(key, entries.next_value_seed(self.element(data_type))?);
                }
                Ok(map(values))
            }
            _ => Err(self.mismatch()),
        }
    }
}
