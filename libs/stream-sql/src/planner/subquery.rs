//! `WHERE`, whose `IN` and `EXISTS` subqueries become semi and anti joins.

use sqlparser::ast;

use super::Planner;
use super::from::TtlHints;
use super::query::plain_select;
use crate::check::{Binder, Scope, resolve};
use crate::error::Result;
use crate::expr::Expr;
use crate::plan::JoinKind;
use crate::relation::{JoinSpec, Rel, Relation};
use crate::syntax::{Term, TermKind};

/// The right input of a semi join. The expressions are over the columns of both inputs.
struct Subquery {
    rel: Rel,
    values: Vec<Expr>,
    conditions: Vec<Expr>,
}

/// Strips `NOT`s, and tells whether their number is odd.
fn without_not<'t, 'a>(term: &'t Term<'a>) -> (&'t Term<'a>, bool) {
    let Some(("NOT", [inner])) = term.as_call() else {
        return (term, false);
    };
    let (term, negated) = without_not(inner);
    (term, !negated)
}

fn is_subquery(term: &&Term<'_>) -> bool {
    matches!(without_not(term).0.kind, TermKind::Subquery(..))
}

fn bind_conditions(binder: &mut Binder<'_>, terms: &[&Term<'_>]) -> Result<Vec<Expr>> {
    let mut conditions = Vec::new();
    for term in terms.iter().filter(|term| !is_subquery(term)) {
        conditions.extend(binder.condition(term)?.into_conjuncts());
    }
    Ok(conditions)
}

impl Planner<'_> {
    pub(super) fn where_clause(
        &mut self,
        rel: Rel,
        scope: &Scope,
        conjuncts: &[&Term<'_>],
    ) -> Result<Rel> {
        let conditions = bind_conditions(&mut Binder::new(scope, &rel.columns), conjuncts)?;
        self.semi_joins(rel.filter(conditions), scope, conjuncts)
    }

    fn semi_joins(&mut self, mut rel: Rel, scope: &Scope, conjuncts: &[&Term<'_>]) -> Result<Rel> {
        for (term, negated) in conjuncts.iter().map(|term| without_not(term)) {
            let TermKind::Subquery(operand, query) = &term.kind else {
                continue;
            };
            let position = term.position;
            let Subquery {
                rel: right,
                values,
                mut conditions,
            } = self.subquery(&rel, scope, query)?;
            if let Some(operand) = operand {
                let operands = match operand.as_call() {
                    Some(("ROW", fields)) => fields,
                    _ => std::slice::from_ref(&**operand),
                };
                if operands.len() != values.len() {
                    return position.fail(format!(
                        "IN compares {} columns, but the subquery has {}",
                        operands.len(),
                        values.len()
                    ));
                }
                for pair in Binder::new(scope, &rel.columns)
                    .bind_all(operands)?
                    .into_iter()
                    .zip(values)
                {
                    let equal = resolve("=", &<[Expr; 2]>::from(pair));
                    // A null on either side makes NOT IN unknown, which removes the row too.
                    let matches = if negated {
                        equal.and_then(|equal| resolve("IS NOT FALSE", &[equal]))
                    } else {
                        equal
                    };
                    conditions.push(matches.or_else(|error| position.fail(error))?);
                }
            }
            let kind = if negated {
                JoinKind::Anti
            } else {
                JoinKind::Semi
            };
            rel = Relation::join(
                [rel, right],
                JoinSpec {
                    position,
                    kind,
                    conditions,
                    temporal: None,
                    state_ttl_ms: [None; 2],
                },
            )
            .within_limits(position)?;
        }
        Ok(rel)
    }

    fn subquery(&mut self, left: &Rel, outer: &Scope, query: &ast::Query) -> Result<Subquery> {
        if let Some(select) = plain_select(query)
            && let Some(subquery) = self.correlated(left, outer, select)?
        {
            return Ok(subquery);
        }
        let rel = self.query(query)?;
        let values = rel
            .all_columns()
            .iter()
            .map(|column| column.renumber(&|index| index + left.columns.len()))
            .collect();
        Ok(Subquery {
            rel,
            values,
            conditions: Vec::new(),
        })
    }

    /// Plans a subquery that only filters and projects. It may refer to the outer row.
    fn correlated(
        &mut self,
        left: &Rel,
        outer: &Scope,
        select: &ast::Select,
    ) -> Result<Option<Subquery>> {
        if !self.check_clauses(select)?.is_empty()
            || select.having.is_some()
            || select.qualify.is_some()
            || !select.named_window.is_empty()
            || !select.optimizer_hints.is_empty()
        {
            return Ok(None);
        }
        let (rel, inner) = self.tables(&select.from, &mut TtlHints::default())?;
        let scope = Scope {
            outer: Some(Box::new(outer.clone())),
            ..inner.clone().shifted(left.columns.len())
        };
        let columns = [&left.columns[..], &rel.columns].concat();
        let mut binder = Binder::new(&scope, &columns);
        (binder.allow_aggregates, binder.allow_ranking) = (true, true);
        let values = self
            .select_list(&mut binder, &scope, select)?
            .items
            .into_iter()
            .map(|(_, expr)| expr)
            .collect();
        if !binder.aggregates.is_empty()
            || binder.ranking.is_some()
            || !binder.over_calls.is_empty()
        {
            return Ok(None);
        }
        let condition = select
            .selection
            .as_ref()
            .map(|condition| self.term(condition))
            .transpose()?;
        let conjuncts: Vec<_> = condition.iter().flat_map(Term::conjuncts).collect();
        let conditions = bind_conditions(&mut Binder::new(&scope, &columns), &conjuncts)?;
        Ok(Some(Subquery {
            rel: self.semi_joins(rel, &inner, &conjuncts)?,
            values,
            conditions,
        }))
    }
}
