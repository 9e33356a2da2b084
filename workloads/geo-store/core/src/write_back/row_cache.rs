//! A row cache with CLOCK eviction, which never evicts a dirty row.

use std::hash::BuildHasher;
use std::ops::Range;

use foldhash::quality::RandomState;
use hashbrown::HashTable;

use super::slab::{self, RowState, Slab, Slot};

/// Larger rows are left to the block cache.
const MAX_ROW_BYTES: usize = 1024;
/// The memory of a row's index entry, at the table's average load.
const INDEX_ENTRY_BYTES: usize = 16;

/// Whether a row is small enough to be cached.
pub fn fits(key: &[u8], value: &[u8]) -> bool {
    key.len() + value.len() <= MAX_ROW_BYTES
}

#[derive(Default)]
pub struct RowCache {
    /// Each slot with its key's hash, so that the table grows without reading the rows.
    index: HashTable<(u32, Slot)>,
    hasher: RandomState,
    slab: Slab,
    hand: Slot,
    bytes: usize,
    dirty_bytes: usize,
    max_bytes: usize,
}

impl RowCache {
    pub fn new(max_bytes: usize) -> Self {
        Self {
            // The rest is for pages that are partly empty.
            max_bytes: max_bytes.min(slab::MAX_BYTES / 2),
            ..Self::default()
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// [`Self::bytes`], from the rows themselves.
    #[cfg(test)]
    pub fn count_bytes(&self) -> usize {
        self.slab.slots().map(|slot| self.row_bytes(slot)).sum()
    }

    pub fn dirty_bytes(&self) -> usize {
        self.dirty_bytes
    }

    /// A row's key and value.
    pub fn row(&self, slot: Slot) -> (&[u8], &[u8]) {
        self.slab.row(slot)
    }

    /// The state of the row that is now in a slot.
    pub fn state(&self, slot: Slot) -> RowState {
        self.slab.state(slot)
    }

    pub fn find(&self, key: &[u8]) -> Option<Slot> {
        let hash = self.hash(key);
        let is_match = |it: &(u32, Slot)| it.0 == hash && self.row(it.1).0 == key;
        self.index.find(widen(hash), is_match).map(|it| it.1)
    }

    /// The slots of the keys in any of these ranges. Reads all rows once.
    pub fn find_ranges(&self, mut ranges: Vec<Range<&[u8]>>) -> Vec<Slot> {
        ranges.sort_unstable_by_key(|range| range.start);
        // Of the ranges that start up to a key, the last one must reach the furthest.
        ranges.dedup_by(|next, previous| next.end <= previous.end);
        let is_in_range = |slot: &Slot| {
            let (key, _) = self.row(*slot);
            let started = ranges.partition_point(|range| range.start <= key);
            ranges[..started]
                .last()
                .is_some_and(|range| key < range.end)
        };
        self.slab.slots().filter(is_in_range).collect()
    }

    /// Returns a value, and delays its eviction.
    pub fn read(&mut self, key: &[u8]) -> Option<&[u8]> {
        let slot = self.find(key)?;
        self.slab.header_mut(slot).is_referenced = true;
        Some(self.row(slot).1)
    }

    pub fn dirty_value(&self, key: &[u8]) -> Option<&[u8]> {
        let slot = self.find(key)?;
        self.state(slot).is_dirty().then(|| self.row(slot).1)
    }

    /// Stores a row that [`fits`], and returns its slot, which changes with its size. `found` is
    /// the result of [`Self::find`].
    pub fn put(&mut self, found: Option<Slot>, key: &[u8], value: &[u8], state: RowState) -> Slot {
        let row_bytes = key.len() + value.len();
        let slot = match found {
            Some(slot) if self.slab.suits(slot, row_bytes) => slot,
            Some(slot) => {
                self.remove(slot);
                self.allocate(key, row_bytes)
            }
            None => self.allocate(key, row_bytes),
        };
        self.dirty_bytes -= self.dirty_row_bytes(slot);
        self.slab.write(slot, key, value, state);
        self.dirty_bytes += self.dirty_row_bytes(slot);
        self.evict();
        slot
    }

    pub fn mark_clean(&mut self, slot: Slot) {
        self.dirty_bytes -= self.dirty_row_bytes(slot);
        self.slab.header_mut(slot).state = RowState::Written;
    }

    pub fn remove(&mut self, slot: Slot) {
        let hash = widen(self.hash(self.row(slot).0));
        let entry = self.index.find_entry(hash, |it| it.1 == slot);
        entry.expect("every row is in the index").remove();
        self.bytes -= self.row_bytes(slot);
        self.dirty_bytes -= self.dirty_row_bytes(slot);
        self.slab.free(slot);
    }

    /// Evicts rows down to the size limit, but leaves a sixteenth of it to clean ones. The hand
    /// would otherwise pass all dirty rows for each eviction.
    pub fn evict(&mut self) {
        while self.bytes > self.max_bytes.max(self.dirty_bytes + self.max_bytes / 16) {
            self.hand = self.slab.after(self.hand);
            if self.state(self.hand) == RowState::Written
                && !std::mem::take(&mut self.slab.header_mut(self.hand).is_referenced)
            {
                self.remove(self.hand);
            }
        }
    }

    fn row_bytes(&self, slot: Slot) -> usize {
        self.slab.bytes(slot) + INDEX_ENTRY_BYTES
    }

    fn dirty_row_bytes(&self, slot: Slot) -> usize {
        if self.state(slot).is_dirty() {
            self.row_bytes(slot)
        } else {
            0
        }
    }

    fn allocate(&mut self, key: &[u8], row_bytes: usize) -> Slot {
        let slot = self.slab.allocate(row_bytes);
        let hash = self.hash(key);
        self.index
            .insert_unique(widen(hash), (hash, slot), |it| widen(it.0));
        self.bytes += self.row_bytes(slot);
        slot
    }

    fn hash(&self, key: &[u8]) -> u32 {
        self.hasher.hash_one(key) as u32
    }
}

/// The table uses both the lowest and the highest bits of a hash.
fn widen(hash: u32) -> u64 {
    (u64::from(hash) << 32) | u64::from(hash)
}
