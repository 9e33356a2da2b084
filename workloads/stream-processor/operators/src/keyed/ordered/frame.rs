//! Aggregates over the frame of an `OVER` window, as it slides over ordered rows.
//!
//! A bounded frame keeps its rows in a queue of details, and retracts each as it leaves.

use std::ops::Range;

use quorate_stream_sql::{AggregateCall, Frame, Node, Row, Value};

use crate::change::{Change, ChangeKind};
use crate::codec::{decode_int, decode_row, encode_row, with_ints};
use crate::keyed::accumulator::{Accumulator, Aggregates};
use crate::keyed::result_row::ResultRow;
use crate::store::{Result, Space, Store, missing_entry};

/// The prefix of the queue. Those of the calls' details are not negative.
const QUEUE: i64 = -1;

pub(super) struct FrameAggregates {
    pub frame: Frame,
    aggregates: Aggregates,
}

pub(super) struct FrameState {
    /// The time of the last row.
    pub time: i64,
    /// The numbers of the rows in the queue.
    queue: Range<i64>,
    accumulator: Accumulator,
}

impl FrameState {
    pub fn is_empty(&self) -> bool {
        self.accumulator.rows == 0
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut stored = with_ints(&[], &[self.time, self.queue.start, self.queue.end]);
        self.accumulator.encode(&mut stored);
        stored
    }
}

pub(super) fn is_bounded(frame: Frame) -> bool {
    matches!(frame, Frame::Rows(Some(_)) | Frame::Range(Some(_)))
}

impl FrameAggregates {
    pub fn new(frame: Frame, calls: &[AggregateCall], input: &Node, node: &Node) -> Self {
        Self {
            frame,
            aggregates: Aggregates::without_key(
                calls,
                input.columns.len(),
                is_bounded(frame),
                input,
                node,
            ),
        }
    }

    /// Whether a frame includes the later rows that tie with its row.
    pub fn has_peers(&self) -> bool {
        matches!(self.frame, Frame::Range(_))
    }

    pub fn has_details(&self) -> bool {
        is_bounded(self.frame) || self.aggregates.has_details()
    }

    pub fn decode_or_empty(&self, stored: Option<Vec<u8>>) -> Result<FrameState> {
        let Some(mut stored) = stored.as_deref() else {
            return Ok(FrameState {
                time: i64::MIN,
                queue: 0..0,
                accumulator: self.aggregates.empty(),
            });
        };
        Ok(FrameState {
            time: decode_int(&mut stored)?,
            queue: decode_int(&mut stored)?..decode_int(&mut stored)?,
            accumulator: self.aggregates.decode(stored)?,
        })
    }

    /// Moves the end of the frame to the next row. `owner` is the prefix of the details.
    pub fn push(
        &self,
        state: &mut FrameState,
        time: i64,
        row: &[Value],
        owner: &[u8],
        store: &mut Store<'_>,
    ) -> Result {
        state.time = time;
        if is_bounded(self.frame) {
            self.evict(state, owner, store)?;
            let mut stored = with_ints(&[], &[time]);
            encode_row(row, &mut stored);
            store.put(
                Space::Details,
                &with_ints(owner, &[QUEUE, state.queue.end]),
                &stored,
            );
            state.queue.end += 1;
        }
        self.aggregates.apply(
            &mut state.accumulator,
            &Change {
                kind: ChangeKind::Insert,
                row: row.to_vec(),
            },
            owner,
            store,
        )
    }

    fn evict(&self, state: &mut FrameState, owner: &[u8], store: &mut Store<'_>) -> Result {
        while !state.queue.is_empty() {
            if matches!(self.frame, Frame::Rows(Some(rows)) if state.accumulator.rows <= rows) {
                break;
            }
            let id = with_ints(owner, &[QUEUE, state.queue.start]);
            let stored = store.get(Space::Details, &id)?.ok_or_else(missing_entry)?;
            let stored = &mut &stored[..];
            let time = decode_int(stored)?;
            // A row from the future, left by a lowered watermark, must not block the queue.
            if matches!(self.frame, Frame::Range(Some(length)) if (state.time - time).abs() <= length)
            {
                break;
            }
            store.delete(Space::Details, &id);
            state.queue.start += 1;
            self.aggregates.apply(
                &mut state.accumulator,
                &Change {
                    kind: ChangeKind::Delete,
                    row: decode_row(stored)?,
                },
                owner,
                store,
            )?;
        }
        Ok(())
    }

    pub fn append_results(&self, row: Row, state: &FrameState) -> ResultRow {
        self.aggregates.append_results(row, &state.accumulator)
    }
}
