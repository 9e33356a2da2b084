//! Result types of arithmetic.

use super::coercion::{cast, common_type, digits};
use super::{CallError, Checked};
use crate::expr::Expr;
use crate::function::Function;
use crate::types::{DataType, MAX_DECIMAL_PRECISION};
use crate::value::Value;

/// Fractional digits that a quotient has at least, and that an oversized result keeps.
pub(super) const MIN_SCALE: u8 = 6;

pub(super) fn binary(function: Function, args: &[Expr]) -> Checked {
    let [left, right] = args else {
        return Err(CallError::Arguments);
    };
    let Some(common) = common_type(&left.data_type, &right.data_type).filter(DataType::is_numeric)
    else {
        return Err(CallError::Arguments);
    };
    let Some(((p1, s1), (p2, s2))) = digits(&left.data_type).zip(digits(&right.data_type)) else {
        return Ok(Expr::call(
            function,
            vec![cast(left, &common), cast(right, &common)],
            common,
        ));
    };
    if common.is_integer() {
        let result = if function == Function::Modulo {
            right.data_type.clone()
        } else {
            common
        };
        return Ok(Expr::call(function, args.to_vec(), result));
    }
    let (whole, scale) = match function {
        Function::Multiply => (p1 - s1 + p2 - s2 + 1, s1 + s2),
        Function::Divide => (p1 - s1 + s2, MIN_SCALE.max(s1 + p2 + 1)),
        Function::Modulo => ((p1 - s1).min(p2 - s2), s1.max(s2)),
        _ => ((p1 - s1).max(p2 - s2) + 1, s1.max(s2)),
    };
    let scale = scale.min(MAX_DECIMAL_PRECISION.saturating_sub(whole).max(MIN_SCALE));
    let args = vec![
        cast(left, &DataType::Decimal(p1, s1)),
        cast(right, &DataType::Decimal(p2, s2)),
    ];
    Ok(Expr::call(function, args, decimal(whole, scale)))
}

fn decimal(whole: u8, scale: u8) -> DataType {
    DataType::Decimal((whole + scale).min(MAX_DECIMAL_PRECISION), scale)
}

pub(super) fn unary(function: Function, args: &[Expr]) -> Checked {
    let [arg] = args else {
        return Err(CallError::Arguments);
    };
    let result = match (function, &arg.data_type) {
        (Function::Floor | Function::Ceil, DataType::Decimal(precision, _)) => {
            DataType::Decimal(*precision, 0)
        }
        (Function::Negate, interval @ (DataType::Interval | DataType::IntervalMonths)) => {
            match arg.as_int() {
                Some(length) => return Ok(Expr::literal(Value::Int(-length), interval.clone())),
                None => interval.clone(),
            }
        }
        (_, number) if number.is_numeric() => number.clone(),
        _ => return Err(CallError::Arguments),
    };
    Ok(Expr::call(function, args.to_vec(), result))
}

pub(super) fn round(function: Function, args: &[Expr]) -> Checked {
    let (number, places) = match args {
        [number] => (number, Expr::bigint(0)),
        [number, places] if places.data_type.is_integer() => (number, places.clone()),
        _ => return Err(CallError::Arguments),
    };
    let result = match (&number.data_type, places.as_int()) {
        (&DataType::Decimal(precision, scale), Some(places)) if places < scale.into() => {
            decimal(precision - scale + 1, places.max(0) as u8)
        }
        (other, _) if other.is_numeric() => other.clone(),
        _ => return Err(CallError::Arguments),
    };
    Ok(Expr::call(function, vec![number.clone(), places], result))
}
