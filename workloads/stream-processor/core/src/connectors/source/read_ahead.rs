//! The records of a partition that are decoded, but wait for earlier ones of other partitions.
//!
//! They count as unread: checkpoints and watermarks use the cursor before the first of them.

use std::collections::VecDeque;
use std::collections::vec_deque::Drain;

use quorate_stream_processor_operators::{Change, eval_millis};
use quorate_stream_sql::Source;

use super::FAR_AHEAD_MS;
use super::batch::ReadBatch;
use crate::connectors::dead_letter::BadRecord;

/// The memory of a queued row beyond its encoded size.
const ROW_OVERHEAD: usize = 96;

/// What partitions are merged by.
#[derive(Clone, Copy)]
pub(super) enum MergeBy {
    EventTime,
    RecordTimestamp,
}

/// A partition's state between two records.
#[derive(Clone, Copy)]
pub(in crate::connectors) struct Cursor {
    pub next: i64,
    pub watermark: i64,
    pub watermark_offset: Option<i64>,
}

pub(in crate::connectors) struct Decoded {
    pub before: Cursor,
    /// The highest time in the partition so far, so that merging keeps the partition's order.
    pub time: i64,
    pub timestamp: Option<i64>,
    pub bad_record: Option<Box<BadRecord>>,
    /// Number of its changes.
    changes: usize,
    bytes: usize,
}

pub(super) struct ReadAhead {
    pub records: VecDeque<Decoded>,
    /// The changes of all `records`.
    changes: VecDeque<Change>,
    /// The time of the last decoded record.
    pub time: i64,
    bytes: usize,
}

impl ReadAhead {
    pub fn new() -> Self {
        Self {
            records: VecDeque::new(),
            changes: VecDeque::new(),
            time: i64::MIN,
            bytes: 0,
        }
    }

    pub fn has_room(&self, max_bytes: usize) -> bool {
        // The consumer stays before a blocking record, and would deliver it again.
        self.records.back().is_none_or(|last| {
            self.bytes < max_bytes && last.bad_record.as_ref().is_none_or(|it| !it.blocks)
        })
    }

    /// Takes the only record of `batch`.
    pub fn push(&mut self, before: Cursor, batch: &mut ReadBatch, source: &Source, by: MergeBy) {
        let changes = batch.changes.len();
        let time = match by {
            MergeBy::RecordTimestamp => batch.timestamp,
            MergeBy::EventTime => batch.changes.last().and_then(|change| {
                eval_millis(source.event_time.as_ref()?, &change.row, batch.now).ok()?
            }),
        };
        // A wrong date must not send the rest of its partition to the end of the backlog.
        if let Some(time) = time.filter(|time| *time <= batch.now + FAR_AHEAD_MS) {
            self.time = self.time.max(time);
        }
        let bytes = ROW_OVERHEAD * changes.max(1) + std::mem::take(&mut batch.bytes);
        self.bytes += bytes;
        self.changes.extend(batch.changes.drain(..));
        self.records.push_back(Decoded {
            before,
            time: self.time,
            timestamp: batch.timestamp.take(),
            changes,
            bad_record: batch.bad_records.pop().map(Box::new),
            bytes,
        });
    }

    pub fn pop(&mut self) -> Option<(Decoded, Drain<'_, Change>)> {
        let record = self.records.pop_front()?;
        self.bytes -= record.bytes;
        let changes = self.changes.drain(..record.changes);
        Some((record, changes))
    }
}
