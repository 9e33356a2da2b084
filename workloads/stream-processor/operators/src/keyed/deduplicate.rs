//! Deduplication: keeps the first or the last row of each key.

use quorate_stream_sql::{Row, Time, Value};

use super::KeyedOperator;
use crate::change::{Change, ChangeKind};
use crate::codec::{decode_stored_row, encode_row, row_bytes};
use crate::store::{Result, Space, Store};

pub(super) struct Deduplicate {
    pub time: Time,
    pub keep_last: bool,
    /// If false, the first row by event time waits for the watermark instead of being corrected.
    pub updating: bool,
}

impl Deduplicate {
    fn replaces(&self, old: &[Value], new: &[Value]) -> bool {
        match self.time {
            Time::Event(column) => (new[column] >= old[column]) == self.keep_last,
            Time::Processing => self.keep_last,
        }
    }

    fn buffer(&self, key: &[u8], row: Row, time: i64, store: &mut Store<'_>) -> Result {
        if time < store.progress() {
            return store.reject_late(0, row);
        }
        if decode_stored_row(store.get(Space::Buffer, key)?)?
            .is_none_or(|old| self.replaces(&old, &row))
        {
            store.put(Space::Buffer, key, &row_bytes(&row));
            store.set_timer(time, key);
        }
        Ok(())
    }
}

impl KeyedOperator for Deduplicate {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let Some(time) = store.time_of(0, &change.row, self.time) else {
            return Ok(());
        };
        let stored = store.record(0, key)?;
        if !self.updating && stored.is_some() {
            return Ok(());
        }
        if !self.updating && self.time != Time::Processing {
            return self.buffer(key, change.row, time, store);
        }
        let old = decode_stored_row(stored)?;
        if old
            .as_ref()
            .is_none_or(|old| self.replaces(old, &change.row))
        {
            store.put_record(0, key, |out| encode_row(&change.row, out));
            store.emit_update(old, Some(change.row));
        }
        Ok(())
    }

    fn fire(&self, time: i64, key: &[u8], store: &mut Store<'_>) -> Result {
        // The timer of a row that was replaced finds nothing to do.
        if let Some(row) = decode_stored_row(store.get(Space::Buffer, key)?)?
            && store.time_of(0, &row, self.time) == Some(time)
        {
            store.delete(Space::Buffer, key);
            store.put_record(0, key, |out| encode_row(&row, out));
            store.output.emit(ChangeKind::Insert, row);
        }
        Ok(())
    }

    fn emits_at_timers(&self) -> bool {
        self.time != Time::Processing
    }

    fn lookup(&self, key: &[u8], _: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let stored = store.record(0, key)?.or(store.get(Space::Buffer, key)?);
        Ok(Vec::from_iter(decode_stored_row(stored)?))
    }

    fn has_details(&self) -> bool {
        false
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}
