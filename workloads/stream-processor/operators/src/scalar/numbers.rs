//! Arithmetic and mathematical functions.

use bigdecimal::{RoundingMode, ToPrimitive};
use quorate_stream_sql::{DataType, Expr, Function as F, Value};

use super::decimal::{self, scale_of};
use super::{EvalError, Result, int};

/// Rounds a floating-point number to the width of its type. `None` if an integer exceeds its type.
pub(crate) fn narrow(value: Value, data_type: &DataType) -> Option<Value> {
    Some(match (value, data_type) {
        (Value::Int(value), DataType::TinyInt) => Value::Int(i8::try_from(value).ok()?.into()),
        (Value::Int(value), DataType::SmallInt) => Value::Int(i16::try_from(value).ok()?.into()),
        (Value::Int(value), DataType::Int) => Value::Int(i32::try_from(value).ok()?.into()),
        (Value::Double(value), DataType::Float) => double((value as f32).into()),
        (Value::Double(value), _) => double(value),
        (Value::Int(value), DataType::Time(_)) => {
            Value::Int(value.rem_euclid(super::calendar::DAY))
        }
        (value, _) => value,
    })
}

/// The sign of a computed NaN depends on the processor, and would split a group.
fn double(value: f64) -> Value {
    Value::Double(if value.is_nan() { f64::NAN } else { value })
}

/// The result of a function as a value of its type. `None` stands for an overflow.
fn checked(value: Option<Value>, result: &DataType) -> Result {
    value.and_then(|it| narrow(it, result)).ok_or_else(|| {
        EvalError(format!(
            "the result of an arithmetic operation overflows {result}; cast an operand to a wider type"
        ))
    })
}

pub(super) fn arithmetic(
    function: F,
    values: &[&Value],
    args: &[Expr],
    result: &DataType,
) -> Result {
    let value = match (values[0], values[1]) {
        (_, Value::Int(0) | Value::Decimal(0)) if matches!(function, F::Divide | F::Modulo) => {
            return Err(EvalError(
                "division by zero; guard the divisor with NULLIF".to_owned(),
            ));
        }
        (&Value::Int(a), &Value::Int(b)) => match function {
            F::Add => a.checked_add(b),
            F::Subtract => a.checked_sub(b),
            F::Multiply => a.checked_mul(b),
            F::Divide => a.checked_div(b),
            // The remainder of `i64::MIN / -1` is 0, although the quotient overflows.
            _ => Some(a.wrapping_rem(b)),
        }
        .map(Value::Int),
        (Value::Double(a), Value::Double(b)) => Some(Value::Double(match function {
            F::Add => a + b,
            F::Subtract => a - b,
            F::Multiply => a * b,
            F::Divide => a / b,
            _ => a % b,
        })),
        (&Value::Decimal(a), &Value::Decimal(b)) => {
            let (a, b) = (
                (a, scale_of(&args[0].data_type)),
                (b, scale_of(&args[1].data_type)),
            );
            match function {
                F::Add => decimal::add(a, b, result),
                F::Subtract => decimal::add(a, (-b.0, b.1), result),
                F::Multiply => decimal::multiply(a, b, result),
                F::Divide => decimal::divide(a, b, result),
                _ => decimal::remainder(a, b, result),
            }
        }
        _ => unreachable!("the planner casts operands to one representation"),
    };
    checked(value, result)
}

pub(super) fn signed(function: F, value: &Value, result: &DataType) -> Result {
    let value = match (function, value) {
        (F::Negate, Value::Int(value)) => value.checked_neg().map(Value::Int),
        (F::Negate, Value::Double(value)) => Some(Value::Double(-value)),
        (F::Negate, Value::Decimal(value)) => Some(Value::Decimal(-value)),
        (F::Abs, Value::Int(value)) => value.checked_abs().map(Value::Int),
        (F::Abs, Value::Double(value)) => Some(Value::Double(value.abs())),
        (F::Abs, Value::Decimal(value)) => Some(Value::Decimal(value.abs())),
        (_, Value::Int(value)) => Some(Value::Int(value.signum())),
        (_, Value::Double(0.0)) => Some(value.clone()),
        (_, Value::Double(value)) => Some(Value::Double(value.signum())),
        (_, Value::Decimal(value)) => decimal::convert((value.signum(), 0), result),
        _ => unreachable!("the planner checked the type"),
    };
    checked(value, result)
}

pub(super) fn round(function: F, values: &[&Value], from: &DataType, result: &DataType) -> Result {
    let digits = values.get(1).map_or(0, |digits| int(digits));
    let mode = match function {
        F::Floor => RoundingMode::Floor,
        F::Ceil => RoundingMode::Ceiling,
        F::Round => RoundingMode::HalfUp,
        _ => RoundingMode::Down,
    };
    let round = |value| decimal::round(&value, digits, mode);
    let value = match *values[0] {
        Value::Int(value) if digits < 0 => round(value.into()).to_i64().map(Value::Int),
        Value::Decimal(value) => {
            decimal::from_big(&round(decimal::big((value, scale_of(from)))), result)
        }
        Value::Double(value) if function == F::Floor => Some(Value::Double(value.floor())),
        Value::Double(value) if function == F::Ceil => Some(Value::Double(value.ceil())),
        // Flink rounds the shortest decimal form, so that 1.005 becomes 1.01.
        Value::Double(value) if value.is_finite() => {
            let rounded = round(format!("{value:e}").parse().expect("a finite number"));
            Some(Value::Double(
                rounded.to_string().parse().expect("a decimal is a number"),
            ))
        }
        _ => Some(values[0].clone()),
    };
    checked(value, result)
}

pub(super) fn transcendental(function: F, values: &[&Value]) -> Value {
    let (&Value::Double(x), &Value::Double(y)) = (values[0], values[values.len() - 1]) else {
        unreachable!("the planner checked the types");
    };
    let value = match function {
        F::Power => x.powf(y),
        F::Sqrt => x.sqrt(),
        F::Exp => x.exp(),
        F::Ln => x.ln(),
        F::Log10 => x.log10(),
        F::Sin => x.sin(),
        F::Cos => x.cos(),
        F::Tan => x.tan(),
        F::Asin => x.asin(),
        F::Acos => x.acos(),
        F::Atan => x.atan(),
        F::Atan2 => x.atan2(y),
        _ => unreachable!("{function:?} takes no DOUBLE"),
    };
    double(value)
}
