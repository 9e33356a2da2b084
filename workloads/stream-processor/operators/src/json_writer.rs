//! Encodes values as JSON, for the format and for `JSON_STRING`.

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_stream_sql::{DataType, Field, JsonOptions, Value, time};
use serde::Serialize;

const MICROS_PER_SECOND: i64 = 1_000_000;
const MICROS_PER_DAY: i64 = 86_400 * MICROS_PER_SECOND;

/// Appends a row as an object, with the format's default options.
pub fn write_json_row(fields: &[Field], row: &[Value], out: &mut Vec<u8>) {
    write_object(fields.iter().zip(row), &JsonOptions::default(), out);
}

pub fn write_object<'a>(
    values: impl Iterator<Item = (&'a Field, &'a Value)>,
    options: &JsonOptions,
    out: &mut Vec<u8>,
) {
    out.push(b'{');
    for (field, value) in
        values.filter(|(_, value)| !(options.ignore_null_fields && value.is_null()))
    {
        write_string(&field.name, out);
        out.push(b':');
        write_value(value, &field.data_type, options, out);
        out.push(b',');
    }
    close(b'}', out);
}

pub fn write_value(value: &Value, data_type: &DataType, options: &JsonOptions, out: &mut Vec<u8>) {
    match (value, data_type) {
        (Value::Null, _) => out.extend_from_slice(b"null"),
        (Value::Bool(value), _) => write(value, out),
        (Value::Int(days), DataType::Date) => quoted(out, |out| write_date(*days, out)),
        (Value::Int(micros), DataType::Time(_)) => quoted(out, |out| write_time(*micros, out)),
        (Value::Int(micros), DataType::Timestamp(_) | DataType::TimestampLtz(_)) => {
            quoted(out, |out| {
                write_date(micros.div_euclid(MICROS_PER_DAY), out);
                out.push(if options.iso_8601 { b'T' } else { b' ' });
                write_time(*micros, out);
                if matches!(data_type, DataType::TimestampLtz(_)) {
                    out.push(b'Z');
                }
            })
        }
        (Value::Int(micros), DataType::Interval) => write(&(micros / 1000), out),
        (Value::Int(number), _) => write(number, out),
        (Value::Double(number), _) if number.is_nan() => write("NaN", out),
        (Value::Double(f64::INFINITY), _) => write("Infinity", out),
        (Value::Double(f64::NEG_INFINITY), _) => write("-Infinity", out),
        (Value::Double(number), DataType::Float) => write(&(*number as f32), out),
        (Value::Double(number), _) => write(number, out),
        (Value::Decimal(digits), DataType::Decimal(_, scale)) => {
            let scale = usize::from(*scale);
            write_padded(*digits, scale + 1, out);
            if scale > 0 {
                out.insert(out.len() - scale, b'.');
            }
        }
        (Value::String(text), _) => write_string(text, out),
        (Value::Bytes(bytes), _) => write(BASE64_STANDARD.encode(bytes).as_str(), out),
        (Value::List(values), DataType::Row(fields)) => {
            write_object(fields.iter().zip(&**values), options, out)
        }
        (Value::List(items), DataType::Array(item_type)) => {
            out.push(b'[');
            for item in &**items {
                write_value(item, item_type, options, out);
                out.push(b',');
            }
            close(b']', out);
        }
        (Value::List(entries), DataType::Map(key_type, value_type)) => {
            out.push(b'{');
            for [key, value] in entries.as_chunks().0 {
                let start = out.len();
                write_value(key, key_type, options, out);
                if out[start] != b'"' {
                    let key = out.split_off(start);
                    write(&*String::from_utf8_lossy(&key), out);
                }
                out.push(b':');
                write_value(value, value_type, options, out);
                out.push(b',');
            }
            close(b'}', out);
        }
        (Value::Decimal(_) | Value::List(_), _) => unreachable!("the value is not a {data_type}"),
    }
}

/// The number of bytes before the first quote, backslash or control character.
#[inline(always)]
pub fn unescaped_length(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 0xff;
    // Sets the high bit of the first byte below `limit`, and of no byte before it.
    let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit)) & !word;
    let (words, tail) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
        let found = (below(word, b' ') | equal(b'"') | equal(b'\\')) & (ONES << 7);
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    let is_plain = |byte: &&u8| !matches!(byte, ..b' ' | b'"' | b'\\');
    words.len() * 8 + tail.iter().take_while(is_plain).count()
}

fn write_string(text: &str, out: &mut Vec<u8>) {
    if unescaped_length(text.as_bytes()) == text.len() {
        quoted(out, |out| out.extend_from_slice(text.as_bytes()));
    } else {
        write(text, out);
    }
}

fn write<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("a scalar is valid JSON");
}

fn close(bracket: u8, out: &mut Vec<u8>) {
    out.pop_if(|last| *last == b',');
    out.push(bracket);
}

fn quoted(out: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>)) {
    out.push(b'"');
    content(out);
    out.push(b'"');
}

/// Writes a number with at least `width` digits.
fn write_padded(number: i128, width: usize, out: &mut Vec<u8>) {
    let start = out.len() + usize::from(number < 0);
    match i64::try_from(number) {
        Ok(small) => write(&small, out),
        Err(_) => write(&number, out),
    }
    while out.len() - start < width {
        out.insert(start, b'0');
    }
}

fn two_digits(number: i64) -> [u8; 2] {
    [b'0' + (number / 10) as u8, b'0' + (number % 10) as u8]
}

fn write_date(days: i64, out: &mut Vec<u8>) {
    let (year, month, day) = time::civil_from_days(days);
    write_padded(year.into(), 4, out);
    for part in [month, day] {
        out.push(b'-');
        out.extend_from_slice(&two_digits(part));
    }
}

/// Writes the time of day. Unlike a cast, it omits trailing zeros.
fn write_time(micros: i64, out: &mut Vec<u8>) {
    let micros = micros.rem_euclid(MICROS_PER_DAY);
    let (seconds, fraction) = (micros / MICROS_PER_SECOND, micros % MICROS_PER_SECOND);
    out.extend_from_slice(&two_digits(seconds / 3600));
    for part in [seconds / 60 % 60, seconds % 60] {
        out.push(b':');
        out.extend_from_slice(&two_digits(part));
    }
    if fraction != 0 {
        out.push(b'.');
        for part in [fraction / 10_000, fraction / 100 % 100, fraction % 100] {
            out.extend_from_slice(&two_digits(part));
        }
        while out.pop_if(|last| *last == b'0').is_some() {}
    }
}
