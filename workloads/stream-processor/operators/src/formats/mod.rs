//! Record formats, with Flink's type mappings.

mod avro;
mod connect_schema;
mod csv;
pub mod debezium;
#[cfg(test)]
mod fuzz;
mod json;
mod json_scanner;
pub(crate) mod placeholders;
mod raw;
mod schemas;
#[cfg(test)]
mod tests;
mod time_unit;

use std::collections::BTreeMap;

use quorate_avro::AvroSchema;
use quorate_stream_sql::{DataType, Encoding, Field, Format, Value};

pub use crate::json_writer::write_json_row;
use crate::json_writer::write_object;
use connect_schema::ConnectType;
pub use json::parse_scalar;
pub use schemas::{Resolved, SchemaRequest, SchemaResponse, Schemas};

/// The first byte of Confluent's framing. A big-endian schema ID follows.
const MAGIC: u8 = 0;

/// Why a record was not decoded or encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormatError {
    /// The record does not fit the table.
    Invalid(String),
    /// The call can be repeated once [`Schemas`] has the response to this request.
    Pending(SchemaRequest),
}

impl From<String> for FormatError {
    fn from(message: String) -> Self {
        Self::Invalid(message)
    }
}

/// Decodes the keys or the values of one table.
pub struct Decoder {
    encoding: Encoding,
    registry: String,
    /// By the ID of the writer's schema, which plain Avro lacks.
    readers: BTreeMap<Option<u32>, avro::Reader>,
    /// One per field; reused between records.
    slots: Vec<Option<Value>>,
}

impl Decoder {
    /// `default_registry` serves an Avro table that names no registry.
    pub fn new(encoding: &Encoding, default_registry: Option<&str>) -> Self {
        Self {
            encoding: encoding.clone(),
            registry: registry(encoding, default_registry),
            readers: BTreeMap::new(),
            slots: vec![None; encoding.fields.len()],
        }
    }

    /// Sets the encoding's columns of `row`. If `ignore-parse-errors` has made a malformed field
    /// null, it returns the first such error.
    pub fn decode(
        &mut self,
        bytes: &[u8],
        row: &mut [Value],
        schemas: &Schemas,
    ) -> Result<Option<String>, FormatError> {
        self.decode_as(&ConnectType::Plain, "", bytes, row, schemas)
    }

    /// Like [`Self::decode`], for JSON whose type Kafka Connect has declared. `hint` follows the
    /// error for a JSON value that does not fit its column.
    fn decode_as(
        &mut self,
        declared: &ConnectType,
        hint: &str,
        bytes: &[u8],
        row: &mut [Value],
        schemas: &Schemas,
    ) -> Result<Option<String>, FormatError> {
        if declared.is_plain()
            && matches!(&self.encoding.format, Format::Json(options) if !options.fail_on_missing_field)
            && json_scanner::scan_row(bytes, &self.encoding, row).is_some()
        {
            return Ok(None);
        }
        self.slots.fill(None);
        let mut ignored = None;
        match &self.encoding.format {
            Format::Json(options) => {
                ignored = json::read_row(
                    bytes,
                    &self.encoding.fields,
                    declared,
                    hint,
                    options,
                    &mut self.slots,
                )?
            }
            Format::Avro(_) => {
                let (id, body) = unframe(bytes).ok_or_else(|| {
                    "the record does not start with a zero byte and a schema ID".to_owned()
                })?;
                self.decode_avro(Some(id), body, schemas)?
            }
            Format::PlainAvro(_) => self.decode_avro(None, bytes, schemas)?,
            Format::Csv(options) => {
                ignored = csv::read_row(bytes, &self.encoding.fields, options, &mut self.slots)?
            }
            Format::Raw { little_endian } => {
                if let Some(field) = self.encoding.fields.first() {
                    self.slots[0] = Some(raw::read(bytes, &field.data_type, *little_endian)?);
                }
            }
        }
        for ((slot, field), column) in self
            .slots
            .iter_mut()
            .zip(&self.encoding.fields)
            .zip(&self.encoding.columns)
        {
            row[*column] = slot.take().unwrap_or(Value::Null);
            check_null(field, &row[*column])?;
        }
        Ok(ignored)
    }

    /// The parts of a record's value that are one row each, unless all of it is.
    pub fn split<'a>(&self, bytes: &'a [u8]) -> Result<Option<Vec<&'a [u8]>>, FormatError> {
        Ok(match &self.encoding.format {
            Format::Json(_) => json::split_array(bytes)?,
            Format::Csv(options) if options.allow_comments && bytes.starts_with(b"#") => {
                Some(Vec::new())
            }
            _ => None,
        })
    }

    fn avro_reader(&self, id: Option<u32>, schemas: &Schemas) -> Result<avro::Reader, FormatError> {
        let parse = |text: &str| {
            AvroSchema::parse(text, &BTreeMap::new())
                .map_err(|error| format!("the table's Avro schema is invalid: {error}"))
        };
        let (written, expected) = match (&self.encoding.format, id) {
            (Format::Avro(options), Some(id)) => (
                schemas.schema(&self.registry, id)?,
                options.reader_schema.as_deref().map(parse).transpose()?,
            ),
            (Format::PlainAvro(fields), None) => (parse(&avro::schema_of(fields))?.into(), None),
            _ => unreachable!("exactly the registry's format has an ID"),
        };
        Ok(avro::Reader::new(
            written,
            expected.as_ref(),
            &self.encoding.fields,
        ))
    }

    fn decode_avro(
        &mut self,
        id: Option<u32>,
        body: &[u8],
        schemas: &Schemas,
    ) -> Result<(), FormatError> {
        if !self.readers.contains_key(&id) {
            let reader = self.avro_reader(id, schemas)?;
            if self.readers.len() >= schemas::MAX_SCHEMAS {
                self.readers.clear();
            }
            self.readers.insert(id, reader);
        }
        Ok(self.readers[&id].read(body, &mut self.slots)?)
    }
}

