//! Evaluates scalar expressions with Flink's semantics, except that an overflow is an error.

mod calendar;
mod cast;
mod collections;
pub(crate) mod decimal;
mod json;
mod numbers;
mod patterns;
mod random;
mod size;
mod strings;
mod typed;
mod url;
mod zones;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use quorate_stream_sql::time::{DEFAULT_PATTERN, TIMESTAMPS};
use quorate_stream_sql::{DataType, Expr, ExprKind, Function as F, Value};

pub use self::cast::cast;
pub(crate) use self::numbers::narrow;
pub(crate) use self::typed::condition;

/// Why an expression has no value for a row.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct EvalError(pub String);

type Result<T = Value> = std::result::Result<T, EvalError>;

/// The times that an expression can read, in milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct Clock {
    pub now: i64,
    pub watermark: i64,
}

/// Evaluates an expression at the processing time `now`, in milliseconds.
pub fn eval(expr: &Expr, row: &[Value], now: i64) -> Result {
    evaluate(
        expr,
        row,
        Clock {
            now,
            watermark: i64::MIN,
        },
    )
}

/// Like [`eval`], for a timestamp in milliseconds.
#[inline]
pub fn eval_millis(expr: &Expr, row: &[Value], now: i64) -> Result<Option<i64>> {
    match typed::integer(expr, row) {
        Some(micros) => Ok(Some(micros.div_euclid(1000))),
        None => Ok(eval(expr, row, now)?.as_millis()),
    }
}

/// Evaluates one expression per column of a new row.
pub(crate) fn project(exprs: &[Expr], row: &[Value], clock: Clock) -> Result<Vec<Value>> {
    let mut projected = Vec::with_capacity(exprs.len());
    for expr in exprs {
        match typed::operand(expr, row) {
            Some(Value::Int(number)) => projected.push(Value::Int(*number)),
            Some(value) => projected.push(value.clone()),
            None => projected.push(evaluate(expr, row, clock)?),
        }
    }
    Ok(projected)
}

#[inline]
pub(crate) fn evaluate(expr: &Expr, row: &[Value], clock: Clock) -> Result {
    if matches!(expr.data_type, DataType::Decimal(..))
        && let Some((digits, _)) = typed::exact(expr, row)
    {
        return Ok(Value::Decimal(digits));
    }
    borrow(expr, row, clock).map(Cow::into_owned)
}

#[inline]
pub(crate) fn is_true(expr: &Expr, row: &[Value], clock: Clock) -> Result<bool> {
    if let Some(holds) = condition(expr, row) {
        return Ok(holds);
    }
    Ok(matches!(*borrow(expr, row, clock)?, Value::Bool(true)))
}

#[inline]
fn borrow<'a>(expr: &'a Expr, row: &'a [Value], clock: Clock) -> Result<Cow<'a, Value>> {
    Ok(match &expr.kind {
        ExprKind::Column(index) => Cow::Borrowed(&row[*index]),
        ExprKind::Literal(value) => Cow::Borrowed(value),
        ExprKind::Call(function, args) => {
            Cow::Owned(call(*function, args, &expr.data_type, row, clock)?)
        }
    })
}

