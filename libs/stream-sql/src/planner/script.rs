//! Plans the statements of a script in order, and continues after a faulty one.

use std::rc::Rc;

use sqlparser::ast::{Ident, Query};

use super::catalog::DEFAULT_NAMESPACE;
use super::{Definition, Output, Planner, rename};
use crate::error::{Errors, Position, Result};
use crate::relation::{Column, Rel, Relation};
use crate::syntax::{CreateTable, FlinkDialect, Statement, parse_script};
use crate::tables::{Settings, TIME_ZONE, Table};
use crate::{Mode, session};

struct Script<'a> {
    planner: Planner<'a>,
    errors: &'a mut Errors,
    settings: Settings,
    /// A `SET` with an effect that no `INSERT` has followed yet.
    unused_setting: Option<Position>,
    outputs: Vec<Output>,
}

/// Returns the valid `INSERT`s, and adds to `errors` what is wrong with the rest.
pub(crate) fn plan_script(sql: &str, mode: Mode, errors: &mut Errors) -> Vec<Output> {
    let dialect = FlinkDialect::default();
    let statements = parse_script(&dialect, sql, errors);
    let Some(statements) = errors.check(statements) else {
        return Vec::new();
    };
    errors.check(apply_time_zone(&statements));
    let mut script = Script {
        planner: Planner {
            dialect: &dialect,
            mode,
            namespace: DEFAULT_NAMESPACE.map(str::to_owned),
            declared: 0,
            dropped: Vec::new(),
            catalog: Vec::new(),
            position: Position::START,
            weight: 0,
        },
        errors,
        settings: Settings::default(),
        unused_setting: None,
        outputs: Vec::new(),
    };
    for (position, statement) in statements {
        script.plan_or_skip(position, statement);
        if script.errors.is_full() || script.planner.charge(0).is_err() {
            break;
        }
    }
    if script.errors.is_empty() {
        let result = script.check_complete();
        script.errors.check(result);
    }
    script.outputs
}

/// The zone also applies to the computed columns and views that are declared before its `SET`.
fn apply_time_zone(statements: &[(Position, Statement)]) -> Result<()> {
    let mut zone = None;
    let mut is_used = false;
    for (position, statement) in statements {
        match statement {
            Statement::Set(property) if property.key == TIME_ZONE => zone = property.time_zone()?,
            Statement::Reset(key) if key.as_ref().is_none_or(|key| key == TIME_ZONE) => zone = None,
            Statement::Insert(_)
            | Statement::Select(_)
            | Statement::CreateTable { query: Some(_), .. } => {
                if is_used && zone != session::time_zone() {
                    return position.fail(format!(
                        "a job has one time zone; SET '{TIME_ZONE}' before the first INSERT"
                    ));
                }
                is_used = true;
                session::set_time_zone(zone.clone());
            }
            _ => {}
        }
    }
    Ok(())
}

