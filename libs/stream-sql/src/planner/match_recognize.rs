//! `MATCH_RECOGNIZE`.
//!
//! Conditions and measures are bound over copies of the input's columns: one for unqualified names,
//! then one per variable. Each column and aggregate in them becomes a [`PatternValue`].

use std::collections::BTreeSet;

use sqlparser::ast::{self, Ident};

use super::Planner;
use crate::check::{Aggregation, Binder, MATCH_TIME, Scope};
use crate::column::{Column, Role};
use crate::error::{Position, Result};
use crate::explain::{aggregate_text, sql_text};
use crate::expr::{Expr, intern};
use crate::function::AggregateFunction;
use crate::plan::Time;
use crate::relation::{OrderedOperation, OrderedSpec, Rel};
use crate::row_pattern::{AfterMatch, PatternValue, PatternVariable, RowPattern};
use crate::syntax::{MatchClause, TermKind};
use crate::tables::check_distinct;
use crate::types::DataType;

/// The values that the expressions so far need, and a column for each.
struct PatternValues<'a> {
    clause: &'a MatchClause,
    input: &'a [Column],
    values: Vec<PatternValue>,
    columns: Vec<Column>,
}

impl PatternValues<'_> {
    /// Rewrites a bound expression to one over the values.
    fn rewrite(
        &mut self,
        expr: &Expr,
        aggregates: &[Aggregation],
        position: Position,
    ) -> Result<Expr> {
        let first_aggregate = self.input.len() * (self.clause.pattern.len() + 1);
        let mut problem = None;
        let expr = expr.rewrite(&mut |part| {
            let column = part.as_column().filter(|it| *it != MATCH_TIME)?;
            let call = match column.checked_sub(first_aggregate) {
                Some(index) => aggregates[index].clone(),
                None => Aggregation::new(
                    AggregateFunction::Lag(0),
                    Some(part.clone()),
                    part.data_type.clone(),
                ),
            };
            self.add(call)
                .inspect_err(|error| problem = Some(*error))
                .ok()
        });
        problem.map_or(Ok(expr), |problem| position.fail(problem))
    }

    fn add(&mut self, call: Aggregation) -> Result<Expr, &'static str> {
        if call.distinct || call.filter.is_some() {
            return Err("DISTINCT, FILTER and IGNORE NULLS are not supported in MATCH_RECOGNIZE");
        }
        let width = self.input.len();
        let argument = call.argument.unwrap_or_else(|| Expr::bigint(1));
        let copies: BTreeSet<_> = argument.columns().iter().map(|it| it / width).collect();
        if copies.len() > 1 {
            return Err(
                "an aggregate, FIRST or LAST can use the columns of only one pattern variable",
            );
        }
        let variable = copies.first().and_then(|it| it.checked_sub(1));
        let argument = argument.renumber(&|it| it % width);
        let prefix = variable.map_or(String::new(), |it| {
            format!("{}.", self.clause.pattern[it].0.value)
        });
        let name = aggregate_text(
            &call.function,
            &sql_text(&argument, &|it| format!("{prefix}{}", self.input[it].name)),
        );
        let index = intern(
            &mut self.values,
            PatternValue {
                variable,
                function: call.function,
                argument,
            },
        );
        self.columns.resize(
            self.values.len(),
            Column::new(&name, call.data_type.clone()),
        );
        Ok(Expr::column(index, call.data_type))
    }
}

fn variable_index(clause: &MatchClause, name: &Ident) -> Result<usize> {
    let index = clause
        .pattern
        .iter()
        .position(|(it, _)| it.value == name.value);
    index.ok_or_else(|| {
        Position::of(name).error(format!("the PATTERN has no variable `{}`", name.value))
    })
}

/// The variables, which accept every row so far.
fn variables(clause: &MatchClause, position: Position) -> Result<Vec<PatternVariable>> {
    check_distinct(clause.pattern.iter().map(|(name, _)| name))?;
    check_distinct(clause.definitions.iter().map(|(name, _)| name))?;
    if clause.pattern.iter().all(|(_, it)| it.min == 0) {
        return position.fail("the PATTERN must match at least one row");
    }
    if let Some((name, _)) = clause.pattern.last().filter(|(_, it)| it.greedy) {
        return Position::of(name).fail("a PATTERN cannot end with a greedy quantifier; append `?`, or a variable that ends the match");
    }
    Ok(clause
        .pattern
        .iter()
        .map(|(name, quantifier)| PatternVariable {
            name: name.value.clone(),
            quantifier: *quantifier,
            condition: Expr::boolean(true),
        })
        .collect())
}

