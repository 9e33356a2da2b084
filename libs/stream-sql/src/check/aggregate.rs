//! Result types of aggregate functions.

use super::arithmetic::MIN_SCALE;
use super::coercion::cast;
use super::{CallError, Checked, constant};
use crate::expr::Expr;
use crate::function::AggregateFunction;
use crate::limits::MAX_OFFSET;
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

impl Aggregation {
    pub fn new(function: AggregateFunction, argument: Option<Expr>, data_type: DataType) -> Self {
        Self {
            function,
            argument,
            distinct: false,
            filter: None,
            data_type,
        }
    }

    pub fn count_rows() -> Self {
        Self::new(AggregateFunction::Count, None, DataType::BigInt)
    }

    pub fn size(&self) -> usize {
        self.argument
            .iter()
            .chain(&self.filter)
            .map(Expr::size)
            .sum()
    }
}

/// The functions that exist only in `MATCH_RECOGNIZE`.
pub(super) fn navigation(name: &str) -> Option<AggregateFunction> {
    match name {
        "FIRST" => Some(AggregateFunction::Nth(0)),
        "LAST" => Some(AggregateFunction::Lag(0)),
        _ => None,
    }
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
        "VAR_POP" => AggregateFunction::VarPop,
        "VAR_SAMP" | "VARIANCE" => AggregateFunction::VarSamp,
        "STDDEV_POP" => AggregateFunction::StddevPop,
        "STDDEV_SAMP" | "STDDEV" => AggregateFunction::StddevSamp,
        "ARRAY_AGG" => AggregateFunction::ArrayAgg,
        "COLLECT" => AggregateFunction::Collect,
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
        (Lag(offset) | Nth(offset), [_, rows]) => match rows.as_int() {
            Some(count @ 0..=MAX_OFFSET) if rows.data_type.is_integer() => *offset = count as usize,
            _ => {
                return Err(CallError::Other(format!(
                    "the offset must be a literal from 0 to {MAX_OFFSET}"
                )));
            }
        },
        (_, [_]) => {}
        _ => return Err(CallError::Arguments),
    }
    let data_type = match (&function, &args[0].data_type) {
        (Count, _) => DataType::BigInt,
        (Sum, DataType::Decimal(_, scale)) => DataType::Decimal(MAX_DECIMAL_PRECISION, *scale),
        (Avg | VarPop | VarSamp | StddevPop | StddevSamp, DataType::Decimal(_, scale)) => {
            DataType::Decimal(MAX_DECIMAL_PRECISION, MIN_SCALE.max(*scale))
        }
        (ArrayAgg, input) => DataType::Array(input.clone().into()),
        (Collect, input) => DataType::Map(input.clone().into(), DataType::Int.into()),
        (Sum | Avg | VarPop | VarSamp | StddevPop | StddevSamp, input) if input.is_numeric() => {
            input.clone()
        }
        (Min | Max, input) if !input.is_nested() => input.clone(),
        (FirstValue | LastValue | Lag(_) | Nth(_), input)
        | (ListAgg(_), input @ DataType::String) => input.clone(),
        _ => return Err(CallError::Arguments),
    };
    let counts_rows = function == Count
        && !distinct
        && args[0].as_literal().is_some_and(|value| !value.is_null());
    let argument = match function {
        VarPop | VarSamp | StddevPop | StddevSamp => cast(&args[0], &DataType::Double),
        _ => args[0].clone(),
    };
    Ok(Aggregation {
        function,
        argument: (!counts_rows).then_some(argument),
        distinct,
        filter,
        data_type,
    })
}
