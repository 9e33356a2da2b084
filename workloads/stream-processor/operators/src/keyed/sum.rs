//! The running sum behind `SUM` and `AVG`.
//!
//! A sum of integers or decimals is exact at any size, so a retraction can bring it back into
//! range, and an average fits although its sum does not. A sum that exceeds the representation of
//! its terms is a [`Value::Bytes`] in big-endian two's complement.

use bigdecimal::ToPrimitive;
use bigdecimal::num_bigint::BigInt;
use quorate_stream_sql::{DataType, Value};

use crate::scalar::{decimal, narrow};

/// `result` is the type of the aggregate.
pub(super) fn add(a: &Value, b: &Value, result: &DataType) -> Value {
    let sum = match (a, b) {
        (Value::Int(a), Value::Int(b)) => a.checked_add(*b).map(Value::Int),
        (Value::Double(a), Value::Double(b)) => Some(Value::Double(a + b)),
        (Value::Decimal(a), Value::Decimal(b)) => a.checked_add(*b).map(Value::Decimal),
        _ => None,
    };
    sum.or_else(|| Some(from_big(&(to_big(a)? + to_big(b)?), result)))
        .unwrap_or(Value::Null)
}

pub(super) fn negate(value: &Value) -> Value {
    match *value {
        Value::Int(i64::MIN) => from_big(&-BigInt::from(i64::MIN), &DataType::BigInt),
        Value::Int(value) => Value::Int(-value),
        Value::Double(value) => Value::Double(-value),
        Value::Decimal(value) => Value::Decimal(-value),
        // The argument of a `COUNT`, which is not used.
        _ => Value::Null,
    }
}

/// Divides a sum whose terms have this scale. `None` if the quotient exceeds the type `result`.
pub(super) fn divide(sum: &Value, scale: i32, divisor: i64, result: &DataType) -> Option<Value> {
    match (sum, result) {
        (Value::Int(sum), _) => narrow(Value::Int(sum.checked_div(divisor)?), result),
        (Value::Double(sum), _) => narrow(Value::Double(sum / divisor as f64), result),
        (Value::Decimal(sum), _) => decimal::divide((*sum, scale), (divisor.into(), 0), result),
        (_, DataType::Decimal(..)) => {
            decimal::divide_big((to_big(sum)?, scale), (divisor.into(), 0), result)
        }
        _ => narrow(Value::Int((to_big(sum)? / divisor).to_i64()?), result),
    }
}

/// `None` for a null, which release 0.6.0 stored for a decimal sum that had overflowed.
fn to_big(sum: &Value) -> Option<BigInt> {
    match sum {
        Value::Int(sum) => Some((*sum).into()),
        Value::Decimal(sum) => Some((*sum).into()),
        Value::Bytes(bytes) => Some(BigInt::from_signed_bytes_be(bytes)),
        _ => None,
    }
}

fn from_big(sum: &BigInt, result: &DataType) -> Value {
    let small = match result {
        DataType::Decimal(..) => sum.to_i128().map(Value::Decimal),
        _ => sum.to_i64().map(Value::Int),
    };
    small.unwrap_or_else(|| Value::Bytes(sum.to_signed_bytes_be().into()))
}
