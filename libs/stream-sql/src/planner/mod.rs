//! Turns the statements of a script into logical plans, one per `INSERT`.

mod from;
mod grouping;
mod lateral;
mod match_recognize;
mod order;
mod over;
mod query;
mod select;
mod subquery;
mod unnest;
mod windows;

use std::rc::Rc;

use sqlparser::ast::{self, Ident};

use crate::Mode;
use crate::check::Scope;
use crate::check::coercion::{cast, is_assignable};
use crate::connector::{Metadata, SinkConnector};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::limits::MAX_WEIGHT;
use crate::relation::{Column, Rel, Relation};
use crate::syntax::{FlinkDialect, Insert, Statement, Term, parse_script};
use crate::tables::{Changes, Settings, Table, check_distinct};

/// An `INSERT`. The query has the table's writable columns.
pub(crate) struct Output {
    pub position: Position,
    pub table: Rc<Table>,
    pub query: Rel,
    pub settings: Settings,
}

enum Definition {
    Table(Rc<Table>),
    View(Rel),
}

struct Planner<'a> {
    dialect: &'a FlinkDialect,
    /// Tables and views, followed by the common table expressions in scope.
    catalog: Vec<(String, Definition)>,
    /// The current statement or `SELECT`.
    position: Position,
    /// Columns and terms planned so far.
    weight: usize,
}

pub(crate) fn plan_script(sql: &str, mode: Mode) -> Result<Vec<Output>> {
    let dialect = FlinkDialect::default();
    let mut planner = Planner {
        dialect: &dialect,
        catalog: Vec::new(),
        position: Position::START,
        weight: 0,
    };
    let (mut outputs, mut settings, mut unused_setting) = (Vec::new(), Settings::default(), None);
    for (position, statement) in parse_script(&dialect, sql)? {
        planner.position = position;
        let (table, query) = match statement {
            Statement::Set(property) => {
                settings.set(&property)?;
                unused_setting = Some(position);
                continue;
            }
            Statement::CreateTable(ddl) => {
                let table = Rc::new(Table::new(&ddl, &dialect, mode)?);
                planner.charge(Relation::scan(&table).weight)?;
                planner.define(&ddl.name, Definition::Table(table))?;
                continue;
            }
            Statement::CreateView(name, columns, query) => {
                let view = rename(planner.query(&query)?, columns.iter().collect())?;
                planner.define(&name, Definition::View(view))?;
                continue;
            }
            Statement::Insert(insert) => planner.insert(&insert)?,
            Statement::Select(_) if mode == Mode::Resource => {
                return position
                    .fail("a SELECT needs INSERT INTO; only `quorate stream run` prints rows");
            }
            Statement::Select(query) => {
                let query = planner.query(&query)?;
                (
                    Rc::new(Table::printed(
                        format!("select{}", outputs.len() + 1),
                        query.columns.iter().map(Column::field).collect(),
                    )),
                    query,
                )
            }
        };
        outputs.push(Output {
            position,
            table,
            query,
            settings,
        });
        unused_setting = None;
    }
    match unused_setting {
        _ if outputs.is_empty() => planner.position.fail("the script has no INSERT INTO"),
        Some(position) => position.fail("SET has no effect after the last INSERT; move it up"),
        None => Ok(outputs),
    }
}

