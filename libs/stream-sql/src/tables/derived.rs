//! The columns and options that `CREATE TABLE ... LIKE` and `AS` derive.

use std::mem::discriminant;

use sqlparser::ast::Ident;

use crate::error::{Position, Result};
use crate::syntax::{ColumnSource, CreateTable, Like, Merge};
use crate::types::{DataType, Field};

impl Like {
    fn rule(&self, part: &str) -> Merge {
        let find = |part| self.rules.iter().rfind(|(_, it)| *it == part);
        match find(part).or(find("ALL")) {
            Some((merge, _)) => *merge,
            None if part == "OPTIONS" => Merge::Overwriting,
            None => Merge::Including,
        }
    }

    /// Whether an element of the original table is copied, given whether the new one has it too.
    fn copies(&self, part: &str, is_redeclared: bool) -> Result<bool> {
        match self.rule(part) {
            Merge::Including if is_redeclared => Position::of(&self.table).fail(format!(
                "both tables declare the same {part}; \
                 add (OVERWRITING {part}) or (EXCLUDING {part})"
            )),
            merge => Ok(merge != Merge::Excluding && !is_redeclared),
        }
    }
}

impl CreateTable {
    /// Adds the parts of `original`. Its columns come first.
    pub fn inherit(&mut self, original: &Self, like: &Like) -> Result<()> {
        let mut own = std::mem::take(&mut self.columns);
        for column @ (name, source) in &original.columns {
            let merge = match source {
                ColumnSource::Physical(_) => Merge::Including,
                ColumnSource::Metadata { .. } => like.rule("METADATA"),
                ColumnSource::Computed(_) => like.rule("GENERATED"),
            };
            let redeclared = own.iter().position(|it| {
                it.0.value == name.value && discriminant(&it.1) == discriminant(source)
            });
            match (merge, redeclared) {
                (Merge::Excluding, _) => {}
                (Merge::Overwriting, Some(index)) => self.columns.push(own.remove(index)),
                _ => self.columns.push(column.clone()),
            }
        }
        self.columns.extend(own);
        if original.watermark.is_some() && like.copies("WATERMARKS", self.watermark.is_some())? {
            self.watermark.clone_from(&original.watermark);
        }
        if !original.primary_key.is_empty()
            && like.copies("CONSTRAINTS", !self.primary_key.is_empty())?
        {
            self.primary_key.clone_from(&original.primary_key);
        }
        for option in &original.options {
            if like.copies(
                "OPTIONS",
                self.options.iter().any(|it| it.key == option.key),
            )? {
                self.options.push(option.clone());
            }
        }
        self.has_required_elements |= original.has_required_elements;
        self.bytes += original.bytes;
        Ok(())
    }

    /// Appends the columns of a query, and returns their names. A declared column of the same name
    /// takes the place of the query's.
    pub fn add_query_columns(&mut self, fields: impl Iterator<Item = Field>) -> Result<Vec<Ident>> {
        let mut names = Vec::new();
        for field in fields {
            let name = Ident::with_span(self.name.span, &field.name);
            let column = match self.columns.iter().position(|it| it.0.value == field.name) {
                Some(index) => self.columns.remove(index),
                None if field.data_type == DataType::Null => {
                    return Position::of(&name).fail(format!("`{name}` has no type; add a CAST"));
                }
                None => (name.clone(), ColumnSource::Physical(field)),
            };
            self.columns.push(column);
            names.push(name);
        }
        Ok(names)
    }
}
