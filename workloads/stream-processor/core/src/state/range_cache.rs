//! Complete copies of the small key ranges that operators scan.
//!
//! Windows and joins scan a few entries per key, and a RocksDB iterator costs more than all their
//! other work. A range is the keys of one slot and key group that have the same first byte, such
//! as a node's timers or its panes.
//!
//! # Invariant
//! A cached range equals the state at the latest barrier, so a key that it lacks did not exist.

use std::collections::BTreeMap;
use std::ops::Bound;

use quorate_store::{Read, StateError};

use super::delta::{self, Delta};
use super::keys::{self, PREFIX_BYTES};
use crate::group_set::KEY_GROUPS;

/// The cache belongs to the fixed part of a member's memory, whatever its state buffer.
const MAX_BYTES: usize = 8 << 20;

/// The bytes that the keys of a range share.
type Prefix = [u8; PREFIX_BYTES + 1];

#[derive(Default)]
struct Range {
    /// Has no deletions.
    entries: Delta,
    bytes: usize,
}

impl Range {
    /// Applies the changes that have the prefix. `None` once the range exceeds `max_bytes`.
    fn updated(mut self, prefix: &Prefix, changes: &Delta, max_bytes: usize) -> Option<Self> {
        let from = changes.range::<[u8], _>((Bound::Included(&prefix[..]), Bound::Unbounded));
        for (key, value) in from.take_while(|(key, _)| key.starts_with(prefix)) {
            match value {
                _ if self.bytes > max_bytes => break,
                Some(value) => delta::set(&mut self.entries, key, Some(value), &mut self.bytes),
                None => delta::remove(&mut self.entries, key, &mut self.bytes),
            }
        }
        (self.bytes <= max_bytes).then_some(self)
    }
}

pub struct RangeCache {
    /// By key group. `None` is a range that was too large.
    groups: Vec<BTreeMap<Prefix, Option<Range>>>,
    free_bytes: usize,
    /// Bounds what is read in vain from a large range.
    max_load_bytes: usize,
    /// The key group whose large ranges were last tried again.
    retried: usize,
}

impl RangeCache {
    pub fn new(max_bytes: usize) -> Self {
        let max_bytes = max_bytes.min(MAX_BYTES);
        Self {
            groups: (0..KEY_GROUPS).map(|_| BTreeMap::new()).collect(),
            free_bytes: max_bytes,
            max_load_bytes: max_bytes / KEY_GROUPS,
            retried: 0,
        }
    }

    /// The entries of the range that `key` is in.
    pub fn get(&self, key: &[u8]) -> Option<&Delta> {
        let prefix: &Prefix = key.first_chunk()?;
        let range = self.groups[keys::group_of(key)].get(prefix)?.as_ref()?;
        Some(&range.entries)
    }

    /// The entries of the range that covers a scan, read at the first call. `sealed` are the key
    /// group's changes that the store may lack.
    pub fn load(
        &mut self,
        from: &[u8],
        to: &[u8],
        store: &dyn Read,
        sealed: &Delta,
    ) -> Result<Option<&Delta>, StateError> {
        let Some(prefix): Option<&Prefix> = from.first_chunk() else {
            return Ok(None);
        };
        let mut end = *prefix;
        end[PREFIX_BYTES] = end[PREFIX_BYTES].saturating_add(1);
        if to > &end[..] {
            return Ok(None);
        }
        let ranges = &mut self.groups[keys::group_of(from)];
        if !ranges.contains_key(prefix) {
            let max_bytes = self.max_load_bytes.min(self.free_bytes);
            let mut range = Range::default();
            store.scan(prefix, &end, &mut |key, value| {
                delta::set(&mut range.entries, key, Some(value), &mut range.bytes);
                range.bytes <= max_bytes
            })?;
            let range = range.updated(prefix, sealed, max_bytes);
            self.free_bytes -= range.as_ref().map_or(0, |it| it.bytes);
            ranges.insert(*prefix, range);
        }
        Ok(self.get(from))
    }

    /// Applies an epoch's changes, by key group, and evicts the ranges that no longer fit.
    pub fn advance(&mut self, deltas: &[Delta]) {
        // A range may have shrunk. One key group per epoch keeps the reads in vain short.
        self.retried = (self.retried + 1) % KEY_GROUPS;
        self.groups[self.retried].retain(|_, range| range.is_some());
        for (ranges, changes) in self.groups.iter_mut().zip(deltas) {
            for (prefix, cached) in ranges {
                if let Some(range) = cached.take() {
                    self.free_bytes += range.bytes;
                    *cached = range.updated(prefix, changes, self.free_bytes);
                    self.free_bytes -= cached.as_ref().map_or(0, |it| it.bytes);
                }
            }
        }
    }

    pub fn evict(&mut self, group: usize) {
        let ranges = std::mem::take(&mut self.groups[group]).into_values();
        self.free_bytes += ranges.flatten().map(|it| it.bytes).sum::<usize>();
    }
}