impl Script<'_> {
    fn plan_or_skip(&mut self, position: Position, statement: Statement) {
        let declared = match &statement {
            Statement::CreateTable { ddl, .. } => Some(ddl.name.clone()),
            Statement::CreateView { name, .. } => Some(name.clone()),
            Statement::Invalid(_, name) => name.clone(),
            _ => None,
        };
        self.planner.position = position;
        let Err(error) = self.plan(position, statement) else {
            return;
        };
        self.planner.catalog.truncate(self.planner.declared);
        if let Some(name) = declared
            && self.planner.find(&name) == Ok(None)
        {
            self.errors.check(
                self.planner
                    .define(&name, Definition::Invalid(error.clone())),
            );
        }
        self.errors.add(error);
    }

    fn plan(&mut self, position: Position, statement: Statement) -> Result<()> {
        let planner = &mut self.planner;
        let ignore = |what: &str| session::ignore(position, what.to_owned());
        match statement {
            Statement::Invalid(error, _) => return Err(error),
            Statement::Ignored(words) => ignore(words),
            Statement::Set(property) => {
                if self.settings.set(&property)? {
                    self.unused_setting = Some(position);
                }
            }
            Statement::Reset(key) => self.settings.reset(key.as_deref()),
            Statement::UseCatalog(name) => {
                planner.namespace = [name.value, DEFAULT_NAMESPACE[1].to_owned()]
            }
            Statement::UseDatabase(name) => {
                if let Some(catalog) = planner.dialect.qualifiers(&name).pop() {
                    planner.namespace[0] = catalog;
                }
                planner.namespace[1] = name.value;
            }
            Statement::Drop {
                name,
                if_exists: true,
            } if planner.find(&name)?.is_none() => ignore("DROP of an undeclared name"),
            Statement::Drop { name, .. } => planner.remove(&name)?,
            Statement::CreateTable {
                ddl,
                query: None,
                if_not_exists: true,
            } if planner.find(&ddl.name)?.is_some() => ignore("CREATE of a declared name"),
            Statement::CreateView {
                name,
                if_not_exists: true,
                ..
            } if planner.find(&name)?.is_some() => ignore("CREATE of a declared name"),
            Statement::CreateTable {
                ddl, query: None, ..
            } => self.create_table(ddl)?,
            Statement::CreateTable {
                ddl,
                query: Some(query),
                ..
            } => self.create_table_as(ddl, &query)?,
            Statement::CreateView {
                name,
                columns,
                query,
                ..
            } => {
                let view = rename(planner.query(&query)?, columns.iter().collect())?;
                planner.define(&name, Definition::View(view))?;
            }
            Statement::AlterTable(mut ddl, like) => {
                ddl.inherit(planner.declaration(&like.table)?.0, &like)?;
                planner.charge_table(&ddl)?;
                planner.remove(&like.table)?;
                self.create_table(ddl)?;
            }
            Statement::Insert(insert) => {
                let query = planner.query(&insert.query)?;
                let (table, query) = planner.insert(&insert.table, &insert.columns, query)?;
                self.add_output(table, query);
            }
            Statement::Select(_) if planner.mode == Mode::Resource => {
                return position
                    .fail("a SELECT needs INSERT INTO; only `quorate stream run` prints rows");
            }
            Statement::Select(query) => {
                let query = planner.query(&query)?;
                let name = format!("select{}", self.outputs.len() + 1);
                let fields = query.columns.iter().map(Column::field).collect();
                self.add_output(Rc::new(Table::printed(name, fields)), query);
            }
        }
        Ok(())
    }

    fn create_table(&mut self, mut ddl: Box<CreateTable>) -> Result<()> {
        let planner = &mut self.planner;
        let name = ddl.name.clone();
        ddl.name.value = planner.full_name(&name)?;
        if let Some(like) = ddl.like.take() {
            ddl.inherit(planner.declaration(&like.table)?.0, &like)?;
            planner.charge_table(&ddl)?;
        }
        let mut table = Table::new(&ddl, planner.dialect, planner.mode);
        // A table without a connector is a template for LIKE. It is an error only to use it.
        if let Err(error) = &table
            && ddl.options.iter().any(|it| it.key == "connector")
        {
            self.errors.add(error.clone());
            table = Table::recover(&ddl, error, planner.dialect, planner.mode, self.errors);
        }
        let table = table.map(Rc::new);
        if let Ok(table) = &table {
            planner.charge(Relation::scan(table).weight)?;
        }
        planner.define(&name, Definition::Table(ddl, table))
    }

    fn create_table_as(&mut self, mut ddl: Box<CreateTable>, query: &Query) -> Result<()> {
        let query = self.planner.query(query)?;
        let name = ddl.name.clone();
        let columns: Vec<Ident> = ddl.add_query_columns(query.columns.iter().map(Column::field))?;
        self.create_table(ddl)?;
        let (table, query) = self.planner.insert(&name, &columns, query)?;
        self.add_output(table, query);
        Ok(())
    }

    fn add_output(&mut self, table: Rc<Table>, query: Rel) {
        self.outputs.push(Output {
            position: self.planner.position,
            table,
            query,
            settings: self.settings,
        });
        self.unused_setting = None;
    }

    /// These errors would also follow from any faulty statement.
    fn check_complete(&self) -> Result<()> {
        if let Some(option) = self.planner.dialect.stray_table_hint() {
            return option
                .position
                .fail("an OPTIONS hint must directly follow the name of a table");
        }
        match self.unused_setting {
            _ if self.outputs.is_empty() => {
                self.planner.position.fail("the script has no INSERT INTO")
            }
            Some(position) => position.fail("SET has no effect after the last INSERT; move it up"),
            None => Ok(()),
        }
    }
}
