//! Debezium's placeholders for values that the database did not log.
//!
//! PostgreSQL leaves an unchanged value out of an update if it stores that value out of line
//! (TOAST). The event then has a placeholder, whose form depends on the column's type.
//!
//! The decoder replaces a placeholder with the value in `before`. For a table with a primary key,
//! any other stays in the row until `Normalize`, which directly follows the source, replaces it
//! with the stored value. No placeholder gets further in a column that the script uses.

use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use quorate_stream_sql::{DataType, KafkaTable, Value};
use serde_json::json;

use super::parse_scalar;

/// The columns of one table that can hold a placeholder. A table of another format has none.
#[derive(Default)]
pub(crate) struct Placeholders(Vec<Column>);

pub(crate) struct Column {
    pub name: String,
    /// The position in a row of the source.
    pub index: usize,
    /// The position in an event's `before` and `after`.
    pub field: usize,
    is_used: bool,
    forms: Vec<Value>,
}

impl Placeholders {
    pub fn new(table: &KafkaTable) -> Self {
        let Some(options) = &table.debezium else {
            return Self::default();
        };
        let fields = table.value.fields.iter().zip(&table.value.columns);
        let columns = fields.enumerate().map(|(position, (field, index))| Column {
            name: field.name.clone(),
            index: *index,
            field: position,
            is_used: !options.unused_columns.contains(index),
            forms: forms(&options.placeholder, &field.data_type),
        });
        Self(columns.filter(|it| !it.forms.is_empty()).collect())
    }

    /// Replaces each placeholder with the column's earlier value, if that is known.
    pub fn fill<'a>(&self, row: &mut [Value], earlier: impl Fn(&Column) -> Option<&'a Value>) {
        for column in &self.0 {
            if column.forms.contains(&row[column.index])
                && let Some(value) = earlier(column)
            {
                row[column.index] = value.clone();
            }
        }
    }

    /// The columns that the script uses, and in which the row has a placeholder.
    pub fn missing(&self, row: &[Value]) -> impl Iterator<Item = &Column> {
        let columns = self.0.iter();
        columns.filter(|it| it.is_used && it.forms.contains(&row[it.index]))
    }
}

/// The values that a placeholder can be decoded to in a column of this type.
fn forms(placeholder: &[u8], data_type: &DataType) -> Vec<Value> {
    let text = String::from_utf8_lossy(placeholder);
    let text = &*text;
    let base64 = BASE64_STANDARD.encode(placeholder);
    let uuid = name_uuid(placeholder);
    // Java's bytes are signed.
    let numbers = Vec::from_iter(placeholder.iter().map(|byte| byte.cast_signed()));
    let list = |items: Vec<Value>| Value::List(items.into());
    match data_type {
        DataType::String => {
            // A `STRING` takes any JSON value as its text, and an hstore is JSON by default.
            let documents = [
                json!({ text: text }),
                json!([text]),
                json!([base64]),
                json!([uuid]),
                json!(numbers),
            ];
            let documents = documents.map(|it| it.to_string().as_str().into());
            [&[text.into(), base64.as_str().into()], &documents[..]].concat()
        }
        DataType::Bytes => vec![Value::Bytes(placeholder.into())],
        DataType::Map(_, value) => {
            let entries = forms(placeholder, value).into_iter();
            entries.map(|it| list(vec![text.into(), it])).collect()
        }
        DataType::Array(element) => {
            let mut sole_elements = forms(placeholder, element);
            if **element == DataType::String {
                sole_elements.push(uuid.as_str().into());
            }
            let mut arrays = Vec::from_iter(sole_elements.into_iter().map(|it| vec![it]));
            arrays.extend(number_arrays(&numbers, element));
            arrays.into_iter().map(list).collect()
        }
        _ => Vec::new(),
    }
}

/// An array of numbers, dates or times has one element for each byte of the placeholder.
fn number_arrays(numbers: &[i8], element: &DataType) -> Vec<Vec<Value>> {
    let scaled = |unit: i64| {
        let values = numbers.iter().map(|it| Value::Int(i64::from(*it) * unit));
        values.collect()
    };
    match element {
        DataType::Date => vec![scaled(1)],
        // The connector writes microseconds or milliseconds.
        DataType::Time(_) | DataType::Timestamp(_) | DataType::TimestampLtz(_) => {
            vec![scaled(1), scaled(1000)]
        }
        _ => {
            let values = numbers
                .iter()
                .map(|it| parse_scalar(&it.to_string(), element));
            Vec::from_iter(values.collect::<Option<Vec<_>>>())
        }
    }
}

/// The version 3 UUID of these bytes without a namespace, as Java's `UUID.nameUUIDFromBytes`.
fn name_uuid(name: &[u8]) -> String {
    let mut bytes: [u8; 16] = Md5::digest(name).into();
    bytes[6] = bytes[6] & 0x0f | 0x30;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let digits = format!("{:032x}", u128::from_be_bytes(bytes));
    [0..8, 8..12, 12..16, 16..20, 20..32]
        .map(|group| &digits[group])
        .join("-")
}
