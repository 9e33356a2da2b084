//! The records of a partition that are decoded, but wait for earlier ones of other partitions.
//!
//! They count as unread: checkpoints and watermarks use the cursor before the first of them.

use std::collections::VecDeque;

use quorate_stream_processor_operators::{Change, eval};
use quorate_stream_sql::Source;

use super::FAR_AHEAD_MS;
use super::batch::ReadBatch;
use crate::connectors::dead_letter::BadRecord;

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
    pub changes: Vec<Change>,
    pub bad_record: Option<Box<BadRecord>>,
    bytes: usize,
}

pub(super) struct ReadAhead {
    pub records: VecDeque<Decoded>,
    /// The time of the last decoded record.
    pub time: i64,
    bytes: usize,
}

impl ReadAhead {
    pub fn new() -> Self {
        Self {
            records: VecDeque::new(),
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
        let changes = Vec::from_iter(batch.changes.drain(..));
        let time = match by {
            MergeBy::RecordTimestamp => batch.timestamp,
            MergeBy::EventTime => changes.last().and_then(|change| {
                let time = eval(source.event_time.as_ref()?, &change.row, batch.now);
                time.ok()?.as_millis()
            }),
        };
        // A wrong date must not send the rest of its partition to the end of the backlog.
        if let Some(time) = time.filter(|time| *time <= batch.now + FAR_AHEAD_MS) {
            self.time = self.time.max(time);
        }
        let bytes = size_of::<Decoded>() * changes.len().max(1) + std::mem::take(&mut batch.bytes);
        self.bytes += bytes;
        self.records.push_back(Decoded {
            before,
            time: self.time,
            timestamp: batch.timestamp.take(),
            changes,
            bad_record: batch.bad_records.pop().map(Box::new),
            bytes,
        });
    }

    pub fn pop(&mut self) -> Option<Decoded> {
        let record = self.records.pop_front()?;
        self.bytes -= record.bytes;
        Some(record)
    }
}
