//! `OVER` aggregates in any order, or on updating rows. A change updates the rows behind it.
//!
//! A key's rows are details in sort order. Each holds the frame before it, so the recomputation
//! starts at the changed row's peers. A frame with details cannot be copied, and starts again at
//! the first row. The key's record is the frame behind the last row that was visited.

use quorate_stream_sql::{Row, SortKey};

use super::frame::{FrameAggregates, FrameState};
use crate::change::Change;
use crate::codec::{decode_row, encode_row, encode_sort_keys, row_bytes, with_ints};
use crate::keyed::KeyedOperator;
use crate::store::{Cursor, Result, Space, Store};

// Prefixes of a key's details.
const ROWS: i64 = 0;
const FRAME: i64 = 1;

pub(super) struct UpdatingOver {
    pub keys: Vec<SortKey>,
    pub frames: FrameAggregates,
}

struct StoredRow {
    row: Row,
    /// Empty until the row is emitted, and while one of them overflows.
    results: Row,
    frame_before: Vec<u8>,
}

impl StoredRow {
    fn decode(mut stored: &[u8]) -> Result<Self> {
        Ok(Self {
            row: decode_row(&mut stored)?,
            results: decode_row(&mut stored)?,
            frame_before: stored.to_vec(),
        })
    }

    fn save(&self, id: &[u8], store: &mut Store<'_>) {
        let mut stored = row_bytes(&self.row);
        encode_row(&self.results, &mut stored);
        stored.extend_from_slice(&self.frame_before);
        store.put(Space::Details, id, &stored);
    }

    fn output(&self) -> Option<Row> {
        (!self.results.is_empty()).then(|| [&self.row[..], &self.results].concat())
    }
}

impl UpdatingOver {
    /// The prefix of the rows that tie with this one.
    fn peers(&self, key: &[u8], row: &Row) -> Vec<u8> {
        let mut prefix = with_ints(key, &[ROWS]);
        encode_sort_keys(row, &self.keys, &mut prefix);
        prefix
    }

    /// Stores or removes the row, and moves the frame back. Returns where the recomputation starts.
    fn begin(
        &self,
        key: &[u8],
        change: &Change,
        frame: &mut Option<Vec<u8>>,
        store: &mut Store<'_>,
    ) -> Result<Vec<u8>> {
        let rows = with_ints(key, &[ROWS]);
        let peers = self.peers(key, &change.row);
        if self.frames.has_details() {
            store.delete_details(&with_ints(key, &[FRAME]))?;
            *frame = None;
        } else if let Some((_, next)) = store.scan(Space::Details, &peers, &rows, 1)?.pop() {
            *frame = Some(StoredRow::decode(&next)?.frame_before);
        }
        if change.kind.is_retraction() {
            let mut wanted = Some(row_bytes(&change.row));
            store.for_each(Space::Details, &peers, &peers, |store, id, stored| {
                if wanted.take_if(|row| stored.starts_with(row)).is_some() {
                    store.delete(Space::Details, id);
                    let emitted = StoredRow::decode(stored)?.output();
                    store.output.replace(emitted, None);
                }
                Ok(())
            })?;
        } else {
            let row = StoredRow {
                row: change.row.clone(),
                results: Vec::new(),
                frame_before: Vec::new(),
            };
            row.save(&with_ints(&peers, &[store.next_sequence()]), store);
        }
        Ok(if self.frames.has_details() {
            rows
        } else {
            peers
        })
    }

    /// Returns false to pause. `cursor.outer` is the prefix of the last peers in the frame.
    fn recompute(
        &self,
        key: &[u8],
        frame: &mut FrameState,
        cursor: &mut Cursor,
        store: &mut Store<'_>,
    ) -> Result<bool> {
        let rows = with_ints(key, &[ROWS]);
        let owner = with_ints(key, &[FRAME]);
        store.resume_each(
            Space::Details,
            (&rows, &rows),
            &mut cursor.next,
            |store, id, stored| {
                let mut current = StoredRow::decode(stored)?;
                current.frame_before = frame.to_bytes();
                let peers = self.peers(key, &current.row);
                if !self.frames.has_peers() {
                    self.frames.push(frame, 0, &current.row, &owner, store)?;
                } else if cursor.outer != peers {
                    store.for_each(Space::Details, &peers, &peers, |store, _, mut peer| {
                        self.frames
                            .push(frame, 0, &decode_row(&mut peer)?, &owner, store)
                    })?;
                    cursor.outer = peers;
                }
                let old = current.output();
                let new = self.frames.append_results(current.row.clone(), frame);
                let new = new.or_reject(store.output);
                current.results = new
                    .as_ref()
                    .map_or_default(|row| row[current.row.len()..].to_vec());
                if old != new {
                    store.output.replace(old, new);
                }
                current.save(id, store);
                Ok(true)
            },
        )
    }
}

impl KeyedOperator for UpdatingOver {
    fn process(&self, _: usize, key: &[u8], change: Change, store: &mut Store<'_>) -> Result {
        let mut cursor = store.take_cursor();
        let mut stored = store.record(0, key)?;
        if cursor.next.is_empty() {
            cursor.next = self.begin(key, &change, &mut stored, store)?;
        }
        let mut frame = self.frames.decode_or_empty(stored)?;
        let is_done = self.recompute(key, &mut frame, &mut cursor, store)?;
        if is_done && frame.is_empty() {
            store.delete(Space::Records, key);
        } else {
            store.put_record(0, key, |out| out.extend(frame.to_bytes()));
        }
        if is_done {
            Ok(())
        } else {
            store.pause_row(0, &change, cursor)
        }
    }

    fn lookup(&self, key: &[u8], limit: usize, store: &mut Store<'_>) -> Result<Vec<Row>> {
        let rows = with_ints(key, &[ROWS]);
        let stored = store.scan(Space::Details, &rows, &rows, limit)?;
        stored
            .iter()
            .filter_map(|(_, it)| StoredRow::decode(it).map(|it| it.output()).transpose())
            .collect()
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
