//! Turns a source's Kafka records into changes.

use std::collections::BTreeMap;

use quorate_kafka::{Record, record_headers};
use quorate_parser_guard::guard;
use quorate_stream_processor_operators::formats::debezium::{EventDecoder, SchemaColumns};
use quorate_stream_processor_operators::formats::{Decoder, FormatError, Schemas};
use quorate_stream_processor_operators::{Change, ChangeKind};
use quorate_stream_sql::{Format, KafkaTable, Metadata, Value};

/// Bounds the memory for a JSON array, in which a row can take three bytes.
const MAX_VALUES: usize = 500_000;

pub(super) struct RecordDecoder {
    table: KafkaTable,
    columns: usize,
    key: Option<Decoder>,
    value: Decoder,
    events: Option<EventDecoder>,
}

/// Why a record gave no change.
pub(super) struct DecodeError {
    pub error: FormatError,
    /// Whether the job continues even without a dead-letter topic.
    pub is_ignored: bool,
}

impl From<String> for DecodeError {
    fn from(error: String) -> Self {
        Self {
            error: error.into(),
            is_ignored: false,
        }
    }
}

impl DecodeError {
    fn of(format: &Format, error: FormatError) -> Self {
        Self {
            error,
            is_ignored: match format {
                Format::Json(options) => options.ignore_parse_errors,
                Format::Csv(options) => options.ignore_parse_errors,
                _ => false,
            },
        }
    }
}

impl RecordDecoder {
    pub fn new(table: &KafkaTable, columns: usize, default_registry: Option<&str>) -> Self {
        Self {
            table: table.clone(),
            columns,
            key: table
                .key
                .as_ref()
                .map(|key| Decoder::new(key, default_registry)),
            events: EventDecoder::new(table, default_registry),
            value: Decoder::new(&table.value, default_registry),
        }
    }

    /// See [`EventDecoder::enable_log_positions`].
    pub fn enable_log_positions(&mut self) {
        if let Some(events) = &mut self.events {
            events.enable_log_positions();
        }
    }

    /// The error for a decoded record whose event time is unusable.
    pub fn invalid_time(&self, error: String) -> DecodeError {
        DecodeError::of(&self.table.value.format, error.into())
    }

    /// The columns of the Debezium event that was just decoded.
    pub fn take_schema_columns(&mut self) -> Option<SchemaColumns> {
        self.events.as_mut()?.take_schema_columns()
    }

    /// Appends the record's changes, which are void after an error. Returns the error of a field
    /// that `ignore-parse-errors` has made null.
    pub fn decode(
        &mut self,
        origin: (&str, i32),
        record: &Record<'_>,
        encoded: &[u8],
        schemas: &Schemas,
        changes: &mut Vec<Change>,
    ) -> Result<Option<String>, DecodeError> {
        // The decoders keep only buffers, and cache entries that are complete.
        guard(|| self.decode_unguarded(origin, record, encoded, schemas, changes))
            .map_err(|panic| panic.to_string())?
    }

    fn decode_unguarded(
        &mut self,
        (topic, partition): (&str, i32),
        record: &Record<'_>,
        encoded: &[u8],
        schemas: &Schemas,
        changes: &mut Vec<Change>,
    ) -> Result<Option<String>, DecodeError> {
        let table = &self.table;
        let mut row = Vec::from_iter((0..self.columns).map(|_| Value::Null));
        let mut ignored = None;
        if let (Some(decoder), Some(encoding), Some(key)) = (&mut self.key, &table.key, record.key)
        {
            ignored = decoder
                .decode(key, &mut row, schemas)
                .map_err(|error| DecodeError::of(&encoding.format, error))?;
        } else if table.upsert && record.key.is_none() {
            return Err("the record has no key".to_owned().into());
        }
        for (column, metadata) in &table.metadata {
            row[*column] = match metadata {
                Metadata::Topic => topic.into(),
                Metadata::Partition => Value::Int(partition.into()),
                Metadata::Offset => Value::Int(record.offset),
                Metadata::Timestamp => Value::from_millis(record.timestamp),
                Metadata::Headers => headers(encoded)?,
                Metadata::Envelope(_) | Metadata::Origin(_) | Metadata::OriginProperties => {
                    continue;
                }
            };
        }
        let of_value = |error| DecodeError::of(&table.value.format, error);
        let Some(value) = record.value else {
            let kind = match table.value.format {
                // Debezium follows each delete event with a tombstone, for compaction.
                _ if self.events.is_some() => return Ok(ignored),
                _ if table.upsert => ChangeKind::Delete,
                Format::Raw { .. } => ChangeKind::Insert,
                // Flink skips the tombstones of an append-only table too.
                _ => {
                    return Err(DecodeError {
                        error: "the record has no value".to_owned().into(),
                        is_ignored: true,
                    });
                }
            };
            changes.push(Change { kind, row });
            return Ok(ignored);
        };
        if let Some(events) = &mut self.events {
            return Ok(events
                .decode(value, row, schemas, changes)
                .map_err(of_value)?
                .or(ignored));
        }
        let kind = if table.upsert {
            ChangeKind::UpdateAfter
        } else {
            ChangeKind::Insert
        };
        let parts = self.value.split(value).map_err(of_value)?;
        let parts = parts.as_deref().unwrap_or(std::slice::from_ref(&value));
        if parts.len() * self.columns.max(1) > MAX_VALUES {
            return Err(of_value(
                format!("the rows of the record have more than {MAX_VALUES} values").into(),
            ));
        }
        for (part, mut row) in parts.iter().zip(std::iter::repeat_n(row, parts.len())) {
            ignored = self
                .value
                .decode(part, &mut row, schemas)
                .map_err(of_value)?
                .or(ignored);
            changes.push(Change { kind, row });
        }
        Ok(ignored)
    }
}

/// The last value of each header, as a map in key order.
fn headers(record: &[u8]) -> Result<Value, String> {
    let mut map = BTreeMap::new();
    for (name, value) in
        record_headers(record).map_err(|error| format!("the headers are malformed: {error}"))?
    {
        let value = value.map_or(Value::Null, |value| Value::Bytes(value.into()));
        map.insert(Value::String(String::from_utf8_lossy(name).into()), value);
    }
    Ok(Value::List(
        map.into_iter().flat_map(<[Value; 2]>::from).collect(),
    ))
}
