//! `UNNEST` of an array or a map.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, JoinConstraint, TableFactor};

use super::{Planner, add_aliased};
use crate::check::{Binder, Scope};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::function::Function;
use crate::plan::JoinKind;
use crate::relation::Rel;
use crate::syntax::simple_name;
use crate::types::{DataType, Field};

pub(super) struct UnnestCall<'a> {
    position: Position,
    args: &'a [FunctionArg],
    with_ordinality: bool,
    alias: Option<&'a ast::TableAlias>,
}

impl<'a> UnnestCall<'a> {
    pub fn of(factor: &'a TableFactor) -> Option<Self> {
        let (name, args, with_ordinality, alias) = match factor {
            TableFactor::Table {
                name,
                args: Some(list),
                with_ordinality,
                alias,
                with_hints,
                version: None,
                sample: None,
                ..
            } if with_hints.is_empty() => (name, &list.args, *with_ordinality, alias),
            TableFactor::Function {
                name,
                args,
                with_ordinality,
                alias,
                ..
            } => (name, args, *with_ordinality, alias),
            TableFactor::TableFunction {
                expr: ast::Expr::Function(call),
                alias,
            } if let ast::FunctionArguments::List(list) = &call.args
                && call.filter.is_none()
                && call.over.is_none()
                && list.clauses.is_empty()
                && list.duplicate_treatment.is_none() =>
            {
                (&call.name, &list.args, false, alias)
            }
            _ => return None,
        };
        let name = simple_name(name).ok()?;
        name.value.eq_ignore_ascii_case("UNNEST").then(|| Self {
            position: Position::of(name),
            args,
            with_ordinality,
            alias: alias.as_ref(),
        })
    }
}

/// The fields of a row, or else the value itself under this name.
fn expand(name: &str, value: Expr) -> Vec<(String, Expr)> {
    let DataType::Row(fields) = &value.data_type else {
        return vec![(name.to_owned(), value)];
    };
    fields
        .iter()
        .enumerate()
        .map(|(index, field)| {
            (
                field.name.clone(),
                Expr::call(
                    Function::Field(index),
                    vec![value.clone()],
                    field.data_type.clone(),
                ),
            )
        })
        .collect()
}

impl Planner<'_> {
    pub(super) fn unnest(
        &self,
        (left, mut scope): (Rel, Scope),
        call: &UnnestCall<'_>,
        kind: JoinKind,
        constraint: &JoinConstraint,
    ) -> Result<(Rel, Scope)> {
        let usage = || {
            call.position
                .fail("expected CROSS JOIN UNNEST(value), or LEFT JOIN UNNEST(value) ... ON TRUE")
        };
        let (
            [FunctionArg::Unnamed(FunctionArgExpr::Expr(collection))],
            JoinKind::Inner | JoinKind::Left,
        ) = (call.args, kind)
        else {
            return usage();
        };
        let collection = Binder::new(&scope, &left.columns).bind(&self.term(collection)?)?;
        let name = call.alias.map_or("EXPR$0", |alias| &alias.name.value);
        let mut fields = match &collection.data_type {
            DataType::Array(element) => vec![Field::new(name, (**element).clone())],
            DataType::Map(key, value) => vec![
                Field::new("KEY", (**key).clone()),
                Field::new("VALUE", (**value).clone()),
            ],
            other => {
                return call
                    .position
                    .fail(format!("UNNEST needs an array or a map, not {other}"));
            }
        };
        let is_array = fields.len() == 1;
        let (array, element) = if is_array && !call.with_ordinality {
            (collection, fields.remove(0).data_type)
        } else {
            fields.push(Field::new("ORDINALITY", DataType::Int));
            let entry = DataType::Row(fields.into());
            (
                Expr::call(
                    Function::Enumerate,
                    vec![collection],
                    DataType::Array(entry.clone().into()),
                ),
                entry,
            )
        };
        let mut items = expand(name, Expr::column(left.columns.len(), element.clone()));
        if is_array && call.with_ordinality {
            items.splice(..1, expand(name, items[0].1.clone()));
        } else if !is_array && !call.with_ordinality {
            items.pop();
        }
        add_aliased(&mut scope, items, call.alias)?;
        let rel = left
            .unnest(array, element, kind == JoinKind::Left)
            .within_limits(call.position)?;
        let conditions = self.on_clause(constraint, &scope, &rel.columns)?;
        if kind == JoinKind::Left && !conditions.is_empty() {
            return usage();
        }
        Ok((rel.filter(conditions), scope))
    }
}
