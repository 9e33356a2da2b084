//! A segment's sparse offset and time index, with one entry per [`INDEX_INTERVAL_BYTES`].

use quorate_kafka::BatchHead;

use crate::{Millis, Offset};

/// The distance between index entries.
pub const EVERY: u64 = 64 << 10;

quorate_kafka::message! {
    /// An index entry, which points to a batch.
    struct Mark {
        /// The offset of its first record.
        offset: i64,
        /// Its byte position in the segment.
        position: i64,
        /// The largest timestamp before it in the segment.
        newest_before: i64,
    }

    /// The index of a segment. The first entry points to the first batch.
    struct Index {
        /// The entries, in offset order.
        marks: Vec<Mark>,
        /// The largest timestamp in the segment.
        newest: i64 = i64::MIN,
    }
}

impl Index {
    /// Indexes the batch that was appended at `position`.
    pub fn learn(&mut self, position: u64, head: &BatchHead) {
        let due = self.marks.last().map(|mark| mark.position as u64 + EVERY);
        if due.is_none_or(|due| position >= due) {
            self.marks.push(Mark {
                offset: head.base_offset,
                position: position as i64,
                newest_before: self.newest,
            });
        }
        self.newest = self.newest.max(head.newest_timestamp);
    }

    /// The last entry at or before `offset`. The offset's batch starts less than [`INDEX_INTERVAL_BYTES`] after it.
    pub fn before(&self, offset: Offset) -> Option<&Mark> {
        self.last(|mark| mark.offset <= offset)
    }

    /// The last entry before which all records are older than `time`.
    pub fn before_time(&self, time: Millis) -> Option<&Mark> {
        self.last(|mark| mark.newest_before < time)
    }

    fn last(&self, is_before: impl Fn(&Mark) -> bool) -> Option<&Mark> {
        let after = self.marks.partition_point(is_before);
        self.marks.get(after.checked_sub(1)?)
    }
}
