//! `FROM`: tables and joins.

use sqlparser::ast::{self, JoinConstraint, JoinOperator, Spanned, TableFactor};

use super::unnest::UnnestCall;
use super::{Planner, alias_columns, rename};
use crate::check::{Binder, Scope, resolve};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::plan::{JoinKind, Time};
use crate::relation::{JoinSpec, Rel, Relation};
use crate::syntax::{Property, parse_ttl_hints, simple_name, table_name};

type Scoped = (Rel, Scope);

/// The `STATE_TTL` hints of a `SELECT` that are not yet applied.
#[derive(Default)]
pub(super) struct TtlHints(Vec<Property>);

impl TtlHints {
    pub fn new(select: &ast::Select, position: Position) -> Result<Self> {
        let mut hints = Vec::new();
        for hint in &select.optimizer_hints {
            hints.extend(parse_ttl_hints(&hint.text, position)?);
        }
        Ok(Self(hints))
    }

    /// The TTL of an input that is a single table.
    pub fn take(&mut self, input: &Scope) -> Result<Option<i64>> {
        let matching = self.0.extract_if(.., |hint| {
            input
                .bindings
                .iter()
                .all(|binding| binding.table.as_ref() == Some(&hint.key))
        });
        Ok(matching
            .map(|hint| hint.duration_ms())
            .collect::<Result<Vec<_>>>()?
            .first()
            .copied())
    }

    pub fn finish(self) -> Result<()> {
        self.0.first().map_or(Ok(()), |hint| hint.invalid("in STATE_TTL is not an input of a join or GROUP BY in this SELECT; use its alias if it has one"))
    }
}

/// A table or a table function, without the extensions of other dialects.
struct NamedFactor<'a> {
    name: &'a ast::Ident,
    alias: Option<&'a ast::TableAlias>,
    args: Option<&'a [ast::FunctionArg]>,
    as_of: Option<&'a ast::Expr>,
}

fn named_factor(factor: &TableFactor) -> Result<Option<NamedFactor<'_>>> {
    let (name, alias, args, as_of) = match factor {
        TableFactor::Table {
            name,
            alias,
            args,
            with_hints,
            version,
            with_ordinality: false,
            sample: None,
            ..
        } if with_hints.is_empty() => {
            let as_of = match version {
                None => None,
                Some(ast::TableVersion::ForSystemTimeAsOf(time)) if args.is_none() => Some(time),
                Some(_) => return Ok(None),
            };
            (
                name,
                alias,
                args.as_ref().map(|args| args.args.as_slice()),
                as_of,
            )
        }
        TableFactor::TableFunction {
            expr:
                ast::Expr::Function(ast::Function {
                    name,
                    args: ast::FunctionArguments::List(list),
                    filter: None,
                    over: None,
                    ..
                }),
            alias,
        } if list.clauses.is_empty() && list.duplicate_treatment.is_none() => {
            (name, alias, Some(list.args.as_slice()), None)
        }
        _ => return Ok(None),
    };
    Ok(Some(NamedFactor {
        name: table_name(name)?,
        alias: alias.as_ref(),
        args,
        as_of,
    }))
}

fn aliased(
    rel: Rel,
    alias: Option<&ast::TableAlias>,
    default: Option<&ast::Ident>,
) -> Result<Scoped> {
    let rel = rename(rel, alias.map_or(Ok(Vec::new()), alias_columns)?)?;
    let table = alias.map(|alias| &alias.name).or(default);
    let scope = Scope::new(table.map(|name| name.value.as_str()), &rel.columns);
    Ok((rel, scope))
}

