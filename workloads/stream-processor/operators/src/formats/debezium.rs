//! Debezium's change events, in JSON or Avro. An event is read and written as a row of its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_stream_sql::{
    DataType, Debezium, Encoding, Field, Format, KafkaTable, Metadata, Row, Value,
};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::connect_schema::{ConnectSchemas, ConnectType};
use super::placeholders::{Column, Placeholders};
use super::{Decoder, Encoder, FormatError, SchemaRequest, Schemas, check_null, json, unframe};
use crate::change::{Change, ChangeKind};
use crate::log_position::{LogEntry, LogPosition, fingerprint};

/// PostgreSQL keeps a value of this size in its row, because a pointer to it would save nothing.
const MAX_INLINE_BYTES: usize = 20;

/// The columns that an event's schema has, or without a schema its row. Events of one schema share
/// the allocation.
pub type SchemaColumns = Arc<[String]>;

fn event_fields(row: &[Field]) -> Vec<Field> {
    let row = DataType::Row(row.into());
    vec![
        Field::new("before", row.clone()),
        Field::new("after", row),
        Field::new("op", DataType::String),
    ]
}

fn with_fields(value: &Encoding, fields: Vec<Field>) -> Encoding {
    Encoding {
        format: value.format.clone(),
        columns: (0..fields.len()).collect(),
        fields,
    }
}

pub(crate) fn event_encoding(value: &Encoding) -> Encoding {
    with_fields(value, event_fields(&value.fields))
}

/// The fields of a [`LogPosition`]. They are read apart from the event, because other databases
/// omit them or give them other types, which must not make the event undecodable.
fn position_encoding(value: &Encoding) -> Encoding {
    let fields = ["lsn", "ts_ms", "txId"].map(|name| Field::new(name, DataType::BigInt));
    let source = Field::new("source", DataType::Row(fields.into()));
    let mut encoding = with_fields(value, vec![source]);
    if let Format::Json(options) = &mut encoding.format {
        *options = Default::default();
    }
    encoding
}