/// Evaluates the arguments, and the functions that are lazy or accept nulls.
fn call(function: F, args: &[Expr], result: &DataType, row: &[Value], clock: Clock) -> Result {
    let arg = |index: usize| borrow(&args[index], row, clock);
    let all = || {
        args.iter()
            .map(|arg| evaluate(arg, row, clock))
            .collect::<Result<Vec<_>>>()
    };
    Ok(match function {
        F::And | F::Or => {
            let decisive = function == F::Or;
            let mut outcome = Value::Bool(!decisive);
            for index in 0..args.len() {
                match *arg(index)? {
                    Value::Bool(value) if value == decisive => return Ok(Value::Bool(value)),
                    Value::Null => outcome = Value::Null,
                    _ => {}
                }
            }
            outcome
        }
        F::In => {
            let (needle, mut outcome) = (arg(0)?, Value::Bool(false));
            for index in 1..args.len() {
                let candidate = arg(index)?;
                if needle.is_null() || candidate.is_null() {
                    outcome = Value::Null;
                } else if equal(&needle, &candidate) {
                    return Ok(Value::Bool(true));
                }
            }
            outcome
        }
        F::Case => {
            for [when, then] in args.as_chunks().0 {
                if is_true(when, row, clock)? {
                    return evaluate(then, row, clock);
                }
            }
            arg(args.len() - 1)?.into_owned()
        }
        F::Coalesce => {
            let mut values = args.iter().map(|arg| evaluate(arg, row, clock));
            return values
                .find(|value| !matches!(value, Ok(Value::Null)))
                .unwrap_or(Ok(Value::Null));
        }
        F::IsNull => Value::Bool(arg(0)?.is_null()),
        F::IsDistinctFrom => Value::Bool(!equal(&*arg(0)?, &*arg(1)?)),
        F::Now => Value::from_millis(clock.now),
        F::CurrentWatermark if clock.watermark == i64::MIN => Value::Null,
        F::CurrentWatermark => Value::from_millis(clock.watermark),
        F::Uuid => random::uuid(),
        F::Rand => random::fraction(),
        F::JsonArray => json::array(&all()?)?,
        F::List => Value::List(all()?.into()),
        F::Map => map(&all()?),
        F::JsonObject => json::object(&all()?)?,
        F::ConcatWs => strings::concat_with_separator(&all()?)?,
        F::ArrayContains => match &*arg(0)? {
            Value::List(elements) => Value::Bool(elements.contains(&*arg(1)?)),
            _ => Value::Null,
        },
        _ => {
            return match args.len() {
                1 => strict(function, &[&*arg(0)?], args, result),
                2 => strict(function, &[&*arg(0)?, &*arg(1)?], args, result),
                _ => strict(function, &Vec::from_iter(&all()?), args, result),
            };
        }
    })
}

