//! Passes the rows of each key to a consumer in time order.
//!
//! By event time, rows wait for the watermark. By processing time, they arrive in order.

use quorate_stream_sql::{Row, SortKey, Time, Value};

use crate::change::{Change, ChangeKind};
use crate::codec::{decode_row, encode_int, encode_sort_keys, row_bytes, with_ints};
use crate::keyed::KeyedOperator;
use crate::store::{Result, Space, Store};

// The first byte of a timer's ID, before the key.
const ROWS: u8 = 0;
const TIMEOUT: u8 = 1;

pub(super) trait Consumer: Send + Sync {
    /// Whether a row is still in order although the watermark has passed it.
    fn accepts_delayed(&self, key: &[u8], time: i64, store: &mut Store<'_>) -> Result<bool>;

    /// Whether all rows of one time go to [`Self::add_peer`] before any is consumed.
    fn needs_peers(&self) -> bool {
        false
    }

    fn add_peer(&self, _key: &[u8], _time: i64, _row: &[Value], _store: &mut Store<'_>) -> Result {
        unreachable!("the consumer needs no peers")
    }

    fn consume(&self, key: &[u8], time: i64, row: Row, store: &mut Store<'_>) -> Result;

    /// Handles a timer from [`set_timeout`].
    fn time_out(&self, _key: &[u8], _time: i64, _store: &mut Store<'_>) -> Result {
        unreachable!("the consumer sets no timeouts")
    }

    fn has_details(&self) -> bool;
}

pub(super) fn set_timeout(key: &[u8], time: i64, store: &mut Store<'_>) {
    store.set_timer(time, &[&[TIMEOUT], key].concat());
}

/// What removes a consumer's state of an idle key.
#[derive(Clone, Copy)]
pub(super) enum Retention {
    Ttl,
    Timeout,
}

impl Retention {
    pub fn load(self, key: &[u8], store: &mut Store<'_>) -> Result<Option<Vec<u8>>> {
        match self {
            Self::Ttl => store.record(0, key),
            Self::Timeout => store.get(Space::Panes, key),
        }
    }

    /// Empty content deletes the state.
    pub fn save(self, key: &[u8], content: &[u8], store: &mut Store<'_>) {
        match (self, content) {
            (Self::Ttl, []) => store.delete(Space::Records, key),
            (Self::Ttl, _) => store.put_record(0, key, |out| out.extend_from_slice(content)),
            (Self::Timeout, []) => store.delete(Space::Panes, key),
            (Self::Timeout, _) => store.put(Space::Panes, key, content),
        }
    }
}

pub(super) struct TimeOrder {
    pub time: Time,
    /// The order among rows of one event time.
    pub keys: Vec<SortKey>,
    pub consumer: Box<dyn Consumer>,
}

impl KeyedOperator for TimeOrder {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let row = change.row;
        let Some(time) = store.time_of(0, &row, self.time) else {
            return Ok(());
        };
        if self.time == Time::Processing {
            if self.consumer.needs_peers() {
                self.consumer.add_peer(key, time, &row, store)?;
            }
            return self.consumer.consume(key, time, row, store);
        }
        if time <= store.progress() && !self.consumer.accepts_delayed(key, time, store)? {
            return store.reject_late(0, row);
        }
        let mut id = with_ints(key, &[time]);
        encode_sort_keys(&row, &self.keys, &mut id);
        encode_int(store.next_sequence(), &mut id);
        store.put(Space::Buffer, &id, &row_bytes(&row));
        store.set_timer(time, &[&[ROWS], key].concat());
        Ok(())
    }

    fn fire(&self, time: i64, id: &[u8], store: &mut Store<'_>) -> Result {
        let key = &id[1..];
        if id[0] == TIMEOUT {
            return self.consumer.time_out(key, time, store);
        }
        let rows = with_ints(key, &[time]);
        let passes = 1 + i64::from(self.consumer.needs_peers());
        // `matches` counts the finished passes.
        let mut cursor = store.take_cursor();
        while cursor.matches < passes {
            let is_last = cursor.matches + 1 == passes;
            let visit = |store: &mut Store<'_>, id: &[u8], mut stored: &[u8]| {
                let row = decode_row(&mut stored)?;
                if is_last {
                    store.delete(Space::Buffer, id);
                    self.consumer.consume(key, time, row, store)?;
                } else {
                    self.consumer.add_peer(key, time, &row, store)?;
                }
                Ok(true)
            };
            if !store.resume_each(Space::Buffer, (&rows, &rows), &mut cursor.next, visit)? {
                store.pause(cursor);
                break;
            }
            cursor.matches += 1;
        }
        Ok(())
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let waiting = store.scan(Space::Buffer, key, key, limit)?;
        waiting
            .iter()
            .map(|(_, stored)| decode_row(&mut &stored[..]))
            .collect()
    }

    fn has_details(&self) -> bool {
        self.consumer.has_details()
    }

    fn emits_at_timers(&self) -> bool {
        self.time != Time::Processing
    }

    fn uses_processing_time(&self) -> bool {
        self.time == Time::Processing
    }
}

/// `ORDER BY` on a time attribute, which has one key.
pub(super) struct Sort;

impl Consumer for Sort {
    fn accepts_delayed(&self, _: &[u8], time: i64, store: &mut Store<'_>) -> Result<bool> {
        Ok(time > store.fired())
    }

    fn consume(&self, _: &[u8], _: i64, row: Row, store: &mut Store<'_>) -> Result {
        store.output.emit(ChangeKind::Insert, row);
        Ok(())
    }

    fn has_details(&self) -> bool {
        false
    }
}
