//! Literals and their types. Each function returns `None` for an invalid literal.

use sqlparser::ast;

use crate::expr::Expr;
use crate::limits::MAX_DURATION_MS;
use crate::time::{self, DAY, HOUR, MINUTE, SECOND};
use crate::types::{DataType, MAX_DECIMAL_PRECISION, MAX_TIMESTAMP_PRECISION};
use crate::value::Value;

pub(super) fn plain(value: &ast::Value) -> Option<Expr> {
    match value {
        ast::Value::Null => Some(Expr::null(DataType::Null)),
        ast::Value::Boolean(value) => Some(Expr::boolean(*value)),
        ast::Value::SingleQuotedString(text) => Some(Expr::string(text)),
        ast::Value::Number(text, false) => number(text),
        ast::Value::HexStringLiteral(text) => {
            let bytes = (0..text.len())
                .step_by(2)
                .map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok());
            Some(Expr::literal(
                Value::Bytes(bytes.collect::<Option<_>>()?),
                DataType::Bytes,
            ))
        }
        _ => None,
    }
}

pub(super) fn number(text: &str) -> Option<Expr> {
    if let Ok(value) = text.parse::<i64>() {
        let data_type = if i32::try_from(value).is_ok() {
            DataType::Int
        } else {
            DataType::BigInt
        };
        return Some(Expr::literal(Value::Int(value), data_type));
    }
    if text.contains(['e', 'E']) {
        let value = text.parse().ok().filter(|value: &f64| value.is_finite())?;
        return Some(Expr::literal(Value::Double(value), DataType::Double));
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = Value::Decimal(format!("{whole}{fraction}").parse().ok()?);
    let precision = whole.trim_start_matches('-').len() + fraction.len();
    (precision <= MAX_DECIMAL_PRECISION.into()).then(|| {
        Expr::literal(
            digits,
            DataType::Decimal(precision as u8, fraction.len() as u8),
        )
    })
}

/// `DATE '...'`, `TIME '...'` or `TIMESTAMP '...'`.
pub(super) fn typed(literal: &ast::TypedString) -> Option<Expr> {
    let ast::Value::SingleQuotedString(text) = &literal.value.value else {
        return None;
    };
    let digits = text.split_once('.').map_or(0, |(_, fraction)| {
        fraction.bytes().take_while(u8::is_ascii_digit).count()
    });
    let precision = u8::try_from(digits)
        .ok()
        .filter(|digits| *digits <= MAX_TIMESTAMP_PRECISION)?;
    let (value, data_type) = match literal.data_type {
        ast::DataType::Date => (time::parse_date(text)?, DataType::Date),
        ast::DataType::Time(None, ast::TimezoneInfo::None) => {
            (time::parse_time(text)?, DataType::Time(precision))
        }
        ast::DataType::Timestamp(None, ast::TimezoneInfo::None) => {
            (time::parse_timestamp(text)?, DataType::Timestamp(precision))
        }
        _ => return None,
    };
    Some(Expr::literal(Value::Int(value), data_type))
}

/// The length of a unit, and the type of its intervals.
pub(crate) fn interval_unit(name: &str) -> Option<(i64, DataType)> {
    Some(match name.trim_end_matches('S') {
        "YEAR" => (12, DataType::IntervalMonths),
        "QUARTER" => (3, DataType::IntervalMonths),
        "MONTH" => (1, DataType::IntervalMonths),
        "WEEK" => (7 * DAY, DataType::Interval),
        "DAY" => (DAY, DataType::Interval),
        "HOUR" => (HOUR, DataType::Interval),
        "MINUTE" => (MINUTE, DataType::Interval),
        "SECOND" => (SECOND, DataType::Interval),
        _ => return None,
    })
}

/// `INTERVAL '1.5' SECOND` or `INTERVAL '1 12:30' DAY TO MINUTE`, in whole milliseconds or months.
pub(super) fn interval(interval: &ast::Interval) -> Option<Expr> {
    let ast::Expr::Value(value) = &*interval.value else {
        return None;
    };
    let (ast::Value::SingleQuotedString(text) | ast::Value::Number(text, _)) = &value.value else {
        return None;
    };
    let (first, data_type) = interval_unit(&interval.leading_field.as_ref()?.to_string())?;
    let mut units = vec![first];
    if let Some(last) = &interval.last_field {
        let (last, _) = interval_unit(&last.to_string())
            .filter(|unit| unit.1 == data_type && unit.0 < first)?;
        units.extend(
            [HOUR, MINUTE, SECOND, 1]
                .into_iter()
                .filter(|unit| (last..first).contains(unit)),
        );
    }
    let (sign, text) = text
        .strip_prefix('-')
        .map_or((1, text.as_str()), |rest| (-1, rest));
    let (text, mut total) = match text.split_once('.') {
        Some((whole, fraction)) if units.last() == Some(&SECOND) && fraction.len() <= 3 => (
            whole,
            i64::from(format!("{fraction:0<6}").parse::<u32>().ok()?),
        ),
        _ => (text, 0),
    };
    let mut parts = text.split([' ', ':', '-']);
    for unit in units {
        total = total.checked_add(parts.next()?.parse::<i64>().ok()?.checked_mul(unit)?)?;
    }
    (parts.next().is_none() && total <= MAX_DURATION_MS * 1000)
        .then(|| Expr::literal(Value::Int(sign * total), data_type))
}
