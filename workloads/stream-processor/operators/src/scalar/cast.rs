//! `CAST`, including the text form of every type.

use bigdecimal::ToPrimitive;
use quorate_stream_sql::time::{
    Zone, civil_from_days, parse_date, parse_local_timestamp, parse_time, starts_with_year,
};
use quorate_stream_sql::{DataType as T, Value};

use super::calendar::{DAY, HOUR, MINUTE, SECOND, truncate};
use super::decimal::{self, scale_of};
use super::{EvalError, Result, map, narrow, string};

/// Converts a value of the type `from`. A number that exceeds the type `to` is an error.
pub fn cast(value: &Value, from: &T, to: &T) -> Result {
    cast_in(value, from, to, None)
}

/// A `TIMESTAMP_LTZ` is converted in the zone, or else in UTC.
pub(super) fn cast_in(value: &Value, from: &T, to: &T, zone: Option<&Zone>) -> Result {
    // The message reaches logs and the status, so it does not quote the user's data.
    convert(value, from, to, zone).ok_or_else(|| {
        EvalError(if from.is_numeric() && to.is_numeric() {
            format!("this {from} overflows {to}; use a wider type, or TRY_CAST to get NULL")
        } else {
            format!("cannot cast this {from} to {to}; TRY_CAST returns NULL instead")
        })
    })
}

fn convert(value: &Value, from: &T, to: &T, zone: Option<&Zone>) -> Option<Value> {
    if let (Some(zone), &Value::Int(time)) = (zone, value) {
        match (from, to) {
            (T::TimestampLtz(_), T::TimestampLtz(_)) => {}
            (T::TimestampLtz(digits), _) => {
                return convert(
                    &Value::Int(zone.local(time)),
                    &T::Timestamp(*digits),
                    to,
                    None,
                );
            }
            (_, T::TimestampLtz(_)) => {
                return Some(Value::Int(
                    zone.instant(convert(value, from, to, None)?.as_int()?),
                ));
            }
            _ => {}
        }
    }
    let converted = match (value, to) {
        _ if value.is_null() || from == to => value.clone(),
        (_, T::String) => string(display(value, from, zone)),
        (Value::String(text), T::Bytes) => Value::Bytes(text.as_bytes().into()),
        (Value::String(text), _) => parse(text.trim(), to, zone)?,
        (&Value::Bool(value), _) => convert(&Value::Int(value.into()), &T::Int, to, None)?,
        (&Value::Int(days), _) if *from == T::Date && to.is_timestamp() => {
            Value::Int(days.checked_mul(DAY)?)
        }
        (&Value::Int(value), _) => match to {
            T::Boolean => Value::Bool(value != 0),
            T::Float | T::Double => Value::Double(value as f64),
            T::Decimal(..) => decimal::convert((value.into(), 0), to)?,
            T::Date if from.is_timestamp() => Value::Int(value.div_euclid(DAY)),
            T::Time(digits) | T::Timestamp(digits) | T::TimestampLtz(digits) => {
                Value::Int(truncate(value, *digits))
            }
            _ => Value::Int(value),
        },
        (&Value::Double(value), _) => match to {
            T::Boolean => Value::Bool(value != 0.0),
            T::Float | T::Double => Value::Double(value),
            T::Decimal(..) => decimal::parse(&format!("{value:e}"), to)?,
            _ => Value::Int(value.to_i64()?),
        },
        (&Value::Decimal(value), _) => match to {
            T::Boolean => Value::Bool(value != 0),
            T::Float | T::Double => Value::Double(decimal::to_double((value, scale_of(from)))),
            T::Decimal(..) => decimal::convert((value, scale_of(from)), to)?,
            _ => Value::Int((value / 10i128.pow(scale_of(from) as u32)).to_i64()?),
        },
        (Value::List(values), _) => {
            let element = |(index, value)| {
                convert(
                    value,
                    element_type(from, index),
                    element_type(to, index),
                    zone,
                )
            };
            let values: Vec<_> = values
                .iter()
                .enumerate()
                .map(element)
                .collect::<Option<_>>()?;
            if matches!(to, T::Map(..)) {
                map(&values)
            } else {
                Value::List(values.into())
            }
        }
        _ => return None,
    };
    narrow(converted, to)
}

fn element_type(nested: &T, index: usize) -> &T {
    match nested {
        T::Array(element) => element,
        T::Map(key, value) => [key, value][index % 2],
        T::Row(fields) => &fields[index].data_type,
        _ => unreachable!("{nested} has no elements"),
    }
}

