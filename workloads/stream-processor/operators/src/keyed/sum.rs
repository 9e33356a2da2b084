//! The running sum behind `SUM` and `AVG`.
//!
//! A sum of integers or decimals is exact at any size, so a retraction can bring it back into
//! range, and an average fits although its sum does not. A sum that exceeds the representation of
//! its terms is a [`Value::Bytes`] in big-endian two's complement.
//!
//! A sum of doubles counts its infinite and NaN terms apart, so that they can be retracted.

use bigdecimal::ToPrimitive;
use bigdecimal::num_bigint::BigInt;
use quorate_stream_sql::{DataType, Value};

use crate::scalar::{decimal, narrow};

/// `result` is the type of the aggregate.
pub(super) fn add(a: &Value, b: &Value, result: &DataType) -> Value {
    let sum = match (a, b) {
        (Value::Int(a), Value::Int(b)) => a.checked_add(*b).map(Value::Int),
        (Value::Double(_) | Value::List(_), _) => {
            let both = FloatSum::of(a).zip(FloatSum::of(b));
            both.map(|(a, b)| a.plus(b).into())
        }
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
        Value::Double(term) => FloatSum::of_term(term).negated().into(),
        Value::Decimal(value) => Value::Decimal(-value),
        // The argument of a `COUNT`, which is not used.
        _ => Value::Null,
    }
}

/// Divides a sum whose terms have this scale. `None` if the quotient exceeds the type `result`.
pub(super) fn divide(sum: &Value, scale: i32, divisor: i64, result: &DataType) -> Option<Value> {
    match (sum, result) {
        (Value::Int(sum), _) => narrow(Value::Int(sum.checked_div(divisor)?), result),
        (Value::Double(_) | Value::List(_), _) => narrow(
            Value::Double(FloatSum::of(sum)?.total() / divisor as f64),
            result,
        ),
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

/// A sum of doubles. A NaN counts as an infinity of each sign.
#[derive(Clone, Copy)]
struct FloatSum {
    finite: f64,
    positive_infinities: i64,
    negative_infinities: i64,
}

impl FloatSum {
    fn of_term(term: f64) -> Self {
        Self {
            finite: if term.is_finite() { term } else { 0.0 },
            positive_infinities: (term == f64::INFINITY || term.is_nan()).into(),
            negative_infinities: (term == f64::NEG_INFINITY || term.is_nan()).into(),
        }
    }

    fn of(sum: &Value) -> Option<Self> {
        match sum {
            Value::Double(term) => Some(Self::of_term(*term)),
            Value::List(parts) => match parts[..] {
                [
                    Value::Double(finite),
                    Value::Int(positive),
                    Value::Int(negative),
                ] => Some(Self {
                    finite,
                    positive_infinities: positive,
                    negative_infinities: negative,
                }),
                _ => None,
            },
            _ => None,
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            finite: self.finite + other.finite,
            positive_infinities: self.positive_infinities + other.positive_infinities,
            negative_infinities: self.negative_infinities + other.negative_infinities,
        }
    }

    fn negated(self) -> Self {
        Self {
            finite: -self.finite,
            positive_infinities: -self.positive_infinities,
            negative_infinities: -self.negative_infinities,
        }
    }

    fn total(self) -> f64 {
        match (self.positive_infinities > 0, self.negative_infinities > 0) {
            (false, false) => self.finite,
            (true, false) => f64::INFINITY,
            (false, true) => f64::NEG_INFINITY,
            (true, true) => f64::NAN,
        }
    }
}

impl From<FloatSum> for Value {
    fn from(sum: FloatSum) -> Self {
        match [sum.positive_infinities, sum.negative_infinities] {
            [0, 0] => Self::Double(sum.finite),
            [positive, negative] => Self::List(
                [
                    Self::Double(sum.finite),
                    Self::Int(positive),
                    Self::Int(negative),
                ]
                .into(),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_of_doubles_returns_when_an_infinite_term_is_retracted() {
        let total = |sum: &Value| match divide(sum, 0, 1, &DataType::Double) {
            Some(Value::Double(total)) => total.to_string(),
            other => panic!("{other:?}"),
        };
        for term in [f64::INFINITY, f64::NEG_INFINITY, f64::NAN] {
            let with = add(&Value::Double(1.5), &Value::Double(term), &DataType::Double);
            assert_eq!(total(&with), term.to_string());
            let without = add(&with, &negate(&Value::Double(term)), &DataType::Double);
            assert_eq!(total(&without), "1.5");
        }
    }
}
