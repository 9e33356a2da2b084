//! Filters, and their pushdown into joins and rankings.

use std::rc::Rc;

use super::{Kind, Rel, Relation};
use crate::expr::Expr;
use crate::limits::MAX_DEPTH;

/// Size up to which inlining may grow an expression.
const MAX_INLINED_SIZE: usize = 500;

/// Replaces the columns of an expression by their definitions, unless it would grow too large.
pub(crate) fn inline(expr: &Expr, definitions: &[Expr]) -> Option<Expr> {
    // Each copy would draw another value.
    if expr
        .columns()
        .iter()
        .any(|column| definitions[*column].is_random())
    {
        return None;
    }
    let growth: usize = expr
        .columns()
        .iter()
        .map(|column| definitions[*column].size() - 1)
        .sum();
    let small =
        growth == 0 || expr.as_column().is_some() || expr.size() + growth <= MAX_INLINED_SIZE;
    small
        .then(|| expr.substitute(definitions))
        .filter(|inlined| inlined.depth() <= MAX_DEPTH)
}

impl Relation {
    /// Keeps the rows that satisfy all conditions.
    pub fn filter(self: Rel, conditions: Vec<Expr>) -> Rel {
        if conditions.is_empty() || !self.absorbs_filters() {
            return self.filter_here(conditions);
        }
        let input = self.inputs[0].clone();
        match &self.kind {
            Kind::Filter(earlier) => input.filter([earlier.clone(), conditions].concat()),
            Kind::Project(exprs) => {
                let (mut pushed, mut kept) = (Vec::new(), Vec::new());
                for condition in conditions {
                    match inline(&condition, exprs).filter(|inlined| !inlined.is_volatile()) {
                        Some(inlined) => pushed.extend(inlined.into_conjuncts()),
                        None => kept.push(condition),
                    }
                }
                input
                    .filter(pushed)
                    .project(self.named(exprs.clone()))
                    .filter_here(kept)
            }
            Kind::Join(spec, _) => self.filter_join(spec.clone(), conditions),
            Kind::Rank(spec, _) => input.filter_rank(spec.clone(), conditions),
            _ => unreachable!("only these kinds absorb filters"),
        }
    }

    fn absorbs_filters(&self) -> bool {
        match self.kind {
            Kind::Project(_) | Kind::Filter(_) => self.inputs[0].absorbs_filters(),
            Kind::Join(..) | Kind::Rank(..) => true,
            _ => false,
        }
    }

    pub(super) fn filter_here(self: Rel, conditions: Vec<Expr>) -> Rel {
        if conditions.is_empty() {
            return self;
        }
        // A condition on another column can pass a -U and drop its +U.
        let on_key = |key: &Vec<usize>| {
            conditions.iter().all(|condition| {
                !condition.is_volatile()
                    && condition
                        .columns()
                        .iter()
                        .all(|column| key.contains(column))
            })
        };
        let (upsert_key, columns) = (self.upsert_key.clone().filter(on_key), self.columns.clone());
        Rc::new(Self {
            upsert_key,
            ..Self::new(Kind::Filter(conditions), vec![self], columns)
        })
    }
}