/// Encodes the rows that [`event`] returns. Their Avro schema is nullable like Flink's, so that a
/// subject stays compatible when a script moves.
pub fn event_encoder(value: &Encoding, default_registry: Option<&str>) -> Encoder {
    let mut encoder = Encoder::new(&event_encoding(value), default_registry);
    if let Some(SchemaRequest::Register { schema, .. }) = &mut encoder.registration {
        *schema = format!(r#"["null",{schema}]"#);
        encoder.is_nullable = true;
    }
    encoder
}

/// The event for a change. As in Flink, an update is written as a delete and a create.
pub fn event(value: &Encoding, change: &Change) -> Result<Row, String> {
    let values = value.columns.iter().map(|column| &change.row[*column]);
    value
        .fields
        .iter()
        .zip(values.clone())
        .try_for_each(|(field, value)| check_null(field, value))?;
    let row = Value::List(values.cloned().collect());
    Ok(if change.kind.is_retraction() {
        vec![row, Value::Null, "d".into()]
    } else {
        vec![Value::Null, row, "c".into()]
    })
}

/// Turns the events of one table into changes.
pub struct EventDecoder {
    decoder: Decoder,
    value: Encoding,
    options: Debezium,
    placeholders: Placeholders,
    connect_schemas: ConnectSchemas,
    /// Those of the last event, and those of the last Avro schema with its ID.
    schema_columns: Option<SchemaColumns>,
    avro_columns: Option<(u32, Option<SchemaColumns>)>,
    /// Those of an event that has a value for every field of the table.
    all_columns: SchemaColumns,
    /// The columns for the fields after `source`, and for those within it.
    envelope_columns: Vec<usize>,
    origin_columns: Vec<usize>,
    /// The columns with all of `source`, and a decoder that reads it as a map.
    properties: Option<(Vec<usize>, Decoder)>,
    position_decoder: Decoder,
    sends_log_positions: bool,
    /// That of the last event, if its changes need one.
    position: Option<LogPosition>,
}

impl EventDecoder {
    /// `None` if the table has another format.
    pub fn new(table: &KafkaTable, default_registry: Option<&str>) -> Option<Self> {
        let options = table.debezium.clone()?;
        let select = |name_of: fn(Metadata) -> Option<&'static str>| -> (Vec<_>, Vec<_>) {
            let named = table
                .metadata
                .iter()
                .filter_map(|(column, it)| Some((*column, name_of(*it)?)));
            named
                .map(|(column, name)| {
                    (
                        column,
                        Field::new(
                            name,
                            if name == "ts_ms" {
                                DataType::BigInt
                            } else {
                                DataType::String
                            },
                        ),
                    )
                })
                .unzip()
        };
        let (envelope_columns, envelope) = select(|it| match it {
            Metadata::Envelope(name) => Some(name),
            _ => None,
        });
        let (origin_columns, origin) = select(|it| match it {
            Metadata::Origin(name) => Some(name),
            _ => None,
        });
        // A `before` may have only the key, so NOT NULL is checked later.
        let row = table
            .value
            .fields
            .iter()
            .map(|it| Field::new(&it.name, it.data_type.clone()));
        let mut fields = event_fields(&Vec::from_iter(row));
        fields.push(Field::new("source", DataType::Row(origin.into())));
        fields.extend(envelope);
        let mut encoding = with_fields(&table.value, fields);
        if let Format::Json(json) = &mut encoding.format {
            // With `binary.handling.mode=base64`, the connector does not encode the placeholder.
            json.unencoded_bytes = String::from_utf8(options.placeholder.clone()).ok();
        }
        let metadata = table.metadata.iter();
        let columns = metadata.filter(|it| it.1 == Metadata::OriginProperties);
        let columns = Vec::from_iter(columns.map(|it| it.0));
        let map = DataType::Map(DataType::String.into(), DataType::String.into());
        let origin = with_fields(&table.value, vec![Field::new("source", map)]);
        Some(Self {
            decoder: Decoder::new(&encoding, default_registry),
            connect_schemas: ConnectSchemas::default(),
            schema_columns: None,
            avro_columns: None,
            all_columns: table
                .value
                .fields
                .iter()
                .map(|it| it.name.clone())
                .collect(),
            properties: (!columns.is_empty()).then(|| (columns, Decoder::new(&origin, None))),
            position_decoder: Decoder::new(&position_encoding(&table.value), default_registry),
            sends_log_positions: false,
            position: None,
            value: table.value.clone(),
            options,
            placeholders: Placeholders::new(table),
            envelope_columns,
            origin_columns,
        })
    }

    /// Appends PostgreSQL's log position to the changes from now on, if the table has a primary
    /// key. Every worker must be able to read it.
    pub fn enable_log_positions(&mut self) {
        self.sends_log_positions = !self.options.primary_key.is_empty();
    }

    /// Appends the event's changes. `base` has the record's key and metadata. The result is that of
    /// [`Decoder::decode`].
    pub fn decode(
        &mut self,
        bytes: &[u8],
        mut base: Row,
        schemas: &Schemas,
        changes: &mut Vec<Change>,
    ) -> Result<Option<String>, FormatError> {
        let mut event = vec![Value::Null; self.decoder.encoding.fields.len()];
        let ignored = self.read(bytes, &mut event, &mut base, schemas)?;
        let [before, after, Value::String(op), origin, envelope @ ..] = &event[..] else {
            let message = "the record has no `op`, so it is not a Debezium event";
            return Err(message.to_owned().into());
        };
        let origin = self.origin_columns.iter().zip(fields_of(origin));
        for (column, value) in origin.chain(self.envelope_columns.iter().zip(envelope)) {
            base[*column] = value
                .as_int()
                .map_or_else(|| value.clone(), Value::from_millis);
        }
        let first = changes.len();
        let mut emit = |kind, row| changes.push(Change { kind, row });
        let key = &self.options.primary_key;
        let old = || self.check_complete("before", self.image("before", before, &base, key)?);
        let new = || {
            let mut row = self.image("after", after, &base, &[])?;
            self.placeholders
                .fill(&mut row, |column| self.logged_value(before, column));
            self.check_complete("after", row)
        };
        match &**op {
            "c" | "r" => emit(ChangeKind::Insert, new()?),
            "d" => emit(ChangeKind::Delete, old()?),
            "u" => {
                let new = new()?;
                if key.is_empty() {
                    emit(ChangeKind::UpdateBefore, old()?);
                } else if !before.is_null() {
                    let old = old()?;
                    if key.iter().any(|column| old[*column] != new[*column]) {
                        emit(ChangeKind::Delete, old);
                    }
                }
                emit(ChangeKind::UpdateAfter, new);
            }
            "t" if self.options.ignores_truncates => {}
            "t" => emit(ChangeKind::Truncate, base.clone()),
            _ => return Err("the event's `op` is not c, r, u, d or t".to_owned().into()),
        }
        if let Some(position) = self.position {
            // An update of the key is a delete, and a new row for another key.
            let adds_row = &**op == "c" || changes.len() - first > 1;
            for change in &mut changes[first..] {
                let has_old_row = change.kind == ChangeKind::Delete || !adds_row;
                let before = has_old_row.then(|| fingerprint(fields_of(before).iter()));
                change.set_log_entry(LogEntry { position, before });
            }
        }
        Ok(ignored)
    }

    /// `None` if the event is not from PostgreSQL.
    fn read_position(&mut self, payload: &[u8], schemas: &Schemas) -> Option<LogPosition> {
        let mut source = [Value::Null];
        self.position_decoder
            .decode(payload, &mut source, schemas)
            .ok()?;
        let [lsn, commit_ms, transaction] = fields_of(&source[0]) else {
            return None;
        };
        Some(LogPosition {
            lsn: lsn.as_int()?,
            commit_ms: commit_ms.as_int()?,
            transaction: transaction.as_int()?,
        })
    }

    /// The columns of the event that was just decoded, if it shows them.
    pub fn take_schema_columns(&mut self) -> Option<SchemaColumns> {
        self.schema_columns.take()
    }

    /// The columns in the schema of an Avro event that was just decoded.
    fn avro_columns(&mut self, event: &[u8]) -> Option<SchemaColumns> {
        let (id, _) = unframe(event)?;
        self.avro_columns.take_if(|(known, _)| *known != id);
        let (_, columns) = self.avro_columns.get_or_insert_with(|| {
            let names = self.decoder.readers[&Some(id)].provided_fields("after");
            (id, names.map(|it| it.cloned().collect()))
        });
        columns.clone()
    }

    /// The fields of the row in a JSON event that was just decoded. Kafka Connect writes every
    /// column, even a null one, so these stand in for a schema.
    fn json_columns(&self, payload: &[u8], event: &[Value]) -> Option<SchemaColumns> {
        #[derive(Deserialize)]
        struct Images {
            before: Option<BTreeMap<String, IgnoredAny>>,
            after: Option<BTreeMap<String, IgnoredAny>>,
        }

        // With a primary key, the `before` of a delete needs only that key.
        let uses_before = event[1].is_null() && self.options.primary_key.is_empty();
        let Value::List(row) = &event[usize::from(!uses_before)] else {
            return None;
        };
        // Only a null can stem from a missing field, so most events need no second pass.
        if !row.iter().any(Value::is_null) {
            return Some(self.all_columns.clone());
        }
        let Images { before, after } = serde_json::from_slice(json::document(payload)).ok()?;
        Some(after.or(before)?.into_keys().collect())
    }

    /// Reads the fields of the event, and sets the columns of `base` that hold all of `source`.
    fn read(
        &mut self,
        bytes: &[u8],
        event: &mut [Value],
        base: &mut [Value],
        schemas: &Schemas,
    ) -> Result<Option<String>, FormatError> {
        let is_json = matches!(self.value.format, Format::Json(_));
        let mut wrapped = None;
        if self.options.has_schema || is_json && ConnectSchemas::is_wrapped(bytes) {
            wrapped = self.connect_schemas.unwrap(bytes)?;
        }
        if self.options.has_schema && wrapped.is_none() {
            let message = "the event has no `payload`; remove 'debezium-json.schema-include'";
            return Err(message.to_owned().into());
        }
        let (payload, declared) = wrapped
            .map_or((bytes, &ConnectType::Plain), |(payload, schema)| {
                (payload, &schema.declared)
            });
        let hint = if wrapped.is_none() {
            " (without a schema, the connector's Base64 decimals and numeric times cannot be read; \
             take a new snapshot with value.converter.schemas.enable=true)"
        } else {
            ""
        };
        let ignored = self
            .decoder
            .decode_as(declared, hint, payload, event, schemas)?;
        self.schema_columns = match wrapped {
            Some((_, schema)) if schema.columns.is_some() => schema.columns.clone(),
            _ if is_json => self.json_columns(payload, event),
            _ => self.avro_columns(bytes),
        };
        if let Some((columns, decoder)) = &mut self.properties {
            let mut map = [Value::Null];
            decoder.decode(payload, &mut map, schemas)?;
            for column in columns {
                base[*column] = map[0].clone();
            }
        }
        // A snapshot's row replaces whatever its key has, so it needs no position.
        let is_logged = matches!(&event[2], Value::String(op) if matches!(&**op, "c" | "u" | "d"));
        self.position = if self.sends_log_positions && is_logged {
            self.read_position(payload, schemas)
        } else {
            None
        };
        Ok(ignored)
    }

    /// A column's value in `before`, unless the database has not logged it there either.
    fn logged_value<'a>(&self, before: &'a Value, column: &Column) -> Option<&'a Value> {
        // With a primary key, `before` may have only some columns. The connector gives the others
        // their default or an empty value, which must not replace the stored one.
        let key = &self.options.primary_key;
        let is_logged = key.is_empty() || key.contains(&column.index);
        fields_of(before)
            .get(column.field)
            .filter(|value| match value {
                Value::Null => false,
                _ if is_logged => true,
                Value::String(text) => text.len() > MAX_INLINE_BYTES,
                Value::Bytes(bytes) => bytes.len() > MAX_INLINE_BYTES,
                other => !fields_of(other).is_empty(),
            })
    }

    /// Refuses a placeholder that no stored row can replace: any without a primary key, and one in
    /// the key itself.
    fn check_complete(&self, name: &str, row: Row) -> Result<Row, String> {
        let key = &self.options.primary_key;
        let is_needed_now = |column: &&Column| key.is_empty() || key.contains(&column.index);
        let Some(column) = self.placeholders.missing(&row).find(is_needed_now) else {
            return Ok(row);
        };
        let alternative = if key.is_empty() {
            "declare a PRIMARY KEY, or "
        } else {
            ""
        };
        Err(format!(
            "the event's `{name}` has Debezium's placeholder instead of the value of `{}`; \
             {alternative}let the database log whole rows (REPLICA IDENTITY FULL)",
            column.name
        ))
    }

    /// The row before or after the change. A non-empty `key` selects only these columns, as a
    /// tombstone has them: the old row's event time is not the time of its deletion.
    fn image(
        &self,
        name: &str,
        image: &Value,
        base: &[Value],
        key: &[usize],
    ) -> Result<Row, String> {
        if image.is_null() {
            return Err(format!(
                "the event has no `{name}`; declare a PRIMARY KEY, or let the database log whole rows (REPLICA IDENTITY FULL) \
                 and take a new snapshot into a new topic"
            ));
        }
        let mut row = base.to_vec();
        for ((field, column), value) in self
            .value
            .fields
            .iter()
            .zip(&self.value.columns)
            .zip(fields_of(image))
        {
            if key.is_empty() || key.contains(column) {
                check_null(field, value)?;
                row[*column] = value.clone();
            }
        }
        Ok(row)
    }
}

fn fields_of(row: &Value) -> &[Value] {
    match row {
        Value::List(fields) => fields,
        _ => &[],
    }
}
