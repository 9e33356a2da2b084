//! Common types, and explicit and implicit casts.

use crate::expr::Expr;
use crate::function::Function;
use crate::types::DataType::{self, *};
use crate::types::{Field, MAX_DECIMAL_PRECISION};
use crate::value::Value;
use crate::{session, time};

/// The precision and scale of an exact numeric type.
pub(super) fn digits(data_type: &DataType) -> Option<(u8, u8)> {
    Some(match *data_type {
        TinyInt => (3, 0),
        SmallInt => (5, 0),
        Int => (10, 0),
        BigInt => (19, 0),
        Decimal(precision, scale) => (precision, scale),
        _ => return None,
    })
}

/// The narrowest type that holds the values of both.
pub(crate) fn common_type(a: &DataType, b: &DataType) -> Option<DataType> {
    Some(match (a, b) {
        _ if a == b => a.clone(),
        (Null, other) | (other, Null) => other.clone(),
        _ if a.is_integer() && b.is_integer() => {
            std::cmp::max_by_key(a, b, |integer| digits(integer)).clone()
        }
        (Float, other) | (other, Float) if other.is_integer() => Float,
        _ if a.is_numeric() && b.is_numeric() => match digits(a).zip(digits(b)) {
            Some(((p1, s1), (p2, s2))) => Decimal(
                ((p1 - s1).max(p2 - s2) + s1.max(s2)).min(MAX_DECIMAL_PRECISION),
                s1.max(s2),
            ),
            None => Double,
        },
        (Time(a), Time(b)) => Time(*a.max(b)),
        (Timestamp(a), Timestamp(b)) => Timestamp(*a.max(b)),
        (Timestamp(a) | TimestampLtz(a), Timestamp(b) | TimestampLtz(b)) => TimestampLtz(*a.max(b)),
        (Date, other) | (other, Date) if other.is_timestamp() => other.clone(),
        (Array(a), Array(b)) => Array(common_type(a, b)?.into()),
        (Map(k1, v1), Map(k2, v2)) => Map(common_type(k1, k2)?.into(), common_type(v1, v2)?.into()),
        (Row(a), Row(b)) if a.len() == b.len() => {
            let fields = a.iter().zip(b.iter()).map(|(a, b)| {
                Some(Field::new(
                    &a.name,
                    common_type(&a.data_type, &b.data_type)?,
                ))
            });
            Row(fields.collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

/// Casts all expressions to their common type.
pub(crate) fn unify(args: &[Expr]) -> Option<(Vec<Expr>, DataType)> {
    let common = args
        .iter()
        .try_fold(Null, |common, arg| common_type(&common, &arg.data_type))?;
    Some((args.iter().map(|arg| cast(arg, &common)).collect(), common))
}

/// Applies a rule to the parts of two nested types of the same shape.
fn elementwise(from: &DataType, to: &DataType, rule: fn(&DataType, &DataType) -> bool) -> bool {
    match (from, to) {
        (Array(a), Array(b)) => rule(a, b),
        (Map(k1, v1), Map(k2, v2)) => rule(k1, k2) && rule(v1, v2),
        (Row(a), Row(b)) => {
            a.len() == b.len()
                && a.iter()
                    .zip(b.iter())
                    .all(|(a, b)| rule(&a.data_type, &b.data_type))
        }
        _ => from == to,
    }
}

/// Whether an `INSERT` converts the type without a `CAST`.
pub(crate) fn is_assignable(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (Null, _) | (Time(_) | Timestamp(_), Time(_)) | (Timestamp(_), Date) => true,
        (Double, Float) => false,
        (_, Decimal(..) | Float | Double) => from.is_numeric(),
        (_, Timestamp(_) | TimestampLtz(_)) => from.is_timestamp(),
        _ => is_relabeling(from, to) || elementwise(from, to, is_assignable),
    }
}

/// Whether a `CAST` is allowed.
pub(crate) fn is_castable(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        _ if is_assignable(from, to) => true,
        (Interval | IntervalMonths, _) => false,
        (_, String) | (TimestampLtz(_), Date | Time(_)) => true,
        (String, _) => !to.is_nested(),
        (Date | Time(_), _) => to.is_timestamp(),
        (_, Boolean) => from.is_integer(),
        _ if to.is_numeric() => from.is_numeric() || *from == Boolean,
        _ => elementwise(from, to, is_castable),
    }
}

/// Whether a cast leaves every [`Value`] unchanged.
pub(crate) fn is_relabeling(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (Timestamp(_), TimestampLtz(_)) | (TimestampLtz(_), Timestamp(_))
            if session::time_zone().is_some() =>
        {
            false
        }
        (Timestamp(a) | TimestampLtz(a), Timestamp(b) | TimestampLtz(b)) | (Time(a), Time(b)) => {
            a <= b
        }
        (Decimal(p1, s1), Decimal(p2, s2)) => s1 == s2 && p1 <= p2,
        _ if from.is_integer() && to.is_integer() => digits(from) <= digits(to),
        _ => from == to,
    }
}

/// The expression without outer casts that leave its value unchanged.
pub(crate) fn without_relabeling(expr: &Expr) -> &Expr {
    match expr.as_call() {
        Some((Function::Cast, [inner])) if is_relabeling(&inner.data_type, &expr.data_type) => {
            without_relabeling(inner)
        }
        _ => expr,
    }
}

/// Converts an expression. The common conversions of literals are done here, not for each row.
pub(crate) fn cast(expr: &Expr, to: &DataType) -> Expr {
    if expr.data_type == *to {
        return expr.clone();
    }
    match expr
        .as_literal()
        .and_then(|value| cast_literal(value, &expr.data_type, to))
    {
        Some(value) => Expr::literal(value, to.clone()),
        None => conversion(Function::Cast, expr.clone(), to),
    }
}

/// A call of `Cast` or `TryCast`, with the script's time zone if it can matter.
pub(super) fn conversion(function: Function, expr: Expr, to: &DataType) -> Expr {
    let needs_zone = match (&expr.data_type, to) {
        (TimestampLtz(_), TimestampLtz(_)) => false,
        (from, to) => has_instant(from) || has_instant(to),
    };
    let mut args = vec![expr];
    args.extend(zone_argument().filter(|_| needs_zone));
    Expr::call(function, args, to.clone())
}

fn has_instant(data_type: &DataType) -> bool {
    match data_type {
        Array(element) => has_instant(element),
        Map(key, value) => has_instant(key) || has_instant(value),
        Row(fields) => fields.iter().any(|field| has_instant(&field.data_type)),
        other => matches!(other, TimestampLtz(_)),
    }
}

/// The name of the script's time zone, unless it is UTC.
pub(super) fn zone_argument() -> Option<Expr> {
    session::time_zone().map(|zone| Expr::string(zone.name()))
}

/// A time as the clocks of the script's zone show it.
pub(crate) fn local_time(time: &Expr) -> Expr {
    match time.data_type {
        TimestampLtz(digits) if session::time_zone().is_some() => cast(time, &Timestamp(digits)),
        _ => time.clone(),
    }
}

fn cast_literal(value: &Value, from: &DataType, to: &DataType) -> Option<Value> {
    match (value, to) {
        _ if value.is_null() || is_relabeling(from, to) => Some(value.clone()),
        (Value::Int(value), Double) => Some(Value::Double(*value as f64)),
        (Value::Int(value), Decimal(..)) => {
            cast_literal(&Value::Decimal((*value).into()), &Decimal(19, 0), to)
        }
        (Value::Decimal(value), Decimal(precision, scale)) => {
            let scaled =
                value.checked_mul(10_i128.pow(scale.checked_sub(digits(from)?.1)?.into()))?;
            (scaled.unsigned_abs() < 10_u128.pow((*precision).into()))
                .then_some(Value::Decimal(scaled))
        }
        (Value::String(text), Date) => time::parse_date(text).map(Value::Int),
        (Value::String(text), Time(6)) => time::parse_time(text).map(Value::Int),
        (Value::String(text), Timestamp(6)) => time::parse_timestamp(text).map(Value::Int),
        _ => None,
    }
}
