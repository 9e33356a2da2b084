//! The event-time temporal join. Rows of both inputs wait for the watermark and are then applied in
//! time order, so a key's record is always the version that the next left row needs.

use quorate_stream_sql::{Row, Time, Value};

use super::matcher::{BufferedRow, LEFT, Matcher, RIGHT};
use crate::change::{Change, ChangeKind};
use crate::codec::{decode_stored_row, decode_values, encode_row, with_ints};
use crate::keyed::KeyedOperator;
use crate::store::{Result, Space, Store};

pub(super) struct TemporalJoin {
    pub matcher: Matcher,
    /// The time column of each input.
    pub columns: [usize; 2],
    pub key_columns: usize,
    pub right_columns: usize,
}

impl TemporalJoin {
    /// A key has returned at `time`. Its tombstones that wait for a later time would delete the new
    /// version, so they are marked as `matched`.
    fn cancel_deletions(&self, key: &[u8], time: i64, store: &mut Store<'_>) -> Result {
        let right_rows = with_ints(key, &[0]);
        store.for_each(
            Space::Buffer,
            &right_rows,
            &right_rows,
            |store, id, stored| {
                let mut row = BufferedRow::decode(stored)?;
                let is_later = row.change.row[self.columns[RIGHT]].as_millis() > Some(time);
                if row.change.kind == ChangeKind::Delete && is_later {
                    row.matched = true;
                    row.save(id, store);
                }
                Ok(())
            },
        )
    }

    fn apply(&self, key: &[u8], time: i64, mut row: BufferedRow, store: &mut Store<'_>) -> Result {
        if row.input == RIGHT && row.matched {
            return Ok(());
        }
        let version = decode_stored_row(store.record(RIGHT, key)?)?;
        if version
            .as_ref()
            .is_some_and(|version| version[self.columns[RIGHT]].as_millis() > Some(time))
        {
            // The version at the row's time has been replaced.
            if self.matcher.is_outer(row.input) {
                return row.finish(&self.matcher, store);
            }
            return store.reject_late(row.input, row.change.row);
        }
        if row.input == RIGHT {
            if row.change.kind.is_retraction() {
                store.delete(Space::RightRecords, key);
            } else {
                store.put_record(RIGHT, key, |out| encode_row(&row.change.row, out));
            }
        } else if let Some(version) = version {
            row.matched = self.matcher.join(LEFT, &row.change, &version, 1, store);
            // A version that is in use does not expire.
            if store.has_ttl(RIGHT) {
                store.put_record(RIGHT, key, |out| encode_row(&version, out));
            }
        }
        row.finish(&self.matcher, store)
    }
}

impl KeyedOperator for TemporalJoin {
    fn process(
        &self,
        input: usize,
        key: &[u8],
        mut change: Change,
        store: &mut Store<'_>,
    ) -> Result {
        if input == RIGHT && change.kind == ChangeKind::UpdateBefore {
            return Ok(());
        }
        if input == RIGHT
            && let Some(end) = change.take_deletion_time(self.right_columns)
        {
            // The row has the time at which the deleted version began.
            let time = &mut change.row[self.columns[RIGHT]];
            *time = Value::from_millis(time.as_millis().map_or(end, |start| start.max(end)));
        }
        let Some(time) = store.time_of(input, &change.row, Time::Event(self.columns[input])) else {
            return Ok(());
        };
        if input == RIGHT && change.kind == ChangeKind::Insert {
            self.cancel_deletions(key, time, store)?;
        }
        let row = BufferedRow::new(input, change);
        if self.matcher.has_null_key(input, &row.change.row) {
            return row.finish(&self.matcher, store);
        }
        if time <= store.progress() {
            return self.apply(key, time, row, store);
        }
        // A version sorts before the left rows of the same time.
        let id = with_ints(key, &[i64::from(input == LEFT), store.next_sequence()]);
        row.save(&id, store);
        store.set_timer(time, &id);
        Ok(())
    }

    fn fire(&self, time: i64, id: &[u8], store: &mut Store<'_>) -> Result {
        let row = BufferedRow::decode(&store.take(Space::Buffer, id)?)?;
        let mut suffix = id;
        decode_values(&mut suffix, self.key_columns)?;
        self.apply(&id[..id.len() - suffix.len()], time, row, store)
    }

    fn emits_at_timers(&self) -> bool {
        true
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let version = decode_stored_row(store.record(RIGHT, key)?)?;
        let mut rows = Vec::from_iter(version.map(|version| self.matcher.pad(RIGHT, &version)));
        rows.extend(self.matcher.buffered_rows(key, limit, store)?);
        Ok(rows)
    }

    fn has_details(&self) -> bool {
        false
    }

    fn uses_processing_time(&self) -> bool {
        false
    }
}
