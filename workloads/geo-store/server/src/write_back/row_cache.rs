//! A row cache with CLOCK eviction, which never evicts a dirty row.

use std::hash::BuildHasher;

use foldhash::quality::RandomState;
use hashbrown::HashTable;

/// Larger rows are left to the block cache.
const MAX_ROW_BYTES: usize = 1024;
/// The memory of a row besides its key and value: its slot, its index entry and allocator padding.
const ROW_OVERHEAD_BYTES: usize = 48;
/// Keeps the number of rows within a [`Slot`].
const MAX_ROWS: usize = 1 << 31;

/// Where a row stays until it is removed.
pub type Slot = u32;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RowState {
    /// The slot is unused.
    #[default]
    Free,
    /// Clean, and not written since it was cached.
    Read,
    /// Clean, and likely to be written again.
    Written,
    /// Only the log's record at this position has the value.
    Dirty(u16),
}

#[derive(Default)]
pub struct Row {
    /// The key, followed by the value.
    data: Box<[u8]>,
    key_length: u16,
    pub state: RowState,
    is_referenced: bool,
}

impl Row {
    pub fn key(&self) -> &[u8] {
        &self.data[..usize::from(self.key_length)]
    }

    pub fn value(&self) -> &[u8] {
        &self.data[usize::from(self.key_length)..]
    }

    pub fn is_dirty(&self) -> bool {
        matches!(self.state, RowState::Dirty(_))
    }

    fn bytes(&self) -> usize {
        self.data.len() + ROW_OVERHEAD_BYTES
    }

    fn dirty_bytes(&self) -> usize {
        if self.is_dirty() { self.bytes() } else { 0 }
    }
}

/// Whether a row is small enough to be cached.
pub fn fits(key: &[u8], value: &[u8]) -> bool {
    key.len() + value.len() <= MAX_ROW_BYTES
}

#[derive(Default)]
pub struct RowCache {
    /// Each slot with its key's hash, so that the table grows without reading the rows.
    index: HashTable<(u32, Slot)>,
    hasher: RandomState,
    rows: Vec<Row>,
    free: Vec<Slot>,
    hand: usize,
    bytes: usize,
    dirty_bytes: usize,
    max_bytes: usize,
}

impl RowCache {
    pub fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes: max_bytes.min(MAX_ROWS.saturating_mul(ROW_OVERHEAD_BYTES)),
            ..Self::default()
        }
    }

    #[cfg(test)]
    pub fn bytes(&self) -> usize {
        let used = self.rows.iter().filter(|it| it.state != RowState::Free);
        used.map(Row::bytes).sum()
    }

    pub fn dirty_bytes(&self) -> usize {
        self.dirty_bytes
    }

    pub fn row(&self, slot: Slot) -> &Row {
        &self.rows[slot as usize]
    }

    pub fn find(&self, key: &[u8]) -> Option<Slot> {
        let hash = self.hash(key);
        let is_match = |it: &(u32, Slot)| it.0 == hash && self.row(it.1).key() == key;
        self.index.find(widen(hash), is_match).map(|it| it.1)
    }

    /// The slots of the keys in `start..end`. Reads all rows.
    pub fn find_range(&self, start: &[u8], end: &[u8]) -> Vec<Slot> {
        let rows = (0..).zip(&self.rows);
        rows.filter(|(_, row)| row.state != RowState::Free && (start..end).contains(&row.key()))
            .map(|(slot, _)| slot)
            .collect()
    }

    /// Returns a value, and delays its eviction.
    pub fn read(&mut self, key: &[u8]) -> Option<&[u8]> {
        let slot = self.find(key)?;
        let row = &mut self.rows[slot as usize];
        row.is_referenced = true;
        Some(row.value())
    }

    pub fn dirty_value(&self, key: &[u8]) -> Option<&[u8]> {
        let row = self.row(self.find(key)?);
        row.is_dirty().then(|| row.value())
    }

    /// Stores a row that [`fits`]. `found` is the result of [`Self::find`].
    pub fn put(&mut self, found: Option<Slot>, key: &[u8], value: &[u8], state: RowState) -> Slot {
        let slot = found.unwrap_or_else(|| self.allocate(key));
        let row = &mut self.rows[slot as usize];
        self.bytes -= row.bytes();
        self.dirty_bytes -= row.dirty_bytes();
        if found.is_some() && row.value().len() == value.len() {
            row.data[key.len()..].copy_from_slice(value);
        } else {
            row.data = [key, value].concat().into();
            row.key_length = key.len() as u16;
        }
        row.state = state;
        self.bytes += row.bytes();
        self.dirty_bytes += row.dirty_bytes();
        self.evict();
        slot
    }

    pub fn mark_clean(&mut self, slot: Slot) {
        let row = &mut self.rows[slot as usize];
        self.dirty_bytes -= row.dirty_bytes();
        row.state = RowState::Written;
    }

    pub fn remove(&mut self, slot: Slot) {
        let row = std::mem::take(&mut self.rows[slot as usize]);
        let hash = widen(self.hash(row.key()));
        let entry = self.index.find_entry(hash, |it| it.1 == slot);
        entry.expect("every row is in the index").remove();
        self.bytes -= row.bytes();
        self.dirty_bytes -= row.dirty_bytes();
        self.free.push(slot);
    }

    /// Evicts rows down to the size limit, but leaves a sixteenth of it to clean ones. The hand
    /// would otherwise pass all dirty rows for each eviction.
    pub fn evict(&mut self) {
        while self.bytes > self.max_bytes.max(self.dirty_bytes + self.max_bytes / 16) {
            self.hand = (self.hand + 1) % self.rows.len();
            let row = &mut self.rows[self.hand];
            let was_referenced = std::mem::take(&mut row.is_referenced);
            if !was_referenced && matches!(row.state, RowState::Read | RowState::Written) {
                self.remove(self.hand as Slot);
            }
        }
    }

    fn allocate(&mut self, key: &[u8]) -> Slot {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.rows.push(Row::default());
            (self.rows.len() - 1) as Slot
        });
        let hash = self.hash(key);
        self.index
            .insert_unique(widen(hash), (hash, slot), |it| widen(it.0));
        self.bytes += ROW_OVERHEAD_BYTES;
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
