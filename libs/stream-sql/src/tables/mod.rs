//! Checks `CREATE TABLE`: columns, primary key, watermark and connector.

mod datagen;
mod derived;
mod format;
mod kafka;
mod keyless;
mod options;
mod recovery;
mod settings;

use sqlparser::ast::Ident;

use crate::Mode;
use crate::check::coercion::{cast, is_castable};
use crate::check::{Binder, Scope};
use crate::connector::{Format, Metadata, SinkConnector, Source, SourceConnector};
use crate::error::{Position, Result};
use crate::expr::Expr;
use crate::limits::MAX_COLUMNS;
use crate::syntax::{ColumnSource, CreateTable, FlinkDialect};
use crate::types::{DataType, Field};
use datagen::DatagenBuilder;
pub(crate) use keyless::check_keyless_sources;
use options::Options;
pub(crate) use settings::{Settings, TIME_ZONE};

/// A declared table. Its expressions and indexes refer to the stored columns.
#[derive(Default)]
pub(crate) struct Table {
    pub name: String,
    /// The columns that the connector reads or writes, with the connector's types.
    pub stored: Vec<Field>,
    /// The declared columns and their definitions.
    pub columns: Vec<(String, Expr)>,
    /// The stored columns that an `INSERT` supplies, with their declared types.
    pub writable: Vec<(usize, Field)>,
    pub primary_key: Vec<usize>,
    /// The declared column with the watermark.
    pub event_time: Option<usize>,
    pub changes: Changes,
    pub source: Option<Source>,
    pub sink: Option<SinkConnector>,
    /// Whether it replaces a faulty table, whose way to represent updates is unknown.
    pub is_stand_in: bool,
}

/// How a table represents updates.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Changes {
    #[default]
    InsertOnly,
    Upsert,
    /// The last stored column is the change kind. See [`Mode::Test`].
    Changelog,
    /// The connector reads or writes changes as they are.
    Any,
}

impl Table {
    pub fn new(ddl: &CreateTable, dialect: &FlinkDialect, mode: Mode) -> Result<Self> {
        let position = Position::of(&ddl.name);
        if ddl.columns.len() > MAX_COLUMNS {
            return position.fail(format!("a table can have at most {MAX_COLUMNS} columns"));
        }
        if ddl.columns.is_empty() {
            return position.fail("a table needs columns, LIKE or AS");
        }
        check_distinct(ddl.columns.iter().map(|(name, _)| name))?;
        check_distinct(&ddl.primary_key)?;
        let mut options = Options::new(position, &ddl.options)?;
        let mut table = Self {
            name: ddl.name.value.clone(),
            ..Self::default()
        };
        let option = options.required("connector")?;
        let connector =
            option.choice(&["kafka", "upsert-kafka", "datagen", "blackhole", "print"])?;
        let (mut scope, metadata) = table.add_stored(ddl, connector.ends_with("kafka"))?;
        let mut source = None;
        match connector {
            "datagen" => {
                let mut builder = DatagenBuilder::new(&mut options)?;
                for binding in &mut scope.bindings {
                    binding.expr =
                        builder.column(&mut options, &binding.name, &binding.expr.data_type)?;
                }
                table.stored = builder.fields;
                // Generated values need not be unique.
                table.primary_key.clear();
                source = Some(SourceConnector::Datagen(builder.datagen));
            }
            "print" if mode == Mode::Resource => {
                return option.invalid("= 'print' works only in `quorate stream run`");
            }
            "print" => (table.sink, table.changes) = (Some(SinkConnector::Print), Changes::Any),
            "blackhole" => {
                (table.sink, table.changes) = (Some(SinkConnector::Blackhole), Changes::Any)
            }
            _ => {
                source = Some(table.connect_kafka(
                    ddl,
                    &mut options,
                    metadata,
                    connector == "upsert-kafka",
                    mode,
                )?)
            }
        }
        let mut binder = Binder::new(&scope, &[]);
        for (name, column) in &ddl.columns {
            let definition = match column {
                ColumnSource::Computed(expr) => {
                    binder.bind(&dialect.term(expr, Position::of(name))?)?
                }
                _ => scope
                    .lookup(&[&name.value])
                    .expect("stored columns are in scope"),
            };
            table.columns.push((name.value.clone(), definition));
        }
        let watermark = table.add_watermark(ddl, dialect)?;
        if let Some(connector) = source {
            let max_future_ms = match options.take("scan.watermark.max-future") {
                Some(option) if watermark.is_none() => return option.invalid("needs a WATERMARK"),
                option => option.map(|option| option.duration_ms()).transpose()?,
            };
            table.source = Some(Source {
                table: table.name.clone(),
                connector,
                watermark,
                event_time: table
                    .event_time
                    .map(|column| table.columns[column].1.clone()),
                watermark_on_event: options.is(
                    "scan.watermark.emit.strategy",
                    "on-event",
                    "on-periodic",
                )?,
                idle_timeout_ms: options.duration_ms("scan.watermark.idle-timeout")?,
                max_future_ms,
            });
        }
        options.ignore(&[
            "scan.parallelism",
            "scan.watermark.alignment.*",
            "sink.parallelism",
        ]);
        if connector == "print" {
            options.ignore(&["print-identifier", "standard-error"]);
        }
        options.finish()?;
        Ok(table)
    }