impl Planner<'_> {
    /// Joins the items from left to right. As in Flink, a comma has the precedence of `CROSS JOIN`.
    pub(super) fn tables(
        &mut self,
        from: &[ast::TableWithJoins],
        hints: &mut TtlHints,
    ) -> Result<Scoped> {
        let mut joined = None;
        for item in from {
            let mut left = match joined {
                None => self.factor(&item.relation, hints)?,
                Some(left) => self.join(
                    left,
                    &item.relation,
                    &JoinOperator::CrossJoin(JoinConstraint::None),
                    hints,
                )?,
            };
            for join in &item.joins {
                left = self.join(left, &join.relation, &join.join_operator, hints)?;
            }
            joined = Some(left);
        }
        Ok(joined.unwrap_or_else(|| (Relation::sequence(1), Scope::default())))
    }

    fn factor(&mut self, factor: &TableFactor, hints: &mut TtlHints) -> Result<Scoped> {
        if let TableFactor::TableFunction { expr, alias } = factor
            && let Some((keyword, clause)) = self.dialect.match_clause(expr)
        {
            let (input, _) = self.factor(&clause.input, hints)?;
            return aliased(
                self.match_recognize(input, &clause, Position::of(keyword))?,
                alias.as_ref(),
                None,
            );
        }
        if let Some(call) = UnnestCall::of(factor) {
            return self.unnest(
                (Relation::sequence(1), Scope::default()),
                &call,
                JoinKind::Inner,
                &JoinConstraint::None,
            );
        }
        match (named_factor(factor)?, factor) {
            (
                Some(NamedFactor {
                    name,
                    as_of: Some(_),
                    ..
                }),
                _,
            ) => Position::of(name)
                .fail("FOR SYSTEM_TIME AS OF is allowed only on the right of a join"),
            (
                Some(NamedFactor {
                    name,
                    alias,
                    args: Some(args),
                    ..
                }),
                _,
            ) => aliased(self.table_function(name, args)?, alias, None),
            (Some(NamedFactor { name, alias, .. }), _) => {
                aliased(self.read(name)?, alias, Some(name))
            }
            (
                _,
                TableFactor::Derived {
                    lateral: _,
                    subquery,
                    alias,
                    sample: None,
                },
            ) => aliased(self.query(subquery)?, alias.as_ref(), None),
            (
                _,
                TableFactor::NestedJoin {
                    table_with_joins,
                    alias: None,
                },
            ) => self.tables(std::slice::from_ref(table_with_joins), hints),
            (_, TableFactor::Function { name, .. }) => self
                .position
                .narrow(name.span())
                .unsupported("LATERAL with a table function other than UNNEST"),
            _ => self
                .position
                .narrow(factor.span())
                .fail("FROM supports only tables, views, subqueries, window functions and UNNEST"),
        }
    }

    fn join(
        &mut self,
        (left, mut scope): Scoped,
        factor: &TableFactor,
        operator: &JoinOperator,
        hints: &mut TtlHints,
    ) -> Result<Scoped> {
        let position = self.position.narrow(factor.span());
        let (kind, constraint) = match operator {
            JoinOperator::Join(on) | JoinOperator::Inner(on) | JoinOperator::CrossJoin(on) => {
                (JoinKind::Inner, on)
            }
            JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => (JoinKind::Left, on),
            JoinOperator::Right(on) | JoinOperator::RightOuter(on) => (JoinKind::Right, on),
            JoinOperator::FullOuter(on) => (JoinKind::Full, on),
            _ => return position.unsupported("this type of join"),
        };
        if let Some(call) = UnnestCall::of(factor) {
            return self.unnest((left, scope), &call, kind, constraint);
        }
        // A subquery that needs no outer column is joined like any other.
        if let TableFactor::Derived {
            lateral: true,
            subquery,
            alias,
            sample: None,
        } = factor
            && !self.is_self_contained(subquery)
        {
            return self.lateral(
                (left, scope),
                subquery,
                alias.as_ref(),
                kind,
                constraint,
                position,
            );
        }
        let mut temporal = None;
        let (right, right_scope) = match named_factor(factor)? {
            Some(NamedFactor {
                name,
                alias,
                as_of: Some(time),
                ..
            }) => {
                let right = aliased(self.read(name)?, alias, Some(name))?;
                let time = Binder::new(&scope, &left.columns).bind(&self.term(time)?)?;
                temporal = Some(temporal_times(left.time(&time), &right.0, kind, position)?);
                right
            }
            _ => self.factor(factor, hints)?,
        };
        let state_ttl_ms = [hints.take(&scope)?, hints.take(&right_scope)?];
        let right_scope = right_scope.shifted(left.columns.len());
        let conditions = if let JoinConstraint::Using(names) = constraint {
            join_using(&mut scope, right_scope, names, kind)?
        } else {
            scope.bindings.extend(right_scope.bindings);
            match constraint {
                JoinConstraint::On(condition) => {
                    Binder::new(&scope, &[&left.columns[..], &right.columns].concat())
                        .condition(&self.term(condition)?)?
                        .into_conjuncts()
                }
                JoinConstraint::None if matches!(operator, JoinOperator::CrossJoin(_)) => {
                    Vec::new()
                }
                _ => return position.fail("the join needs ON or USING"),
            }
        };
        let rel = Relation::join(
            [left, right],
            JoinSpec {
                position,
                kind,
                conditions,
                temporal,
                state_ttl_ms,
            },
        );
        self.charge(rel.columns.len())?;
        Ok((rel.within_limits(position)?, scope))
    }
}

fn temporal_times(
    as_of: Option<Time>,
    right: &Relation,
    kind: JoinKind,
    position: Position,
) -> Result<[usize; 2]> {
    let version = right
        .columns
        .iter()
        .position(|column| column.role.is_event_time());
    match (as_of, version) {
        _ if !matches!(kind, JoinKind::Inner | JoinKind::Left) => position.fail("a temporal join must be an inner or a left join"),
        (Some(Time::Processing), _) => position.fail("a lookup join, as of processing time, is not supported; use a column with a WATERMARK"),
        (None, _) => position.fail("FOR SYSTEM_TIME AS OF needs a column of the left input that has a WATERMARK"),
        (Some(Time::Event(time)), Some(version)) if right.upsert_key.is_some() => Ok([time, version]),
        _ => position.fail("a temporal join needs a table with a PRIMARY KEY and a WATERMARK, or a view that keeps the last row per key"),
    }
}

/// Merges the scopes with the `USING` columns in front, and returns their equalities.
fn join_using(
    left: &mut Scope,
    mut right: Scope,
    names: &[ast::ObjectName],
    kind: JoinKind,
) -> Result<Vec<Expr>> {
    let (mut merged, mut conditions) = (Scope::default(), Vec::new());
    for name in names {
        let name = simple_name(name)?;
        let locate = |error: String| Position::of(name).error(error);
        let pair = [
            left.lookup(&[&name.value]).map_err(locate)?,
            right.lookup(&[&name.value]).map_err(locate)?,
        ];
        conditions.push(resolve("=", &pair).map_err(locate)?);
        let value = match kind {
            JoinKind::Full => resolve("COALESCE", &pair).map_err(locate)?,
            _ => pair[usize::from(kind == JoinKind::Right)].clone(),
        };
        merged.add(None, &name.value, value);
        for binding in left.bindings.iter_mut().chain(&mut right.bindings) {
            binding.qualified_only |= binding.name == name.value;
        }
    }
    merged
        .bindings
        .extend(left.bindings.drain(..).chain(right.bindings));
    *left = merged;
    Ok(conditions)
}
