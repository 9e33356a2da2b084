//! The checked forms of `ORDER BY` and `OVER`.

use crate::expr::Expr;

#[derive(Clone, PartialEq)]
pub(crate) struct SortExpr {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

/// The `OVER` clause of `ROW_NUMBER()`.
#[derive(Clone, PartialEq)]
pub(crate) struct Ranking {
    pub partition: Vec<Expr>,
    pub order: Vec<SortExpr>,
}
