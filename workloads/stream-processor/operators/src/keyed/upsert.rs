//! Conversions between upsert streams and retract streams.

use quorate_stream_sql::{Node, Operation, Row, SourceConnector, Value, Widths};

use super::KeyedOperator;
use super::key_rows::KeyRows;
use super::ranking::{Ranking, RankingConfig, TopChange};
use crate::change::{Change, ChangeKind, Rejection};
use crate::codec::{decode_row, row_bytes};
use crate::formats::placeholders::Placeholders;
use crate::store::{Result, Space, Store};

/// Limit on the rows that share a deferrable key. Each event of the key rewrites all of them.
const MAX_ROWS_PER_KEY: usize = 100;

/// Keeps the current row of each key, to retract it when the next one arrives.
pub(super) struct Normalize {
    columns: usize,
    /// The columns that come from a record's value.
    value_columns: Vec<usize>,
    placeholders: Placeholders,
}

impl Normalize {
    pub fn new(input: &Node) -> Self {
        let Operation::Source(source) = &input.operation else {
            unreachable!("a projection or filter before the stored rows would see placeholders")
        };
        let (value_columns, placeholders) = match &source.connector {
            SourceConnector::Kafka(kafka) => (
                kafka.table.value.columns.clone(),
                Placeholders::new(&kafka.table),
            ),
            SourceConnector::Datagen(_) => (Vec::new(), Placeholders::default()),
        };
        Self {
            columns: input.columns.len(),
            value_columns,
            placeholders,
        }
    }

    /// Replaces Debezium's placeholders with the stored values. Returns the error if one remains.
    fn complete(&self, row: &mut [Value], stored: Option<&Row>) -> Option<String> {
        self.placeholders
            .fill(row, |column| stored?.get(column.index));
        let column = self.placeholders.missing(row).next()?;
        Some(format!(
            "the event has Debezium's placeholder instead of the value of `{}`, and no earlier \
             value is stored for its key; let the database log whole rows (REPLICA IDENTITY FULL), \
             and let the connector take a new snapshot",
            column.name
        ))
    }

    fn stored(&self, key: &[u8], store: &mut Store<'_>) -> Result<KeyRows> {
        match store.record(0, key)? {
            Some(record) => KeyRows::decode(&record, self.columns),
            None => Ok(KeyRows::default()),
        }
    }

    fn delete(key: &[u8], old: Option<Row>, time: Option<i64>, store: &mut Store<'_>) {
        store.delete(Space::Records, key);
        if let Some(row) = old {
            let mut retraction = Change {
                kind: ChangeKind::Delete,
                row,
            };
            if let Some(time) = time {
                retraction.set_deletion_time(time);
            }
            store.output.changes.push(retraction);
        }
    }

    /// Deletes all rows of the key group. Later rows wait in the backlog while this pauses.
    fn truncate(&self, change: &Change, store: &mut Store<'_>) -> Result {
        let time = change.clone().take_deletion_time(self.columns);
        let mut cursor = store.take_cursor();
        let delete = |store: &mut Store<'_>, key: &[u8], _: &[u8]| -> Result<bool> {
            let old = self.stored(key, store)?.into_newest();
            Self::delete(key, old, time, store);
            Ok(true)
        };
        if store.resume_each(Space::Records, (&[], &[]), &mut cursor.next, delete)? {
            return Ok(());
        }
        store.pause_row(0, change, cursor)
    }
}

impl KeyedOperator for Normalize {
    fn process(&self, _: usize, key: &[u8], mut change: Change, store: &mut Store<'_>) -> Result {
        if change.kind == ChangeKind::Truncate {
            return self.truncate(&change, store);
        }
        let entry = change.take_log_entry(self.columns);
        let deletion_time = change.take_deletion_time(self.columns);
        let mut rows = self.stored(key, store)?;
        if rows.must_skip(entry) {
            return Ok(());
        }
        let old = rows.newest().cloned();
        let replaced = rows.take_replaced(entry, &self.value_columns);
        if !change.kind.is_retraction() {
            let rejection = if rows.count() >= MAX_ROWS_PER_KEY {
                Some(Rejection::Failed(format!(
                    "one transaction of the database gives more than {MAX_ROWS_PER_KEY} rows the \
                     same key; declare a PRIMARY KEY that stays unique during a transaction"
                )))
            } else {
                let error = self.complete(&mut change.row, replaced.as_ref());
                error.map(Rejection::Incomplete)
            };
            if let Some(rejection) = rejection {
                store.output.reject(0, change.row, rejection);
                return Ok(());
            }
            rows.push(change.row);
        }
        if rows.count() == 0 {
            Self::delete(key, old, deletion_time, store);
        } else {
            store.put_record(0, key, |out| rows.encode(out));
            store.emit_update(old, rows.into_newest());
        }
        Ok(())
    }

    fn lookup(&self, key: &[u8], _: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        Ok(Vec::from_iter(self.stored(key, store)?.into_newest()))
    }

    fn has_details(&self) -> bool {
        false
    }

    fn emits_at_timers(&self) -> bool {
        false
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}

/// Keeps all rows of a sink's key, and emits the newest. After a shuffle by another key, the new
/// row of an update can arrive before the retraction of the old one.
pub(super) struct Materialize {
    pub key: Vec<usize>,
    pub columns: usize,
    pub earlier_widths: Vec<Widths>,
}

impl Materialize {
    /// A stored row, with nulls for the columns that edits have added since.
    fn row(&self, mut item: &[u8]) -> Result<Row> {
        let mut row = decode_row(&mut item)?;
        row.resize(self.columns, Value::Null);
        Ok(row)
    }
}

impl KeyedOperator for Materialize {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let config = RankingConfig {
            owner: key,
            limit: 1,
            retractable: true,
            newest_first: true,
        };
        let mut rows = Ranking::decode_or_empty(store.record(0, key)?)?;
        let mut item = row_bytes(&change.row);
        if change.kind.is_retraction() {
            for widths in self.earlier_widths.iter().rev() {
                if !rows.contains(&item, key, store)? {
                    item = row_bytes(&change.row[..widths.output]);
                }
            }
            match rows.remove(&item, config, store)? {
                TopChange::Unchanged => {}
                TopChange::Changed(None) => store.output.emit(ChangeKind::Delete, change.row),
                TopChange::Changed(Some(older)) => store
                    .output
                    .emit(ChangeKind::UpdateAfter, self.row(&older)?),
            }
        } else {
            let is_only_row = matches!(
                rows.insert(Vec::new(), &item, config, store)?,
                TopChange::Changed(None)
            );
            // The two halves of an update need no tombstone between them.
            let tombstone = store.output.changes.pop_if(|last| {
                last.kind == ChangeKind::Delete
                    && self
                        .key
                        .iter()
                        .all(|column| last.row[*column] == change.row[*column])
            });
            let kind = if is_only_row && tombstone.is_none() {
                ChangeKind::Insert
            } else {
                ChangeKind::UpdateAfter
            };
            store.output.emit(kind, change.row);
        }
        rows.save(key, store);
        Ok(())
    }

    fn lookup(&self, key: &[u8], _: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let rows = Ranking::decode_or_empty(store.record(0, key)?)?;
        rows.top()?.iter().map(|item| self.row(item)).collect()
    }

    fn has_details(&self) -> bool {
        true
    }

    fn emits_at_timers(&self) -> bool {
        false
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}