fn after_match(clause: &MatchClause) -> Result<AfterMatch<usize>> {
    Ok(match &clause.after_match {
        AfterMatch::PastLastRow => AfterMatch::PastLastRow,
        AfterMatch::ToNextRow => AfterMatch::ToNextRow,
        AfterMatch::ToFirst(name) => match variable_index(clause, name)? {
            0 => {
                return Position::of(name)
                    .fail("AFTER MATCH cannot skip to the first row of the match");
            }
            index => AfterMatch::ToFirst(index),
        },
        AfterMatch::ToLast(name) => AfterMatch::ToLast(variable_index(clause, name)?),
    })
}

fn copies(input: &[Column], variables: &[PatternVariable]) -> (Scope, Vec<Column>) {
    let mut scope = Scope::new(None, input);
    let mut columns = input.to_vec();
    for variable in variables {
        let mut copy = Scope::new(Some(&variable.name), input).shifted(columns.len());
        copy.bindings
            .iter_mut()
            .for_each(|it| it.qualified_only = true);
        scope.bindings.extend(copy.bindings);
        columns.extend_from_slice(input);
    }
    (scope, columns)
}

impl Planner<'_> {
    pub(super) fn match_recognize(
        &mut self,
        input: Rel,
        clause: &MatchClause,
        position: Position,
    ) -> Result<Rel> {
        let partition = clause
            .partition
            .iter()
            .map(|it| self.term(it))
            .collect::<Result<Vec<_>>>()?;
        let ranking = Binder::new(&Scope::new(None, &input.columns), &input.columns)
            .bind_ranking(&partition, &self.dialect.order(&clause.order, position)?)?;
        let Some(time) = input.ascending_time(&ranking.order) else {
            return position.fail("MATCH_RECOGNIZE needs append-only rows, and an ORDER BY that starts with an ascending time attribute");
        };
        let time_type = ranking.order[0].expr.data_type.clone();
        let mut variables = variables(clause, position)?;
        let (scope, columns) = copies(&input.columns, &variables);
        self.charge(columns.len())?;
        let mut binder = Binder::new(&scope, &columns);
        binder.allow_aggregates = true;
        binder.match_time = Some(time_type.clone());
        let mut values = PatternValues {
            clause,
            input: &input.columns,
            values: Vec::new(),
            columns: Vec::new(),
        };
        for (name, condition) in &clause.definitions {
            let condition = binder.condition(&self.term(condition)?)?;
            if condition.columns().contains(&MATCH_TIME) {
                return Position::of(name).fail("MATCH_ROWTIME is allowed only in MEASURES");
            }
            variables[variable_index(clause, name)?].condition =
                values.rewrite(&condition, &binder.aggregates, Position::of(name))?;
        }
        let condition_values = values.values.len();
        let mut measures = Vec::new();
        for (measure, name) in &clause.measures {
            let measure = binder.bind(&self.term(measure)?)?;
            measures.push((
                name.value.clone(),
                values.rewrite(&measure, &binder.aggregates, Position::of(name))?,
            ));
        }

        let mut output = Vec::new();
        let mut items = Vec::new();
        for (index, key) in ranking.partition.iter().enumerate() {
            let Some(column) = key.as_column() else {
                return partition[index]
                    .position
                    .fail("MATCH_RECOGNIZE can partition only by columns");
            };
            let name = &input.columns[column].name;
            output.push(Column::new(name, key.data_type.clone()));
            items.push((name.clone(), Expr::column(index, key.data_type.clone())));
        }
        output.extend(values.columns);
        let place = |value| {
            if value == MATCH_TIME {
                output.len()
            } else {
                partition.len() + value
            }
        };
        items.extend(
            measures
                .into_iter()
                .map(|(name, it)| (name, it.renumber(&place))),
        );
        if items.is_empty() {
            return position.fail("MATCH_RECOGNIZE needs PARTITION BY or MEASURES");
        }
        output.push(Column {
            role: if time == Time::Processing {
                Role::ProcessingTime
            } else {
                Role::EventTime
            },
            ..Column::new("match_time", time_type)
        });
        let pattern = RowPattern {
            variables,
            values: values.values,
            condition_values,
            after_match: after_match(clause)?,
            within_ms: clause
                .within
                .as_ref()
                .map(|it| self.within_ms(it))
                .transpose()?,
        };
        let spec = OrderedSpec {
            ranking,
            time: Some(time),
            operation: OrderedOperation::Match(pattern),
        };
        Ok(input
            .ordered(spec, output)
            .within_limits(position)?
            .project(items))
    }

    fn within_ms(&self, interval: &ast::Expr) -> Result<i64> {
        let term = self.term(interval)?;
        match &term.kind {
            TermKind::Literal(it)
                if it.data_type == DataType::Interval
                    && let Some(micros @ 1000..) = it.as_int() =>
            {
                Ok(micros / 1000)
            }
            _ => term
                .position
                .fail("WITHIN needs a positive interval of seconds to days"),
        }
    }
}
