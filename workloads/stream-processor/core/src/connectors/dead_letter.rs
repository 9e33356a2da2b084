//! The JSON records of the dead-letter topic, and of the topic of late rows.

use quorate_stream_processor_operators::formats::write_json_row;
use quorate_stream_sql::{DataType, Field, Value};

/// Below Kafka's default `max.message.bytes`: a larger record would block all output.
const MAX_BYTES: usize = 900 << 10;
const MAX_ERROR_BYTES: usize = 1000;

/// A source record, or a range of offsets, that gave no row or an incomplete one.
pub(super) struct BadRecord {
    pub reason: &'static str,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub error: String,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    /// Whether the source stands before it, instead of having skipped it.
    pub blocks: bool,
}

impl BadRecord {
    /// The reason of a record whose row was kept, with null for its malformed fields.
    pub const PARTIAL: &str = "partial";
    /// The reason of offsets that retention has deleted.
    pub const UNREADABLE: &str = "unreadable";
    /// The reason of a truncate event that cannot be applied. It is never skipped.
    pub const TRUNCATE: &str = "a TRUNCATE";
    /// The reason of an event whose schema has lost a column. It is never skipped.
    pub const DROPPED_COLUMN: &str = "missing a column";

    /// Whether a dead letter may replace it.
    pub fn can_be_skipped(&self) -> bool {
        ![Self::TRUNCATE, Self::DROPPED_COLUMN].contains(&self.reason)
    }

    /// Whether the job continues without it.
    pub fn is_skipped(&self) -> bool {
        !self.blocks && self.reason != Self::PARTIAL
    }

    pub fn new(topic: &str, partition: i32, offset: i64, error: String) -> Self {
        Self {
            reason: "undecodable",
            topic: topic.into(),
            partition,
            offset,
            error,
            key: None,
            value: None,
            blocks: true,
        }
    }
}

/// The start of an error, which may quote a whole record.
pub(super) fn shorten(error: &str) -> &str {
    &error[..error.floor_char_boundary(MAX_ERROR_BYTES)]
}

pub(super) fn of_record(node: &str, record: &BadRecord) -> Vec<u8> {
    let mut letter = Letter::new(record.reason, node, Some(&record.error));
    letter.add("topic", DataType::String, record.topic.as_str().into());
    letter.add(
        "partition",
        DataType::Int,
        Value::Int(record.partition.into()),
    );
    letter.add("offset", DataType::BigInt, Value::Int(record.offset));
    let essential = letter.fields.len();
    for (name, bytes) in [("key", &record.key), ("value", &record.value)] {
        let Some(bytes) = bytes.as_deref() else {
            continue;
        };
        match str::from_utf8(bytes) {
            Ok(text) => letter.add(name, DataType::String, text.into()),
            Err(_) => letter.add(
                &format!("{name}Base64"),
                DataType::Bytes,
                Value::Bytes(bytes.into()),
            ),
        }
    }
    letter.encode(essential)
}

/// A row that failed with this error, or else was late.
pub(super) fn of_row(node: &str, error: Option<&str>, columns: &[Field], row: &[Value]) -> Vec<u8> {
    let mut letter = Letter::new(error.map_or("late", |_| "failed"), node, error);
    let essential = letter.fields.len();
    letter.add(
        "row",
        DataType::Row(columns.into()),
        Value::List(row.into()),
    );
    letter.encode(essential)
}

#[derive(Default)]
struct Letter {
    fields: Vec<Field>,
    values: Vec<Value>,
}

impl Letter {
    fn new(reason: &str, node: &str, error: Option<&str>) -> Self {
        let mut letter = Self::default();
        letter.add("reason", DataType::String, reason.into());
        letter.add("node", DataType::String, node.into());
        if let Some(error) = error {
            letter.add("error", DataType::String, shorten(error).into());
        }
        letter
    }

    fn add(&mut self, name: &str, data_type: DataType, value: Value) {
        self.fields.push(Field::new(name, data_type));
        self.values.push(value);
    }

    /// Encodes all fields, or only the first `essential` if that would be too large.
    fn encode(mut self, essential: usize) -> Vec<u8> {
        let mut json = Vec::new();
        write_json_row(&self.fields, &self.values, &mut json);
        if json.len() > MAX_BYTES {
            self.fields.truncate(essential);
            self.values.truncate(essential);
            self.add("truncated", DataType::Boolean, Value::Bool(true));
            json.clear();
            write_json_row(&self.fields, &self.values, &mut json);
        }
        json
    }
}
