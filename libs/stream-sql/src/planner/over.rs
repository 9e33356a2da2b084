//! The `WINDOW` clause, and the `OVER` aggregates of a `SELECT`.

use sqlparser::ast;

use super::Planner;
use crate::check::OverCall;
use crate::error::{Position, Result};
use crate::expr::intern;
use crate::relation::Rel;
use crate::syntax::OverClause;
use crate::tables::check_distinct;

impl Planner<'_> {
    pub(super) fn named_windows<'a>(
        &self,
        select: &'a ast::Select,
    ) -> Result<Vec<(&'a str, OverClause<'a>)>> {
        check_distinct(select.named_window.iter().map(|it| &it.0))?;
        select
            .named_window
            .iter()
            .map(|ast::NamedWindowDefinition(name, window)| match window {
                ast::NamedWindowExpr::WindowSpec(window) => Ok((
                    name.value.as_str(),
                    self.dialect.over(window, Position::of(name))?,
                )),
                ast::NamedWindowExpr::NamedWindow(_) => {
                    Position::of(name).unsupported("a window that extends another")
                }
            })
            .collect()
    }
}

/// Adds an operator for each distinct window. Returns the column of each call.
pub(super) fn append_calls(rel: &mut Rel, calls: &[OverCall]) -> Result<Vec<usize>> {
    let mut pending: Vec<_> = calls.iter().enumerate().collect();
    // Any other window updates its rows, after which none could follow the time.
    pending.sort_by_key(|(_, call)| rel.ascending_time(&call.ranking.order).is_none());
    let mut columns = vec![0; calls.len()];
    while let Some(&(_, first)) = pending.first() {
        let mut aggregations = Vec::new();
        for (index, call) in pending.extract_if(.., |(_, it)| {
            it.ranking == first.ranking && it.frame == first.frame
        }) {
            columns[index] =
                rel.columns.len() + intern(&mut aggregations, call.aggregation.clone());
        }
        *rel = rel.clone().over(
            first.ranking.clone(),
            first.frame,
            aggregations,
            first.position,
        )?;
    }
    Ok(columns)
}
