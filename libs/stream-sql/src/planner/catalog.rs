//! The declared tables and views. Catalogs and databases are only namespaces.

use std::rc::Rc;

use sqlparser::ast::Ident;

use super::{Definition, Planner};
use crate::error::{Position, Result};
use crate::relation::{Rel, Relation};
use crate::syntax::CreateTable;
use crate::tables::Table;

pub(super) const DEFAULT_NAMESPACE: [&str; 2] = ["default_catalog", "default_database"];

impl Planner<'_> {
    /// The qualified name without its default parts. Nodes are named after it.
    pub(super) fn full_name(&self, name: &Ident) -> Result<String> {
        let qualifiers = self.dialect.qualifiers(name);
        let Some(implied) = self.namespace.len().checked_sub(qualifiers.len()) else {
            return Position::of(name).fail("expected [[catalog.]database.]table");
        };
        let parts = self.namespace[..implied]
            .iter()
            .chain(&qualifiers)
            .zip(DEFAULT_NAMESPACE);
        let parts = parts.skip_while(|(part, default)| part == default);
        Ok(parts
            .flat_map(|(part, _)| [part.as_str(), "."])
            .chain([name.value.as_str()])
            .collect())
    }

    pub(super) fn find(&self, name: &Ident) -> Result<Option<usize>> {
        let (declared, common) = self.catalog.split_at(self.declared);
        if self.dialect.qualifiers(name).is_empty()
            && let Some(index) = common.iter().rposition(|(known, _)| *known == name.value)
        {
            return Ok(Some(declared.len() + index));
        }
        let name = self.full_name(name)?;
        Ok(declared.iter().position(|(known, _)| *known == name))
    }

    fn index(&self, name: &Ident) -> Result<usize> {
        match self.find(name)? {
            Some(index) => Ok(index),
            None => Position::of(name).fail(format!(
                "unknown table `{}`; names are case-sensitive, and must be declared first",
                self.full_name(name)?
            )),
        }
    }

    pub(super) fn define(&mut self, name: &Ident, definition: Definition) -> Result<()> {
        let position = Position::of(name);
        if self.find(name)?.is_some() {
            return position.fail(format!("`{}` is declared twice", name.value));
        }
        let name = self.full_name(name)?;
        if self.dropped.contains(&name) {
            return position.fail(format!(
                "`{name}` cannot change after a view or query has used it; move this up, or use another name"
            ));
        }
        if !(1..=255).contains(&name.len()) || name.contains(char::is_control) {
            return position
                .fail("a table name must have 1 to 255 bytes, and no control characters");
        }
        self.catalog.push((name, definition));
        self.declared = self.catalog.len();
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &Ident) -> Result<()> {
        let (name, definition) = self.catalog.remove(self.index(name)?);
        self.declared -= 1;
        if matches!(&definition, Definition::Table(_, Ok(table)) if Rc::strong_count(table) > 1) {
            self.dropped.push(name);
        }
        Ok(())
    }

    pub(super) fn declaration(&self, name: &Ident) -> Result<(&CreateTable, Result<Rc<Table>>)> {
        match &self.catalog[self.index(name)?].1 {
            Definition::Table(ddl, table) => Ok((ddl, table.clone())),
            Definition::View(_) => {
                Position::of(name).fail(format!("`{}` is a view, not a table", name.value))
            }
            Definition::Invalid(error) => Err(error.clone()),
        }
    }

    /// A table, with the options of the hint that follows its name.
    pub(super) fn table(&mut self, name: &Ident) -> Result<Rc<Table>> {
        let (ddl, table) = self.declaration(name)?;
        let Some(hinted) = self.dialect.apply_table_hint(name) else {
            return table;
        };
        let mut ddl = ddl.clone();
        ddl.options
            .retain(|option| hinted.iter().all(|it| it.key != option.key));
        ddl.options.extend(hinted);
        let table = Rc::new(Table::new(&ddl, self.dialect, self.mode)?);
        self.charge_table(&ddl)?;
        Ok(table)
    }

    /// `LIKE` and hints copy a table, so a short script could otherwise take a long time.
    pub(super) fn charge_table(&mut self, ddl: &CreateTable) -> Result<()> {
        self.charge(4 * ddl.bytes)
    }

    pub(super) fn read(&mut self, name: &Ident) -> Result<Rel> {
        if let Definition::View(view) = &self.catalog[self.index(name)?].1 {
            return Ok(view.clone());
        }
        let table = self.table(name)?;
        if table.source.is_none() {
            return Position::of(name)
                .fail(format!("the connector of `{}` cannot be read", name.value));
        }
        Ok(Relation::scan(&table))
    }
}