/// Evaluates a function that is null if an argument is.
fn strict(function: F, values: &[&Value], args: &[Expr], result: &DataType) -> Result {
    if values.iter().any(|value| value.is_null()) {
        return Ok(Value::Null);
    }
    let (first, first_type) = (values[0], &args[0].data_type);
    let test =
        |holds: fn(Ordering) -> bool| Value::Bool(compare(first, values[1]).is_some_and(holds));
    let zone = || zones::find(text(values.get(1)?));
    let convert = || cast::cast_in(first, first_type, result, zone().as_ref());
    let is_map = matches!(first_type, DataType::Map(..));
    Ok(match function {
        F::Not => Value::Bool(*first == Value::Bool(false)),
        F::Eq => test(Ordering::is_eq),
        F::NotEq => Value::Bool(!equal(first, values[1])),
        F::Lt => test(Ordering::is_lt),
        F::LtEq => test(Ordering::is_le),
        F::Gt => test(Ordering::is_gt),
        F::GtEq => test(Ordering::is_ge),
        F::Greatest => values.iter().copied().fold(first, Ord::max).clone(),
        F::Least => values.iter().copied().fold(first, Ord::min).clone(),
        F::Cast => convert()?,
        F::TryCast => convert().unwrap_or(Value::Null),
        F::ConvertTz => zones::convert(text(first), text(values[1]), text(values[2]))
            .map_or(Value::Null, string),
        F::LastInstant => Value::from_millis(
            zone()
                .expect("the planner checked the zone")
                .last_instant_ms(int(first).div_euclid(1000)),
        ),
        F::JsonString => json::serialize(first, first_type)?,
        F::Chr | F::Bin | F::Hex if first_type.is_integer() => {
            strings::from_integer(function, int(first))
        }
        F::Sequence => collections::sequence(int(first))?,
        F::MapKeys
        | F::MapValues
        | F::ArrayDistinct
        | F::ArrayPosition
        | F::ArrayMax
        | F::ArrayMin
        | F::ArrayConcat => collections::call(function, values)?,
        F::Field(index) => list(first)[index].clone(),
        F::Cardinality => Value::Int(list(first).len() as i64 / if is_map { 2 } else { 1 }),
        F::Enumerate => {
            let entries = list(first).chunks(if is_map { 2 } else { 1 }).zip(1..);
            Value::List(
                entries
                    .map(|(entry, position)| {
                        Value::List([entry, &[Value::Int(position)]].concat().into())
                    })
                    .collect(),
            )
        }
        F::Element if is_map => {
            let entry = list(first)
                .as_chunks::<2>()
                .0
                .iter()
                .find(|entry| entry[0] == *values[1]);
            entry.map_or(Value::Null, |entry| entry[1].clone())
        }
        F::Element => {
            let index = usize::try_from(int(values[1]).saturating_sub(1)).ok();
            index
                .and_then(|index| list(first).get(index))
                .cloned()
                .unwrap_or(Value::Null)
        }
        F::Add | F::Subtract | F::Multiply | F::Divide | F::Modulo => {
            numbers::arithmetic(function, values, args, result)?
        }
        F::Negate | F::Abs | F::Sign => numbers::signed(function, first, result)?,
        F::Floor | F::Ceil | F::Round | F::Truncate => {
            numbers::round(function, values, first_type, result)?
        }
        F::AddMonths | F::MonthsBetween | F::Extract(_) | F::FloorTime(_) | F::CeilTime(_) => {
            calendar::call(function, values)
        }
        F::FromEpoch => int(first)
            .checked_mul(int(values[1]))
            .filter(|micros| TIMESTAMPS.contains(micros))
            .map_or(Value::Null, Value::Int),
        F::LeadingTimestamp if values.len() == 1 => match cast(first, first_type, result) {
            Ok(time) => time,
            Err(_) => patterns::call(function, &[first, &DEFAULT_PATTERN.into()])?,
        },
        F::Like
        | F::Regexp
        | F::RegexpExtract
        | F::RegexpReplace
        | F::DateFormat
        | F::ToTimestamp
        | F::LeadingTimestamp => patterns::call(function, values)?,
        F::StrToMap => patterns::split_to_map(text(first), text(values[1]), text(values[2]))?,
        F::ArrayJoin => strings::join(
            list(first),
            text(values[1]),
            values.get(2).copied().map(text),
        )?,
        F::JsonValue | F::JsonExists | F::JsonQuery => {
            json::call(function, text(first), &values[1..])?
        }
        _ if first_type.is_floating() => numbers::transcendental(function, values),
        _ => strings::call(function, values)?,
    })
}

/// Unlike keys, comparisons follow IEEE 754: the zeros are equal, and NaN equals nothing.
fn compare(a: &Value, b: &Value) -> Option<Ordering> {
    match (a, b) {
        (Value::Double(a), Value::Double(b)) => a.partial_cmp(b),
        _ => Some(a.cmp(b)),
    }
}

fn equal(a: &Value, b: &Value) -> bool {
    compare(a, b) == Some(Ordering::Equal)
}

/// A map of alternating keys and values. Keys are sorted, so that equal maps are equal values.
fn map(entries: &[Value]) -> Value {
    let sorted: BTreeMap<_, _> = entries
        .as_chunks::<2>()
        .0
        .iter()
        .map(|entry| (&entry[0], &entry[1]))
        .collect();
    Value::List(
        sorted
            .into_iter()
            .flat_map(<[_; 2]>::from)
            .cloned()
            .collect(),
    )
}

fn int(value: &Value) -> i64 {
    value.as_int().expect("the planner checked the type")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("the planner checked the type")
}

fn list(value: &Value) -> &[Value] {
    let Value::List(values) = value else {
        unreachable!("the planner checked the type");
    };
    values
}

fn string(text: String) -> Value {
    Value::String(text.into())
}