fn parse(text: &str, to: &T, zone: Option<&Zone>) -> Option<Value> {
    Some(match to {
        T::Boolean => match text.to_ascii_lowercase().as_str() {
            "true" | "t" | "yes" | "y" | "1" => Value::Bool(true),
            "false" | "f" | "no" | "n" | "0" => Value::Bool(false),
            _ => return None,
        },
        T::TinyInt | T::SmallInt | T::Int | T::BigInt => {
            let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
            let value = Value::Int(whole.parse().ok()?);
            let is_valid = fraction.bytes().all(|digit| digit.is_ascii_digit());
            is_valid.then_some(value)?
        }
        T::Float | T::Double => Value::Double(text.parse().ok()?),
        T::Decimal(..) => decimal::parse(text, to)?,
        T::Date => Value::Int(parse_date(text.split(' ').next()?)?),
        T::Time(digits) => Value::Int(truncate(parse_time(text)?, *digits)),
        T::Timestamp(digits) | T::TimestampLtz(digits) => {
            let (local, offset) = parse_local_timestamp(text).filter(|_| starts_with_year(text))?;
            let time = match (offset, zone, to) {
                (None, Some(zone), T::TimestampLtz(_)) => zone.instant(local),
                _ => local - offset.unwrap_or(0),
            };
            Value::Int(truncate(time, *digits))
        }
        _ => return None,
    })
}

fn display(value: &Value, from: &T, zone: Option<&Zone>) -> String {
    match value {
        Value::Null => "NULL".to_owned(),
        Value::Bool(value) => if *value { "TRUE" } else { "FALSE" }.to_owned(),
        &Value::Int(value) => {
            let (sign, magnitude) = (if value < 0 { '-' } else { '+' }, value.saturating_abs());
            match from {
                T::TimestampLtz(_) if let Some(zone) = zone => {
                    display(&Value::Int(zone.local(value)), from, None)
                }
                T::Date => date(value),
                T::Time(digits) => time_of_day(value, *digits),
                T::Timestamp(digits) | T::TimestampLtz(digits) => format!(
                    "{} {}",
                    date(value.div_euclid(DAY)),
                    time_of_day(value, *digits)
                ),
                T::Interval => format!("{sign}{} {}", magnitude / DAY, time_of_day(magnitude, 3)),
                T::IntervalMonths => format!("{sign}{}-{:02}", magnitude / 12, magnitude % 12),
                _ => value.to_string(),
            }
        }
        Value::Double(value) => floating(*value, from),
        Value::Decimal(value) => decimal::format((*value, scale_of(from))),
        Value::String(text) => text.to_string(),
        Value::Bytes(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::List(values) => {
            let element = |(index, value)| display(value, element_type(from, index), zone);
            let texts: Vec<_> = values.iter().enumerate().map(element).collect();
            match from {
                T::Array(_) => format!("[{}]", texts.join(", ")),
                T::Row(_) => format!("({})", texts.join(", ")),
                _ => {
                    let entries: Vec<_> = texts.chunks(2).map(|entry| entry.join("=")).collect();
                    format!("{{{}}}", entries.join(", "))
                }
            }
        }
    }
}

fn date(days: i64) -> String {
    let (year, month, day) = civil_from_days(days);
    format!("{year:04}-{month:02}-{day:02}")
}

fn time_of_day(time: i64, digits: u8) -> String {
    let time = time.rem_euclid(DAY);
    let (hour, minute, second) = (time / HOUR, time % HOUR / MINUTE, time % MINUTE / SECOND);
    let mut text = format!("{hour:02}:{minute:02}:{second:02}.{:06}", time % SECOND);
    text.truncate(if digits == 0 {
        8
    } else {
        9 + usize::from(digits)
    });
    text
}

/// Java's notation.
fn floating(value: f64, from: &T) -> String {
    if !value.is_finite() {
        return value.to_string().replace("inf", "Infinity");
    }
    let is_plain = value == 0.0 || (1e-3..1e7).contains(&value.abs());
    let text = match from {
        T::Float if is_plain => format!("{:?}", value as f32),
        T::Float => format!("{:E}", value as f32),
        _ if is_plain => format!("{value:?}"),
        _ => format!("{value:E}"),
    };
    if text.contains('.') {
        text
    } else {
        text.replace('E', ".0E")
    }
}
