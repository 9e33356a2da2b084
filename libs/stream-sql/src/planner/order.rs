//! `ORDER BY` and `LIMIT`.

use sqlparser::ast::{self, Spanned};

use super::Planner;
use crate::check::{Binder, Ranking, Scope, SortExpr};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::function::Function;
use crate::relation::{RankSpec, Rel};
use crate::syntax::{Order, TermKind};

pub(super) struct Limit {
    position: Position,
    offset: i64,
    count: i64,
}

impl Limit {
    /// Keeps these rows of each partition, and appends their numbers.
    pub fn apply(&self, rel: Rel, ranking: Ranking) -> Rel {
        let width = rel.columns.len();
        let ranked = rel.rank(RankSpec {
            position: self.position,
            ranking,
            limit: Some(self.count.saturating_add(self.offset)),
        });
        let after_offset = Expr::predicate(
            Function::Gt,
            vec![ranked.column(width), Expr::bigint(self.offset)],
        );
        ranked.filter(vec![after_offset])
    }
}

/// A sort key, for which a number stands for that item of the select list.
pub(super) fn sort_key(expr: Expr, key: &Order<'_>, items: &[(String, Expr)]) -> Result<SortExpr> {
    match expr.as_int() {
        Some(ordinal) if (1..=items.len() as i64).contains(&ordinal) => {
            SortExpr::new(items[ordinal as usize - 1].1.clone(), key)
        }
        Some(ordinal) => key
            .term
            .position
            .fail(format!("the query has no column {ordinal}")),
        None => SortExpr::new(expr, key),
    }
}

impl Planner<'_> {
    fn count(&self, expr: &ast::Expr) -> Result<i64> {
        let term = self.term(expr)?;
        match &term.kind {
            TermKind::Literal(literal)
                if literal.data_type.is_integer()
                    && let Some(count @ 0..) = literal.as_int() =>
            {
                Ok(count)
            }
            _ => term.position.fail("expected a number of rows"),
        }
    }

    pub(super) fn order_clauses<'a>(
        &self,
        query: &'a ast::Query,
    ) -> Result<(Vec<Order<'a>>, Option<Limit>)> {
        let position = query
            .order_by
            .as_ref()
            .map_or(self.position, |order| self.position.narrow(order.span()));
        let keys = match query.order_by.as_ref().map(|order| &order.kind) {
            None => Vec::new(),
            Some(ast::OrderByKind::Expressions(keys)) => self.dialect.order(keys, position)?,
            Some(ast::OrderByKind::All(_)) => return position.unsupported("ORDER BY ALL"),
        };
        let (limit, offset) = match (&query.limit_clause, &query.fetch) {
            (None, None) => return Ok((keys, None)),
            (
                Some(ast::LimitClause::LimitOffset {
                    limit: Some(limit),
                    offset,
                    limit_by,
                }),
                None,
            ) if limit_by.is_empty() => (limit, offset.as_ref()),
            (
                None,
                Some(ast::Fetch {
                    with_ties: false,
                    percent: false,
                    quantity: Some(limit),
                }),
            ) => (limit, None),
            _ => return position.fail("expected LIMIT count [OFFSET count]"),
        };
        let offset = offset.map_or(Ok(0), |offset| self.count(&offset.value))?;
        let count = self.count(limit)?;
        Ok((
            keys,
            Some(Limit {
                position,
                offset,
                count,
            }),
        ))
    }

    pub(super) fn order_and_limit(&mut self, mut rel: Rel, query: &ast::Query) -> Result<Rel> {
        let (keys, limit) = self.order_clauses(query)?;
        if keys.is_empty() && limit.is_none() {
            return Ok(rel);
        }
        let items = rel.named(rel.all_columns());
        let scope = Scope::new(None, &rel.columns);
        let mut binder = Binder::new(&scope, &rel.columns);
        let mut exprs: Vec<_> = keys.iter().map(|key| binder.bind(&key.term)).collect();
        let unselected: Vec<_> = keys
            .iter()
            .zip(&exprs)
            .filter(|(_, expr)| expr.is_err())
            .map(|(key, _)| &key.term)
            .collect();
        if !unselected.is_empty()
            && let Some(select) = query.body.as_select().filter(|it| it.distinct.is_none())
        {
            rel = self
                .select(select, &unselected)?
                .within_limits(self.position)?;
            self.charge(rel.weight)?;
            for (expr, column) in exprs.iter_mut().filter(|it| it.is_err()).zip(items.len()..) {
                *expr = Ok(rel.column(column));
            }
        }
        let order = exprs
            .into_iter()
            .zip(&keys)
            .map(|(expr, key)| sort_key(expr?, key, &items))
            .collect::<Result<Vec<_>>>()?;
        let ordered = match (limit, rel.ascending_time(&order)) {
(Some(limit), _) => limit.apply(rel, Ranking { partition: Vec::new(), order }),
(None, Some(time)) => rel.sort(time, order),
(None, None) => return keys[0].term.position.fail("ORDER BY needs a LIMIT, unless it starts with an ascending time attribute of append-only rows"),
};
        Ok(ordered.project(items))
    }
}
