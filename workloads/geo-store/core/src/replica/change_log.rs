//! The change log: the storage keys of a partition's recently written rows, kept in memory so that
//! anti-entropy finds the rows that a peer has missed without a scan.
//!
//! Invariant: a row with a dot that `unlisted` does not cover is in a segment whose `updates` cover
//! that dot.

use std::collections::VecDeque;

use super::codec::{Decoder, put_bytes};
use super::entry::Entry;
use super::row::Row;
use crate::causal::VersionVector;

/// The log grows and shrinks in segments of at most this size, unless one key is longer.
const SEGMENT_BYTES: usize = 4096;
/// The most bytes that a key's length takes.
const LENGTH_BYTES: usize = 4;

struct Segment {
    /// Length-prefixed, with repeats.
    keys: Vec<u8>,
    /// Covers the dots that those rows had when they were written.
    updates: VersionVector,
}

pub struct ChangeLog {
    /// Oldest first.
    segments: VecDeque<Segment>,
    /// The capacity of all segments.
    bytes: usize,
    max_bytes: usize,
    /// Covers the dots of the rows that the log has dropped or never listed.
    unlisted: VersionVector,
}

impl ChangeLog {
    pub fn new(max_bytes: usize) -> Self {
        Self {
            segments: VecDeque::new(),
            bytes: 0,
            max_bytes,
            unlisted: VersionVector::default(),
        }
    }

    pub fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    /// Lists a written row. Drops the oldest segments if the log is then too large.
    pub fn record(&mut self, key: &[u8], row: &Row) {
        if row.entries.is_empty() || self.max_bytes == 0 {
            return add_dots(&mut self.unlisted, row);
        }
        let needed = key.len() + LENGTH_BYTES;
        let is_full = |last: &Segment| last.keys.len() + needed > last.keys.capacity();
        if self.segments.back().is_none_or(is_full) {
            let keys = Vec::with_capacity((self.max_bytes / 8).min(SEGMENT_BYTES).max(needed));
            self.bytes += keys.capacity();
            let updates = VersionVector::default();
            self.segments.push_back(Segment { keys, updates });
        }
        let last = self.segments.back_mut().expect("a segment is open");
        put_bytes(&mut last.keys, key);
        add_dots(&mut last.updates, row);
        while self.bytes > self.max_bytes {
            let oldest = self.segments.pop_front().expect("segments hold the bytes");
            self.bytes -= oldest.keys.capacity();
            self.unlisted.join(&oldest.updates);
        }
    }

    /// Notes a stored row at a start, and lists it if it has an update that is not `stable`.
    pub fn load(&mut self, key: &[u8], row: &Row, stable: &VersionVector) {
        if row.has_update_beyond(stable) {
            self.record(key, row);
        } else {
            add_dots(&mut self.unlisted, row);
        }
    }

    /// Drops the segments whose updates every replica has.
    pub fn forget_stable(&mut self, stable: &VersionVector) {
        self.segments.retain(|segment| {
            let is_stable = stable.dominates(&segment.updates);
            if is_stable {
                self.bytes -= segment.keys.capacity();
                self.unlisted.join(&segment.updates);
            }
            !is_stable
        });
    }

    /// The keys of at least the rows with an update beyond `since`, unordered and with repeats.
    /// `None` if the log does not reach back that far.
    pub fn keys_since(&self, since: &VersionVector) -> Option<Vec<&[u8]>> {
        if !since.dominates(&self.unlisted) {
            return None;
        }
        let mut keys = Vec::new();
        for segment in &self.segments {
            if !since.dominates(&segment.updates) {
                let mut input = Decoder::new(&segment.keys);
                keys.extend(std::iter::from_fn(|| input.slice()));
            }
        }
        Some(keys)
    }
}

fn add_dots(version: &mut VersionVector, row: &Row) {
    for dot in row.entries.iter().flat_map(Entry::dots) {
        version.advance(dot);
    }
}