/// Encodes the keys or the values of one table.
pub struct Encoder {
    encoding: Encoding,
    /// Present for `avro-confluent`.
    registration: Option<SchemaRequest>,
    /// Whether the registered schema is a union of null and the record.
    is_nullable: bool,
}

impl Encoder {
    /// `default_registry` serves an Avro table that names no registry.
    pub fn new(encoding: &Encoding, default_registry: Option<&str>) -> Self {
        let registration = match &encoding.format {
            Format::Avro(options) => Some(SchemaRequest::Register {
                registry: registry(encoding, default_registry),
                subject: options.subject.clone(),
                schema: avro::schema_of(&encoding.fields),
            }),
            _ => None,
        };
        Self {
            encoding: encoding.clone(),
            registration,
            is_nullable: false,
        }
    }

    /// The request that must be answered before a row can be encoded.
    pub fn pending(&self, schemas: &Schemas) -> Option<SchemaRequest> {
        self.registration
            .as_ref()
            .filter(|request| schemas.id(request).is_none())
            .cloned()
    }

    /// Appends the encoding's columns of `row` to `out`. An error leaves `out` unchanged.
    pub fn encode(
        &self,
        row: &[Value],
        out: &mut Vec<u8>,
        schemas: &Schemas,
    ) -> Result<(), FormatError> {
        let Encoding {
            format,
            fields,
            columns,
        } = &self.encoding;
        let mut values = fields
            .iter()
            .zip(columns.iter().map(|column| &row[*column]));
        values
            .clone()
            .try_for_each(|(field, value)| check_null(field, value))?;
        let start = out.len();
        if let Some(request) = &self.registration {
            let id = schemas
                .id(request)
                .ok_or_else(|| FormatError::Pending(request.clone()))?;
            out.push(MAGIC);
            out.extend_from_slice(&id.to_be_bytes());
            // The index of the second branch, in zigzag encoding.
            out.extend(self.is_nullable.then_some(2));
        }
        match format {
            Format::Json(options) => write_object(values, options, out),
            Format::Avro(_) | Format::PlainAvro(_) => values
                .try_for_each(|(field, value)| avro::write_field(field, value, out))
                .inspect_err(|_| out.truncate(start))?,
            Format::Csv(options) => {
                csv::write_row(values, options, out).inspect_err(|_| out.truncate(start))?
            }
            Format::Raw { little_endian } => values.for_each(|(field, value)| {
                raw::write(value, &field.data_type, *little_endian, out)
            }),
        }
        Ok(())
    }
}

/// The schema ID of Confluent's framing, and what follows it.
fn unframe(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let ([MAGIC, id @ ..], body) = bytes.split_first_chunk::<5>()? else {
        return None;
    };
    Some((u32::from_be_bytes(*id), body))
}

/// Empty if there is none. The response to a request then says so.
fn registry(encoding: &Encoding, default: Option<&str>) -> String {
    match &encoding.format {
        Format::Avro(options) => options.url.as_deref().or(default).unwrap_or("").into(),
        _ => String::new(),
    }
}

fn check_null(field: &Field, value: &Value) -> Result<(), String> {
    if value.is_null() && !field.nullable {
        return Err(format!("{} is NOT NULL, but has no value", field.name));
    }
    Ok(())
}

fn utf8(bytes: &[u8]) -> Result<&str, String> {
    std::str::from_utf8(bytes).map_err(|error| error.to_string())
}

/// An integer or a time as a value of `data_type`, if it is in range. As in Flink, a time keeps its
/// milliseconds whatever the declared precision.
#[inline]
fn integer(number: i64, data_type: &DataType) -> Option<Value> {
    let fits = match data_type {
        DataType::TinyInt => i8::try_from(number).is_ok(),
        DataType::SmallInt => i16::try_from(number).is_ok(),
        DataType::Int | DataType::Date => i32::try_from(number).is_ok(),
        DataType::Time(..=3) | DataType::Timestamp(..=3) | DataType::TimestampLtz(..=3) => {
            return number.checked_sub(number.rem_euclid(1000)).map(Value::Int);
        }
        _ => true,
    };
    fits.then_some(Value::Int(number))
}

fn nested_row(fields: &[Field], slots: Vec<Option<Value>>) -> Result<Value, String> {
    let values: std::sync::Arc<[Value]> = slots
        .into_iter()
        .map(|slot| slot.unwrap_or(Value::Null))
        .collect();
    fields
        .iter()
        .zip(&*values)
        .try_for_each(|(field, value)| check_null(field, value))?;
    Ok(Value::List(values))
}

/// A map in key order, so that equal maps are equal values.
fn map(entries: BTreeMap<Value, Value>) -> Value {
    Value::List(entries.into_iter().flat_map(<[Value; 2]>::from).collect())
}