    /// Sets the sink, and returns the source.
    fn connect_kafka(
        &mut self,
        ddl: &CreateTable,
        options: &mut Options,
        metadata: Vec<(usize, Metadata)>,
        upsert: bool,
        mode: Mode,
    ) -> Result<SourceConnector> {
        if upsert && self.primary_key.is_empty() {
            return options
                .position
                .fail("upsert-kafka needs PRIMARY KEY (...) NOT ENFORCED");
        }
        if !upsert && mode == Mode::Test && options.flag("changelog")? {
            self.changes = Changes::Changelog;
            self.stored.push(Field::new("$kind", DataType::String));
        }
        let layout = kafka::table(options, &self.stored, metadata, &self.primary_key, upsert)?;
        match (upsert || layout.debezium.is_some(), ddl.primary_key.first()) {
            (true, Some(_)) => self.changes = Changes::Upsert,
            (true, None) => self.changes = Changes::Any,
            (false, Some(key)) if mode != Mode::Test => {
                return Position::of(key)
                    .fail("a PRIMARY KEY needs 'connector' = 'upsert-kafka' or a Debezium format");
            }
            (false, _) => {}
        }
        if ddl.has_required_elements
            && layout
                .encodings()
                .any(|it| matches!(it.format, Format::PlainAvro(_)))
        {
            return options
                .position
                .unsupported("'avro' with NOT NULL elements of an array or map");
        }
        let source = kafka::source(options, layout.clone())?;
        self.sink = Some(SinkConnector::Kafka(Box::new(kafka::sink(
            options, layout,
        )?)));
        options.ignore(kafka::WITHOUT_EFFECT);
        Ok(SourceConnector::Kafka(Box::new(source)))
    }

    /// The sink of a bare `SELECT`.
    pub fn printed(name: String, stored: Vec<Field>) -> Self {
        Self {
            name,
            writable: stored.iter().cloned().enumerate().collect(),
            stored,
            changes: Changes::Any,
            sink: Some(SinkConnector::Print),
            ..Self::default()
        }
    }

    /// Adds the physical and metadata columns, and the primary key.
    fn add_stored(
        &mut self,
        ddl: &CreateTable,
        is_kafka: bool,
    ) -> Result<(Scope, Vec<(usize, Metadata)>)> {
        let (mut scope, mut metadata) = (Scope::default(), Vec::new());
        for (name, column) in &ddl.columns {
            let (index, position) = (self.stored.len(), Position::of(name));
            let (declared, data_type, writable) = match column {
                ColumnSource::Computed(_) => continue,
                ColumnSource::Physical(field) => (field, field.data_type.clone(), true),
                ColumnSource::Metadata {
                    field,
                    key,
                    is_virtual,
                } => {
                    let Some((kind, data_type)) = kafka::metadata(key).filter(|_| is_kafka) else {
                        return position.fail(format!("unknown metadata '{key}'; Kafka tables have 'topic', 'partition', 'offset', 'timestamp' and 'headers'"));
                    };
                    if !is_castable(&data_type, &field.data_type)
                        || !is_virtual && !is_castable(&field.data_type, &data_type)
                    {
                        return position
                            .fail(format!("the metadata '{key}' has the type {data_type}"));
                    }
                    if metadata.iter().any(|(_, other)| *other == kind) {
                        return position.fail(format!("the metadata '{key}' is declared twice"));
                    }
                    metadata.push((index, kind));
                    (field, data_type, !is_virtual)
                }
            };
            let nullable =
                declared.nullable && ddl.primary_key.iter().all(|key| key.value != name.value);
            scope.add(
                None,
                &name.value,
                cast(&Expr::column(index, data_type.clone()), &declared.data_type),
            );
            self.stored.push(Field {
                name: name.value.clone(),
                data_type,
                nullable,
            });
            if writable {
                self.writable.push((
                    index,
                    Field {
                        nullable,
                        ..declared.clone()
                    },
                ));
            }
        }
        for key in &ddl.primary_key {
            match self.stored.iter().position(|field| field.name == key.value) {
                Some(index) if metadata.iter().all(|(column, _)| *column != index) => {
                    self.primary_key.push(index)
                }
                _ => {
                    return Position::of(key).fail(format!(
                        "the primary key names `{}`, which is not a physical column",
                        key.value
                    ));
                }
            }
        }
        Ok((scope, metadata))
    }

    fn add_watermark(&mut self, ddl: &CreateTable, dialect: &FlinkDialect) -> Result<Option<Expr>> {
        let Some((column, expr)) = &ddl.watermark else {
            return Ok(None);
        };
        let position = Position::of(column);
        let mut scope = Scope::default();
        for (name, definition) in &self.columns {
            scope.add(None, name, definition.clone());
        }
        let time = scope
            .lookup(&[&column.value])
            .or_else(|error| position.fail(error))?;
        let watermark = Binder::new(&scope, &[]).bind(&dialect.term(expr, position)?)?;
        for data_type in [&time.data_type, &watermark.data_type] {
            if !matches!(
                data_type,
                DataType::Timestamp(..=3) | DataType::TimestampLtz(..=3)
            ) {
                return position.fail(format!("a watermark and its column must be TIMESTAMP(3) or TIMESTAMP_LTZ(3), not {data_type}"));
            }
        }
        self.event_time = self
            .columns
            .iter()
            .position(|(name, _)| *name == column.value);
        Ok(Some(watermark))
    }
}

pub(crate) fn check_distinct<'a>(names: impl IntoIterator<Item = &'a Ident>) -> Result<()> {
    let mut seen = std::collections::BTreeSet::new();
    match names.into_iter().find(|name| !seen.insert(&name.value)) {
        Some(name) => {
            Position::of(name).fail(format!("the column `{}` is listed twice", name.value))
        }
        None => Ok(()),
    }
}