impl Planner<'_> {
    fn term<'a>(&self, expr: &'a ast::Expr) -> Result<Term<'a>> {
        self.dialect.term(expr, self.position)
    }

    /// Bounds the total work. A subquery counts again for each query around it.
    fn charge(&mut self, weight: usize) -> Result<()> {
        self.weight += weight;
        if self.weight > 4 * MAX_WEIGHT {
            return self
                .position
                .fail("the script is too large with its views expanded; split it into jobs");
        }
        Ok(())
    }

    fn define(&mut self, name: &Ident, definition: Definition) -> Result<()> {
        if self.catalog.iter().any(|(known, _)| *known == name.value) {
            return Position::of(name).fail(format!("`{}` is declared twice", name.value));
        }
        if !(1..=255).contains(&name.value.len()) || name.value.contains(char::is_control) {
            return Position::of(name)
                .fail("a table name must have 1 to 255 bytes, and no control characters");
        }
        self.catalog.push((name.value.clone(), definition));
        Ok(())
    }

    fn lookup(&self, name: &Ident) -> Result<&Definition> {
        match self.catalog.iter().rfind(|(known, _)| *known == name.value) {
            Some((_, definition)) => Ok(definition),
            None => Position::of(name).fail(format!(
                "unknown table `{}`; names are case-sensitive, and must be declared first",
                name.value
            )),
        }
    }

    fn read(&self, name: &Ident) -> Result<Rel> {
        match self.lookup(name)? {
            Definition::View(view) => Ok(view.clone()),
            Definition::Table(table) if table.source.is_some() => Ok(Relation::scan(table)),
            Definition::Table(_) => {
                Position::of(name).fail(format!("the connector of `{}` cannot be read", name.value))
            }
        }
    }

    fn writable_table(&self, name: &Ident) -> Result<Rc<Table>> {
        let refuse = |reason: &str| {
            Position::of(name).fail(format!("cannot insert into `{}`: {reason}", name.value))
        };
        let Definition::Table(table) = self.lookup(name)? else {
            return refuse("it is a view");
        };
        match &table.sink {
            None => return refuse("its connector can only be read"),
            Some(SinkConnector::Kafka(sink)) if sink.table.topics.len() > 1 => {
                return refuse("it has several topics");
            }
            Some(SinkConnector::Kafka(sink)) => {
                for (column, metadata) in &sink.table.metadata {
                    if !matches!(metadata, Metadata::Timestamp | Metadata::Headers)
                        && table.writable.iter().any(|(index, _)| index == column)
                    {
                        return refuse(&format!(
                            "`{}` is read-only metadata; declare it VIRTUAL",
                            table.stored[*column].name
                        ));
                    }
                }
            }
            Some(_) => {}
        }
        Ok(table.clone())
    }

    fn insert(&mut self, insert: &Insert) -> Result<(Rc<Table>, Rel)> {
        let (table, position) = (
            self.writable_table(&insert.table)?,
            Position::of(&insert.table),
        );
        let query = self.query(&insert.query)?;
        self.charge(table.writable.len())?;
        let mut targets: Vec<_> = table
            .writable
            .iter()
            .map(|(_, field)| field.name.as_str())
            .collect();
        if !insert.columns.is_empty() {
            check_distinct(&insert.columns)?;
            if let Some(unknown) = insert
                .columns
                .iter()
                .find(|name| !targets.contains(&name.value.as_str()))
            {
                return Position::of(unknown).fail(format!(
                    "`{}` has no writable column `{}`",
                    table.name, unknown.value
                ));
            }
            targets = insert
                .columns
                .iter()
                .map(|name| name.value.as_str())
                .collect();
        }
        if targets.len() != query.columns.len() {
            return position.fail(format!(
                "`{}` takes {} columns ({}), but the query has {}",
                table.name,
                targets.len(),
                targets.join(", "),
                query.columns.len()
            ));
        }
        let mut items = Vec::new();
        for (stored, field) in &table.writable {
            let value = match targets.iter().position(|name| *name == field.name) {
                Some(index) => query.column(index),
                None if field.nullable => Expr::null(field.data_type.clone()),
                None => {
                    return position.fail(format!(
                        "`{}` is NOT NULL, so the INSERT must list it",
                        field.name
                    ));
                }
            };
            if !is_assignable(&value.data_type, &field.data_type) {
                return position.fail(format!(
                    "the column `{}` is {}, but the query gives {}; add a CAST",
                    field.name, field.data_type, value.data_type
                ));
            }
            items.push((
                field.name.clone(),
                cast(
                    &cast(&value, &field.data_type),
                    &table.stored[*stored].data_type,
                ),
            ));
        }
        Ok((table, query.project(items)))
    }
}

impl Output {
    /// Refuses updates to a table that can only append.
    pub fn check_changes(&self) -> Result<()> {
        if self.query.updating && self.table.changes == Changes::InsertOnly {
            return self.position.fail(format!("the query updates its rows, but `{}` can only append; use 'upsert-kafka' with a PRIMARY KEY, or group by window_start and window_end", self.table.name));
        }
        Ok(())
    }
}

/// Applies a list of column names, unless it is empty.
fn rename(rel: Rel, names: Vec<&Ident>) -> Result<Rel> {
    if names.is_empty() {
        return Ok(rel);
    }
    check_names(&names, rel.columns.len())?;
    let items = names
        .iter()
        .map(|name| name.value.clone())
        .zip(rel.all_columns())
        .collect();
    Ok(rel.project(items))
}

fn alias_columns(alias: &ast::TableAlias) -> Result<Vec<&Ident>> {
    if alias.at.is_some()
        || alias
            .columns
            .iter()
            .any(|column| column.data_type.is_some())
    {
        return Position::of(&alias.name).unsupported("an alias with types");
    }
    Ok(alias.columns.iter().map(|column| &column.name).collect())
}

/// Adds expressions to a scope as the columns of a table.
fn add_aliased(
    scope: &mut Scope,
    items: Vec<(String, Expr)>,
    alias: Option<&ast::TableAlias>,
) -> Result<()> {
    let names = alias.map_or(Ok(Vec::new()), alias_columns)?;
    check_names(&names, items.len())?;
    for (index, (name, expr)) in items.into_iter().enumerate() {
        scope.add(
            alias.map(|it| it.name.value.as_str()),
            names.get(index).map_or(&name, |it| &it.value),
            expr,
        );
    }
    Ok(())
}

fn check_names(names: &[&Ident], columns: usize) -> Result<()> {
    match names.first() {
        Some(first) if names.len() != columns => Position::of(first).fail(format!(
            "expected {columns} column names, found {}",
            names.len()
        )),
        _ => check_distinct(names.iter().copied()),
    }
}
