//! The checked forms of `ORDER BY` and `OVER`.

use super::aggregate::Aggregation;
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::plan::Frame;
use crate::syntax::Order;

#[derive(Clone, PartialEq)]
pub(crate) struct SortExpr {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

/// `PARTITION BY` and `ORDER BY`.
#[derive(Clone, PartialEq)]
pub(crate) struct Ranking {
    pub partition: Vec<Expr>,
    pub order: Vec<SortExpr>,
}

/// An aggregate with an `OVER` clause.
pub(crate) struct OverCall {
    pub position: Position,
    pub ranking: Ranking,
    pub frame: Frame,
    pub aggregation: Aggregation,
}

impl Ranking {
    pub fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.partition
            .iter_mut()
            .chain(self.order.iter_mut().map(|key| &mut key.expr))
    }

    pub fn size(&self) -> usize {
        self.partition
            .iter()
            .chain(self.order.iter().map(|key| &key.expr))
            .map(Expr::size)
            .sum()
    }
}

impl SortExpr {
    pub fn new(expr: Expr, key: &Order<'_>) -> Result<Self> {
        if expr.data_type.is_nested() {
            return key
                .term
                .position
                .unsupported(&format!("ordering by {}", expr.data_type));
        }
        Ok(Self {
            expr,
            descending: key.descending,
            nulls_first: key.nulls_first,
        })
    }
}
