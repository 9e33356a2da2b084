//! `INSERT`: matches the columns of a query to those of a table.

use std::rc::Rc;

use sqlparser::ast::Ident;

use super::Planner;
use crate::check::coercion::{cast, is_assignable};
use crate::connector::{Format, Metadata, SinkConnector};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::relation::Rel;
use crate::tables::{Table, check_distinct};

impl Planner<'_> {
    fn writable_table(&mut self, name: &Ident) -> Result<Rc<Table>> {
        let refuse = |reason: &str| {
            Position::of(name).fail(format!("cannot insert into `{}`: {reason}", name.value))
        };
        let table = self.table(name)?;
        match &table.sink {
            None => return refuse("its connector can only be read"),
            Some(SinkConnector::Kafka(sink)) if sink.table.topics.len() > 1 => {
                return refuse("it has several topics");
            }
            Some(SinkConnector::Kafka(sink))
                if sink.table.encodings().any(
                    |it| matches!(&it.format, Format::Avro(avro) if avro.reader_schema.is_some()),
                ) =>
            {
                return refuse("'avro-confluent.schema' is supported only for reading");
            }
            Some(SinkConnector::Kafka(sink))
                if sink.table.debezium.as_ref().is_some_and(|it| it.has_schema) =>
            {
                return refuse("'debezium-json.schema-include' is supported only for reading");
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
        Ok(table)
    }

    /// `columns` are those that the statement lists, if any.
    pub(super) fn insert(
        &mut self,
        name: &Ident,
        columns: &[Ident],
        query: Rel,
    ) -> Result<(Rc<Table>, Rel)> {
        let table = self.writable_table(name)?;
        let position = Position::of(name);
        self.charge(table.writable.len())?;
        let mut targets: Vec<_> = table
            .writable
            .iter()
            .map(|(_, field)| field.name.as_str())
            .collect();
        if !columns.is_empty() {
            check_distinct(columns)?;
            if let Some(unknown) = columns
                .iter()
                .find(|name| !targets.contains(&name.value.as_str()))
            {
                return Position::of(unknown).fail(format!(
                    "`{}` has no writable column `{}`",
                    table.name, unknown.value
                ));
            }
            targets = columns.iter().map(|name| name.value.as_str()).collect();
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
