//! The `raw` format: one value, as Kafka's Java serializers write it.

use quorate_stream_sql::{DataType, Value};

use super::utf8;

fn width(data_type: &DataType) -> usize {
    match data_type {
        DataType::Boolean | DataType::TinyInt => 1,
        DataType::SmallInt => 2,
        DataType::Int | DataType::Float => 4,
        DataType::BigInt | DataType::Double => 8,
        _ => unreachable!("the planner checked the type"),
    }
}

pub(super) fn read(
    bytes: &[u8],
    data_type: &DataType,
    little_endian: bool,
) -> Result<Value, String> {
    let width = match data_type {
        DataType::String => return Ok(utf8(bytes)?.into()),
        DataType::Bytes => return Ok(Value::Bytes(bytes.into())),
        _ => width(data_type),
    };
    if bytes.len() != width {
        return Err(format!(
            "a raw {data_type} has {width} bytes, not {}; declare a number in text form as STRING",
            bytes.len()
        ));
    }
    let mut padded = [0; 8];
    padded[..width].copy_from_slice(bytes);
    if little_endian {
        padded[..width].reverse();
    }
    let bits = i64::from_be_bytes(padded) >> (64 - 8 * width);
    Ok(match data_type {
        DataType::Boolean => Value::Bool(bits != 0),
        DataType::Float => Value::Double(f32::from_bits(bits as u32).into()),
        DataType::Double => Value::Double(f64::from_bits(bits as u64)),
        _ => Value::Int(bits),
    })
}

pub(super) fn write(value: &Value, data_type: &DataType, little_endian: bool, out: &mut Vec<u8>) {
    let bits: u64 = match value {
        Value::Null => return,
        Value::String(text) => return out.extend_from_slice(text.as_bytes()),
        Value::Bytes(bytes) => return out.extend_from_slice(bytes),
        Value::Bool(value) => (*value).into(),
        Value::Int(number) => number.cast_unsigned(),
        Value::Double(number) if *data_type == DataType::Float => (*number as f32).to_bits().into(),
        Value::Double(number) => number.to_bits(),
        Value::Decimal(_) | Value::List(_) => unreachable!("the planner checked the type"),
    };
    let bytes = &mut bits.to_le_bytes()[..width(data_type)];
    if !little_endian {
        bytes.reverse();
    }
    out.extend_from_slice(bytes);
}
