//! The place of a Debezium event in PostgreSQL's log.
//!
//! `Normalize` needs it to tell a second row with the same key from a repeated event. The source
//! appends it to the row, behind the columns and before any deletion time. No other node sees it.

use quorate_stream_sql::Value;
use siphasher::sip::SipHasher13;

use crate::change::Change;
use crate::codec::encode_value;

/// Starts an encoded [`LogEntry`]. No column can hold it, because it has 39 digits.
const MARKER: Value = Value::Decimal(i128::MAX);

/// The fields `lsn`, `ts_ms` and `txId` of an event's `source`.
#[derive(Clone, Copy)]
pub(crate) struct LogPosition {
    pub lsn: i64,
    pub commit_ms: i64,
    pub transaction: i64,
}

/// A change's position, and which of its key's rows it applies to.
#[derive(Clone, Copy)]
pub(crate) struct LogEntry {
    pub position: LogPosition,
    /// The [`fingerprint`] of the row that it updates or deletes. `None` if it adds a row.
    pub before: Option<i64>,
}

/// A hash of the fields of an event's `before` or `after`.
pub(crate) fn fingerprint<'a>(fields: impl Iterator<Item = &'a Value>) -> i64 {
    let mut bytes = Vec::with_capacity(128);
    fields.for_each(|value| encode_value(value, &mut bytes));
    SipHasher13::new().hash(&bytes).cast_signed()
}

impl Change {
    pub(crate) fn set_log_entry(&mut self, LogEntry { position, before }: LogEntry) {
        let numbers = [position.lsn, position.commit_ms, position.transaction];
        let values = numbers.into_iter().chain(before).map(Value::Int);
        let values = std::iter::once(MARKER).chain(values);
        self.row.push(Value::List(values.collect()));
    }

    /// Removes the log entry, and pads the row to this many columns in its place. A row is shorter
    /// if it waited in the backlog while an edit appended a column.
    pub(crate) fn take_log_entry(&mut self, columns: usize) -> Option<LogEntry> {
        let mut last_values = self.row.iter().enumerate().rev().take(2);
        let (index, values) = last_values.find_map(|(index, value)| match value {
            Value::List(values) if values.first() == Some(&MARKER) => Some((index, values)),
            _ => None,
        })?;
        let mut numbers = values.iter().filter_map(|it| it.as_int());
        let position = LogPosition {
            lsn: numbers.next()?,
            commit_ms: numbers.next()?,
            transaction: numbers.next()?,
        };
        let before = numbers.next();
        let padding = std::iter::repeat_n(Value::Null, columns - index);
        self.row.splice(index..=index, padding);
        Some(LogEntry { position, before })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::change::ChangeKind;
    use crate::codec::{decode_change, encode_change};

    #[test]
    fn a_stored_entry_is_found_after_an_edit_appended_a_column() {
        let mut change = Change {
            kind: ChangeKind::Delete,
            row: vec![Value::Int(1)],
        };
        let position = LogPosition {
            lsn: 2,
            commit_ms: 3,
            transaction: 4,
        };
        change.set_log_entry(LogEntry {
            position,
            before: Some(5),
        });
        change.set_deletion_time(6);
        let mut stored = Vec::new();
        encode_change(&change, &mut stored);
        let mut change = decode_change(&mut &stored[..]).unwrap();
        let entry = change.take_log_entry(2).unwrap();
        assert_eq!((entry.position.lsn, entry.before), (2, Some(5)));
        assert_eq!(change.take_deletion_time(2), Some(6));
        assert_eq!(change.row, [Value::Int(1), Value::Null]);
    }
}
