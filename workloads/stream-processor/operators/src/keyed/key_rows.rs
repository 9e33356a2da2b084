//! The record that `Normalize` stores for one key.
//!
//! A key normally has one row. PostgreSQL checks a `DEFERRABLE` key only after the statement or
//! transaction, so `SET pos = pos + 1` creates a row under a key whose old row is deleted later.
//! Both rows are kept until then, and the delete's `before` selects one.
//!
//! Debezium also repeats its latest events after a restart, and a repeated create must not count as
//! a second row. A key that never had two rows applies repeats as plain upserts, which end in the
//! same row. Any other key skips them, because a repeated delete would remove the remaining row.
//!
//! The encoding is the newest row. If the key's events have log positions, the highest position,
//! `has_overlapped` and the older rows follow.

use quorate_stream_sql::{Row, Value};

use crate::codec::{decode_int, decode_row, encode_int, encode_row};
use crate::log_position::{LogEntry, LogPosition, fingerprint};
use crate::store::Result;

#[derive(Default)]
pub(super) struct KeyRows {
    /// Oldest first. Later nodes see only the last, so that the key stays unique for them.
    rows: Vec<Row>,
    /// The highest LSN and commit time so far, and the last transaction.
    applied: Option<LogPosition>,
    /// Whether the key has had two rows at once since it was last empty.
    has_overlapped: bool,
}

impl KeyRows {
    /// A column that an edit has appended is null in the earlier rows.
    pub fn decode(mut input: &[u8], columns: usize) -> Result<Self> {
        let input = &mut input;
        let newest = decode_row(input)?;
        let mut record = Self::default();
        if !input.is_empty() {
            record.applied = Some(LogPosition {
                lsn: decode_int(input)?,
                commit_ms: decode_int(input)?,
                transaction: decode_int(input)?,
            });
            record.has_overlapped = decode_int(input)? != 0;
        }
        while !input.is_empty() {
            record.rows.push(decode_row(input)?);
        }
        record.rows.push(newest);
        for row in &mut record.rows {
            row.resize(columns, Value::Null);
        }
        Ok(record)
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        let (newest, older) = self.rows.split_last().expect("an empty key is deleted");
        encode_row(newest, out);
        if let Some(applied) = self.applied {
            encode_int(applied.lsn, out);
            encode_int(applied.commit_ms, out);
            encode_int(applied.transaction, out);
            encode_int(i64::from(self.has_overlapped), out);
            older.iter().for_each(|row| encode_row(row, out));
        }
    }

    pub fn count(&self) -> usize {
        self.rows.len()
    }

    pub fn newest(&self) -> Option<&Row> {
        self.rows.last()
    }

    pub fn into_newest(mut self) -> Option<Row> {
        self.rows.pop()
    }

    /// Whether the event is a repeat that must not be applied again.
    pub fn must_skip(&self, entry: Option<LogEntry>) -> bool {
        self.has_overlapped && entry.is_some_and(|it| self.is_repeat(it.position))
    }

    /// The LSN alone does not tell: it falls when the database is restored into a new cluster, and
    /// a transaction can write before another one that commits earlier.
    fn is_repeat(&self, position: LogPosition) -> bool {
        self.applied
            .is_some_and(|it| position.lsn <= it.lsn && position.commit_ms <= it.commit_ms)
    }

    /// Records an event's position, and removes the row that it replaces or deletes.
    /// `value_columns` are the columns that an event's `before` has.
    pub fn take_replaced(
        &mut self,
        entry: Option<LogEntry>,
        value_columns: &[usize],
    ) -> Option<Row> {
        let Some(LogEntry { position, before }) = entry else {
            return std::mem::take(self).into_newest();
        };
        if self.is_repeat(position) {
            return self.rows.pop();
        }
        let previous = self.applied.unwrap_or(position);
        if previous.transaction != position.transaction {
            // A key is unique after each commit, so any older row's delete was never sent.
            self.rows.drain(..self.rows.len().saturating_sub(1));
        }
        self.applied = Some(LogPosition {
            lsn: position.lsn.max(previous.lsn),
            commit_ms: position.commit_ms.max(previous.commit_ms),
            ..position
        });
        let before = before?;
        if self.rows.len() <= 1 {
            return self.rows.pop();
        }
        let is_before = |row: &Row| fingerprint(value_columns.iter().map(|it| &row[*it])) == before;
        // Only the oldest row can differ from its `before`, such as in a column that was added.
        let index = self.rows.iter().position(is_before).unwrap_or(0);
        Some(self.rows.remove(index))
    }

    pub fn push(&mut self, row: Row) {
        self.has_overlapped |= !self.rows.is_empty();
        self.rows.push(row);
    }
}
