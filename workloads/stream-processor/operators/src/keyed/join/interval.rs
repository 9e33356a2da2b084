//! The interval join. A row is kept until the watermark passes its last possible match.

use quorate_stream_sql::{Row, Time};

use super::matcher::{BufferedRow, LEFT, Matcher, RIGHT};
use crate::change::Change;
use crate::codec::{decode_slice, encode_slice, with_ints};
use crate::keyed::KeyedOperator;
use crate::store::{Result, Space, Store};
use crate::windows::align;

/// An inner join deletes rows in batches, at most this long after they can match.
const CLEANUP_INTERVAL_MS: i64 = 1000;
const ROWS_PER_LIST: i64 = 32;

/// Joins rows with `lower <= left time - right time <= upper`.
pub(super) struct IntervalJoin {
    pub matcher: Matcher,
    pub times: [Time; 2],
    pub lower: i64,
    pub upper: i64,
}

impl IntervalJoin {
    fn is_outer(&self) -> bool {
        self.matcher.is_outer(LEFT) || self.matcher.is_outer(RIGHT)
    }

    /// An outer join needs a timer per row. The rows of an inner join share a list of their IDs and
    /// one timer, which halves the entries that are written.
    fn schedule_expiry(
        &self,
        id: &[u8],
        sequence: i64,
        last_match: i64,
        store: &mut Store<'_>,
    ) -> Result {
        if self.is_outer() {
            store.set_timer(last_match + 1, id);
            return Ok(());
        }
        let time = align(last_match, CLEANUP_INTERVAL_MS, 0) + CLEANUP_INTERVAL_MS;
        let list = with_ints(&[], &[time, sequence / ROWS_PER_LIST]);
        let mut ids = store.get(Space::Details, &list)?.unwrap_or_default();
        if ids.is_empty() {
            store.set_timer(time, &list);
        }
        encode_slice(id, &mut ids);
        store.put(Space::Details, &list, &ids);
        Ok(())
    }
}

impl KeyedOperator for IntervalJoin {
    fn process(&self, input: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let mut cursor = store.take_cursor();
        let Some(time) = store.time_of(input, &change.row, self.times[input]) else {
            return Ok(());
        };
        let (matcher, mut row) = (&self.matcher, BufferedRow::new(input, change));
        if self.lower > self.upper || matcher.has_null_key(input, &row.change.row) {
            return row.finish(matcher, store);
        }
        let (first, last) = if input == LEFT {
            (time - self.upper, time - self.lower)
        } else {
            (time + self.lower, time + self.upper)
        };
        // The range is empty, and costs no scan, for the input whose rows come first.
        let [from, to] = [first, last.min(store.latest(1 - input)?)]
            .map(|time| with_ints(key, &[1 - input as i64, time]));
        let (next, matches) = (&mut cursor.next, &mut cursor.matches);
        if !matcher.probe_buffer(&row, (&from, &to), next, matches, store)? {
            return store.pause_row(input, &row.change, cursor);
        }
        row.matched = cursor.matches > 0;
        // A watermark without a delay is followed by rows of the same time, which must still match.
        if last >= store.progress() {
            let sequence = store.next_sequence();
            let id = with_ints(key, &[input as i64, time, sequence]);
            row.save(&id, store);
            self.schedule_expiry(&id, sequence, last, store)?;
            store.raise_latest(
                input,
                align(time, CLEANUP_INTERVAL_MS, 0) + CLEANUP_INTERVAL_MS - 1,
            )
        } else if time < store.progress() && !row.matched && !matcher.is_outer(input) {
            store.reject_late(input, row.change.row)
        } else {
            row.finish(matcher, store)
        }
    }

    fn fire(&self, _: i64, id: &[u8], store: &mut Store<'_>) -> Result {
        if self.is_outer() {
            return BufferedRow::decode(&store.take(Space::Buffer, id)?)?
                .finish(&self.matcher, store);
        }
        let mut ids = &store.take(Space::Details, id)?[..];
        while !ids.is_empty() {
            store.delete(Space::Buffer, decode_slice(&mut ids)?);
        }
        Ok(())
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        self.matcher.buffered_rows(key, limit, store)
    }

    fn uses_processing_time(&self) -> bool {
        self.times[LEFT] == Time::Processing
    }

    fn has_details(&self) -> bool {
        false
    }

    fn emits_at_timers(&self) -> bool {
        false
    }
}
