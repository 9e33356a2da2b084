//! Converts rows between the notation of Flink's tests and JSON records.

use quorate_stream_sql::{DataType, Field};
use serde_json::Value;

/// The JSON object of a row that is given as an array.
pub fn object(fields: &[Field], values: &[Value]) -> Value {
    fields
        .iter()
        .zip(values)
        .map(|(field, value)| (field.name.clone(), with_names(value, &field.data_type)))
        .collect()
}

fn with_names(value: &Value, data_type: &DataType) -> Value {
    match (value, data_type) {
        (Value::Array(values), DataType::Row(fields)) => object(fields, values),
        (Value::Array(values), DataType::Array(element)) => values
            .iter()
            .map(|value| with_names(value, element))
            .collect(),
        _ => value.clone(),
    }
}

/// A JSON object as Flink's `Row.toString()` prints it, without the change kind.
pub fn java_row(fields: &[Field], row: &Value) -> String {
    list(
        fields
            .iter()
            .map(|field| java_value(&row[&field.name], &field.data_type)),
    )
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(", "))
}

fn java_value(value: &Value, data_type: &DataType) -> String {
    match (value, data_type) {
        (Value::Object(_), DataType::Row(fields)) => format!("+I{}", java_row(fields, value)),
        (Value::Array(values), DataType::Array(element)) => {
            list(values.iter().map(|value| java_value(value, element)))
        }
        (_, DataType::Decimal(_, scale)) if let Some(number) = value.as_f64() => {
            format!("{number:.0$}", usize::from(*scale))
        }
        (Value::String(text), DataType::Timestamp(_) | DataType::TimestampLtz(_)) => {
            let zone = if text.ends_with('Z') { "Z" } else { "" };
            let text = text.trim_end_matches('Z').replace(' ', "T");
            let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
            match fraction.trim_end_matches('0') {
                "" if zone.is_empty() => whole.strip_suffix(":00").unwrap_or(whole).to_owned(),
                "" => format!("{whole}{zone}"),
                digits => format!(
                    "{whole}.{digits:0<0$}{zone}",
                    digits.len().next_multiple_of(3)
                ),
            }
        }
        (Value::String(text), _) => text.clone(),
        _ => value.to_string(),
    }
}

/// Applies changes such as `+I[1, a]`, and returns the sorted rows that remain.
///
/// With key columns, a change replaces or deletes the row with its key. Without, a retraction that
/// matches no row remains in the result.
pub fn final_rows(changes: &[String], key: Option<&[usize]>) -> Vec<String> {
    let key_of = |row: &str, key: &[usize]| {
        let values: Vec<_> = row[1..row.len() - 1].split(", ").collect();
        list(key.iter().map(|column| values[*column].to_owned()))
    };
    let mut rows: Vec<String> = Vec::new();
    for change in changes {
        let (adds, row) = (change.starts_with('+'), &change[2..]);
        if let Some(key) = key {
            rows.retain(|other| key_of(other, key) != key_of(row, key));
        } else if !adds {
            match rows.iter().position(|other| other == row) {
                Some(index) => drop(rows.remove(index)),
                None => rows.push(change.clone()),
            }
        }
        rows.extend(adds.then(|| row.to_owned()));
    }
    rows.sort();
    rows
}
