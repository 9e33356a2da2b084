//! Derives a table's Avro schema, and encodes rows with it.

use quorate_stream_sql::{DataType, Field, Value};
use serde_json::{Value as Json, json};

use crate::formats::check_null;

/// Flink's name for a derived schema. A subject stays compatible when a script moves to Flink.
const RECORD_NAME: &str = "org.apache.flink.avro.generated.record";

/// The text of the schema.
pub fn schema_of(fields: &[Field]) -> String {
    record_schema(fields, RECORD_NAME).to_string()
}

fn record_schema(fields: &[Field], name: &str) -> Json {
    let fields = fields.iter().map(|field| {
        let name = format!("{name}_{}", field.name);
        if field.nullable {
            json!({ "name": field.name, "type": nullable_schema(&field.data_type, &name), "default": null })
        } else {
            json!({ "name": field.name, "type": schema(&field.data_type, &name) })
        }
    });
    json!({ "type": "record", "name": name, "fields": Json::from_iter(fields) })
}

fn nullable_schema(data_type: &DataType, name: &str) -> Json {
    match data_type {
        DataType::Null => json!(["null"]),
        _ => json!(["null", schema(data_type, name)]),
    }
}

fn schema(data_type: &DataType, name: &str) -> Json {
    let logical = |base: &str, logical: &str| json!({ "type": base, "logicalType": logical });
    match data_type {
        DataType::Null => "null".into(),
        DataType::Boolean => "boolean".into(),
        DataType::TinyInt | DataType::SmallInt | DataType::Int | DataType::IntervalMonths => {
            "int".into()
        }
        DataType::BigInt | DataType::Interval => "long".into(),
        DataType::Float => "float".into(),
        DataType::Double => "double".into(),
        DataType::String => "string".into(),
        DataType::Bytes => "bytes".into(),
        DataType::Decimal(precision, scale) => {
            json!({ "type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale })
        }
        DataType::Date => logical("int", "date"),
        DataType::Time(..=3) => logical("int", "time-millis"),
        DataType::Time(_) => logical("long", "time-micros"),
        DataType::Timestamp(..=3) | DataType::TimestampLtz(..=3) => {
            logical("long", "timestamp-millis")
        }
        DataType::Timestamp(_) | DataType::TimestampLtz(_) => logical("long", "timestamp-micros"),
        DataType::Array(item) => json!({ "type": "array", "items": nullable_schema(item, name) }),
        DataType::Map(_, value) => json!({ "type": "map", "values": nullable_schema(value, name) }),
        DataType::Row(fields) => record_schema(fields, name),
    }
}

/// Appends one field of a record.
pub fn write_field(field: &Field, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
    if field.nullable {
        return write_nullable(value, &field.data_type, out);
    }
    check_null(field, value)?;
    write_value(value, &field.data_type, out)
}

fn write_nullable(value: &Value, data_type: &DataType, out: &mut Vec<u8>) -> Result<(), String> {
    write_long((!value.is_null()).into(), out);
    write_value(value, data_type, out)
}

fn write_value(value: &Value, data_type: &DataType, out: &mut Vec<u8>) -> Result<(), String> {
    match (value, data_type) {
        (Value::Null, _) => {}
        (Value::Bool(value), _) => out.push((*value).into()),
        (
            Value::Int(micros),
            DataType::Time(..=3)
            | DataType::Timestamp(..=3)
            | DataType::TimestampLtz(..=3)
            | DataType::Interval,
        ) => write_long(micros.div_euclid(1000), out),
        (Value::Int(number), _) => write_long(*number, out),
        (Value::Double(number), DataType::Float) => {
            out.extend_from_slice(&(*number as f32).to_le_bytes())
        }
        (Value::Double(number), _) => out.extend_from_slice(&number.to_le_bytes()),
        (Value::Decimal(digits), _) => {
            // The shortest form keeps one sign bit.
            let sign_bits = digits.leading_zeros().max(digits.leading_ones()) as usize;
            write_bytes(&digits.to_be_bytes()[(sign_bits - 1) / 8..], out);
        }
        (Value::String(text), _) => write_bytes(text.as_bytes(), out),
        (Value::Bytes(bytes), _) => write_bytes(bytes, out),
        (Value::List(values), DataType::Row(fields)) => {
            for (field, value) in fields.iter().zip(&**values) {
                write_field(field, value, out)?;
            }
        }
        (Value::List(items), _) if items.is_empty() => out.push(0),
        (Value::List(items), DataType::Array(item_type)) => {
            write_long(items.len() as i64, out);
            for item in &**items {
                write_nullable(item, item_type, out)?;
            }
            out.push(0);
        }
        (Value::List(entries), DataType::Map(_, value_type)) => {
            write_long(entries.len() as i64 / 2, out);
            for [key, value] in entries.as_chunks().0 {
                write_bytes(
                    key.as_str()
                        .ok_or("the key of an Avro map must be a string, and not NULL")?
                        .as_bytes(),
                    out,
                );
                write_nullable(value, value_type, out)?;
            }
            out.push(0);
        }
        (Value::List(_), _) => unreachable!("the value is not a {data_type}"),
    }
    Ok(())
}

fn write_long(number: i64, out: &mut Vec<u8>) {
    let mut zigzag = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_long(bytes.len() as i64, out);
    out.extend_from_slice(bytes);
}
