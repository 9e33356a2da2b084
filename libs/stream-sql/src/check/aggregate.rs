//! Result types of aggregate functions.

use super::arithmetic::MIN_SCALE;
use super::{CallError, Checked, constant};
use crate::expr::Expr;
use crate::function::AggregateFunction;
use crate::types::{DataType, MAX_DECIMAL_PRECISION};

/// An aggregate call over expressions of the input row.
#[derive(Clone, PartialEq)]
pub(crate) struct Aggregation {
    pub function: AggregateFunction,
    pub argument: Option<Expr>,
    pub distinct: bool,
    pub filter: Option<Expr>,
    pub data_type: DataType,
}

pub(super) fn function(name: &str) -> Option<AggregateFunction> {
    Some(match name {
        "COUNT" => AggregateFunction::Count,
        "SUM" => AggregateFunction::Sum,
        "AVG" => AggregateFunction::Avg,
        "MIN" => AggregateFunction::Min,
        "MAX" => AggregateFunction::Max,
        "FIRST_VALUE" => AggregateFunction::FirstValue,
        "LAST_VALUE" => AggregateFunction::LastValue,
        "LISTAGG" => AggregateFunction::ListAgg(",".to_owned()),
        _ => return None,
    })
}

pub(super) fn resolve(
    mut function: AggregateFunction,
    args: &[Expr],
    distinct: bool,
    filter: Option<Expr>,
) -> Checked<Aggregation> {
    use AggregateFunction::*;
    match (&mut function, args) {
        (ListAgg(separator), [_, text]) => *separator = constant(text, "separator")?.to_owned(),
        (_, [_]) => {}
        _ => return Err(CallError::Arguments),
    }
    let data_type = match (&function, &args[0].data_type) {
        (Count, _) => DataType::BigInt,
        (Sum, DataType::Decimal(_, scale)) => DataType::Decimal(MAX_DECIMAL_PRECISION, *scale),
        (Avg, DataType::Decimal(_, scale)) => {
            DataType::Decimal(MAX_DECIMAL_PRECISION, MIN_SCALE.max(*scale))
        }
        (Sum | Avg, input) if input.is_numeric() => input.clone(),
        (Min | Max, input) if !input.is_nested() => input.clone(),
        (FirstValue | LastValue, input) | (ListAgg(_), input @ DataType::String) => input.clone(),
        _ => return Err(CallError::Arguments),
    };
    let counts_rows = function == Count
        && !distinct
        && args[0].as_literal().is_some_and(|value| !value.is_null());
    Ok(Aggregation {
        function,
        argument: (!counts_rows).then(|| args[0].clone()),
        distinct,
        filter,
        data_type,
    })
}
