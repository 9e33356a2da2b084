//! A partition log segment's sparse offset and time index, with one entry per [`INDEX_INTERVAL_BYTES`].

use quorate_kafka::BatchHeader;

use crate::{Millis, Offset};

/// The distance between index entries.
pub const INDEX_INTERVAL_BYTES: u64 = 64 << 10;

quorate_kafka::message! {
    /// An index entry, which points to a batch.
    struct IndexEntry {
        /// The offset of its first record.
        offset: i64,
        /// Its byte position in the segment.
        position: i64,
        /// The largest timestamp before it in the segment.
        max_timestamp_before: i64,
    }

    /// The index of a segment. The first entry points to the first batch.
    struct Index {
        /// The entries, in offset order.
        entries: Vec<IndexEntry>,
        /// The largest timestamp in the segment.
        max_timestamp: i64 = i64::MIN,
    }
}

impl Index {
    /// Indexes the batch that was appended at `position`.
    pub fn append(&mut self, position: u64, header: &BatchHeader) {
        let due = self
            .entries
            .last()
            .map(|mark| mark.position as u64 + INDEX_INTERVAL_BYTES);
        if due.is_none_or(|due| position >= due) {
            self.entries.push(IndexEntry {
                offset: header.base_offset,
                position: position as i64,
                max_timestamp_before: self.max_timestamp,
            });
        }
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
    }

    /// Keeps only entries that are at least `interval` bytes apart. Returns how many it removed.
    pub fn thin(&mut self, interval: u64) -> usize {
        let before = self.entries.len();
        self.entries
            .dedup_by(|entry, kept| entry.position < kept.position + interval as i64);
        self.entries.shrink_to_fit();
        before - self.entries.len()
    }

    /// The last entry at or before `offset`. The offset's batch starts within the segment's `index_reach` of it.
    pub fn before(&self, offset: Offset) -> Option<&IndexEntry> {
        self.last(|mark| mark.offset <= offset)
    }

    /// The last entry at or before a byte position.
    pub fn before_position(&self, position: u64) -> Option<&IndexEntry> {
        self.last(|mark| mark.position as u64 <= position)
    }

    /// The last entry before which all records are older than `time`.
    pub fn before_time(&self, time: Millis) -> Option<&IndexEntry> {
        self.last(|mark| mark.max_timestamp_before < time)
    }

    fn last(&self, is_before: impl Fn(&IndexEntry) -> bool) -> Option<&IndexEntry> {
        let after = self.entries.partition_point(is_before);
        self.entries.get(after.checked_sub(1)?)
    }
}
