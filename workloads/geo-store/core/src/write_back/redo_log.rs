//! The redo log: decides which writes are deferred, and when dirty rows are written back.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use quorate_store::{Batch, BatchWrite, Read, StateError};

use super::record;
use super::row_cache::{self, RowCache};
use super::slab::{RowState, Slot};
use crate::planted::planted;

/// The log is a ring of this many keys, which is a part of the stored format. Deleting retired
/// records instead would leave runs of tombstones, which trigger compactions.
pub const POSITIONS: u16 = 8192;

/// The sizes of a write-back cache and its redo log.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub cache_bytes: usize,
    /// The size of the ring, which must never change for a store. Only tests use another than
    /// [`POSITIONS`].
    pub positions: u16,
    /// Bounds the log's disk space, the time of a replay and the memory of a view.
    pub log_bytes: usize,
    /// A batch defers no more than this, because RocksDB reads a record as one block.
    pub record_bytes: usize,
    /// A smaller batch is written through. Its fsync costs far more than its inserts.
    pub min_batch_writes: usize,
    /// The log is emptied after this many ticks without a deferred write.
    pub idle_ticks: u32,
}

/// The extent of a redo log.
#[derive(Clone, Debug)]
pub struct LogStatus {
    /// The numbers of the records that are not retired.
    pub records: Range<u64>,
    /// The size of those records.
    pub bytes: usize,
    /// The memory of the rows that are not written back.
    pub dirty_bytes: usize,
}

/// A record that is not retired.
struct LiveRecord {
    bytes: usize,
    /// The rows that it made dirty. They may have changed since.
    slots: Vec<Slot>,
}

pub struct RedoLog {
    limits: Limits,
    /// Oldest first, with consecutive numbers.
    records: VecDeque<LiveRecord>,
    first_number: u64,
    bytes: usize,
    idle_ticks: u32,
}

impl RedoLog {
    /// Reads a store's log, and puts its dirty rows into an empty cache.
    pub fn replay(
        store: &dyn Read,
        cache: &mut RowCache,
        limits: Limits,
    ) -> Result<Self, StateError> {
        let mut numbers = Vec::new();
        store.scan(record::FIRST_KEY, record::END_KEY, &mut |_, stored| {
            if !stored.is_empty() {
                numbers.push(record::split(stored).map(|(number, _)| number));
            }
            true
        })?;
        let numbers = numbers.into_iter().collect::<Result<Vec<u64>, _>>()?;
        let mut log = Self {
            limits,
            records: VecDeque::new(),
            first_number: numbers.iter().copied().min().unwrap_or(0),
            bytes: 0,
            idle_ticks: 0,
        };
        while log.records.len() < numbers.len() {
            let stored = store.get(&record::key(log.position(log.next_number())))?;
            log.replay_record(cache, &stored.ok_or_else(record::malformed)?)?;
        }
        Ok(log)
    }

    fn replay_record(&mut self, cache: &mut RowCache, stored: &[u8]) -> Result<(), StateError> {
        let (number, mut entries) = record::split(stored)?;
        if number != self.next_number() {
            return Err(record::malformed());
        }
        let dirty = RowState::Dirty(self.position(number));
        let mut slots = Vec::new();
        while !entries.is_empty() {
            let (key, value) = record::take_entry(&mut entries).ok_or_else(record::malformed)?;
            match (cache.find(key), value) {
                (_, Some(value)) if !row_cache::fits(key, value) => return Err(record::malformed()),
                (found, Some(value)) => slots.push(cache.put(found, key, value, dirty)),
                (Some(slot), None) => cache.remove(slot),
                (None, None) => {}
            }
        }
        self.push(stored.len(), slots);
        Ok(())
    }

    pub fn limits(&self) -> Limits {
        self.limits
    }

    pub fn status(&self, cache: &RowCache) -> LogStatus {
        LogStatus {
            records: self.first_number..self.next_number(),
            bytes: self.bytes,
            dirty_bytes: cache.dirty_bytes(),
        }
    }

    /// Applies a batch to the cache, and returns the batch for the store.
    pub fn append(&mut self, cache: &mut RowCache, mut batch: Batch, may_defer: bool) -> Batch {
        let defers = may_defer && batch.writes.len() >= self.limits.min_batch_writes;
        let mut open = OpenRecord {
            number: self.next_number(),
            position: self.position(self.next_number()),
            max_bytes: if defers { self.limits.record_bytes } else { 0 },
            encoded: Vec::new(),
            slots: Vec::new(),
            deleted: Vec::new(),
        };
        if defers && let Some(last) = self.records.back() {
            // Consecutive batches are alike, so this saves most copies of a growing record.
            open.encoded.reserve(last.bytes.next_power_of_two());
        }
        batch.writes.retain(|write| !open.absorb(cache, write));
        open.delete_ranges(cache);
        if !open.slots.is_empty() {
            self.idle_ticks = 0;
        }
        if !open.encoded.is_empty() {
            self.push(open.encoded.len(), open.slots);
            let key = record::key(open.position);
            batch.writes.push(BatchWrite::Put(key, open.encoded.into()));
        }
        // The next record needs a free position, and other writes need room in the cache.
        while self.records.len() >= usize::from(self.limits.positions)
            || self.bytes > self.limits.log_bytes
            || cache.dirty_bytes() > self.limits.cache_bytes / 8 * 7
        {
            self.retire_oldest(cache, &mut batch);
        }
        batch
    }

    /// Retires a few records of an idle log, and returns the batch for the store.
    pub fn tick(&mut self, cache: &mut RowCache, has_space: bool) -> Batch {
        self.idle_ticks = self.idle_ticks.saturating_add(1);
        let writes_back = has_space && self.idle_ticks > self.limits.idle_ticks;
        let target = self.bytes.saturating_sub(self.limits.record_bytes);
        let mut batch = Batch::default();
        while self.bytes > target && (writes_back || self.is_oldest_obsolete(cache)) {
            self.retire_oldest(cache, &mut batch);
        }
        batch
    }

    fn is_oldest_obsolete(&self, cache: &RowCache) -> bool {
        let dirty = RowState::Dirty(self.position(self.first_number));
        let mut slots = self.records[0].slots.iter();
        slots.all(|slot| cache.state(*slot) != dirty)
    }

    /// Drops the oldest record, and writes back the rows that no later one has.
    fn retire_oldest(&mut self, cache: &mut RowCache, batch: &mut Batch) {
        let oldest = self.records.pop_front().expect("dirty rows are in the log");
        let position = self.position(self.first_number);
        for slot in oldest.slots {
            if cache.state(slot) == RowState::Dirty(position) {
                let (key, value) = cache.row(slot);
                let [key, value] = [key, value].map(Bytes::copy_from_slice);
                batch.writes.push(BatchWrite::Put(key, value));
                if planted!(SkipsWriteBack) {
                    batch.writes.pop();
                }
                cache.mark_clean(slot);
            }
        }
        cache.evict();
        batch
            .writes
            .push(BatchWrite::Put(record::key(position), Bytes::new()));
        self.first_number += 1;
        self.bytes -= oldest.bytes;
    }

    fn push(&mut self, bytes: usize, mut slots: Vec<Slot>) {
        slots.shrink_to_fit();
        self.bytes += bytes;
        self.records.push_back(LiveRecord { bytes, slots });
    }

    fn next_number(&self) -> u64 {
        self.first_number + self.records.len() as u64
    }

    fn position(&self, number: u64) -> u16 {
        (number % u64::from(self.limits.positions)) as u16
    }
}

/// The record of the current batch.
struct OpenRecord {
    number: u64,
    position: u16,
    /// The size from which it takes only cancellations.
    max_bytes: usize,
    encoded: Vec<u8>,
    slots: Vec<Slot>,
    /// Consecutive range deletions that are not yet applied to the cache.
    deleted: Vec<(Bytes, Bytes)>,
}

impl OpenRecord {
    /// Applies a write to the cache. Returns whether it is deferred.
    fn absorb(&mut self, cache: &mut RowCache, write: &BatchWrite) -> bool {
        if !matches!(write, BatchWrite::DeleteRange(..)) {
            self.delete_ranges(cache);
        }
        match write {
            BatchWrite::Put(key, value) if row_cache::fits(key, value) => {
                return self.put(cache, key, value);
            }
            BatchWrite::Put(key, _) | BatchWrite::Delete(key) => {
                if let Some(slot) = cache.find(key) {
                    self.cancel(cache, slot);
                    cache.remove(slot);
                }
            }
            BatchWrite::DeleteRange(start, end) => {
                assert!(end[..] <= *record::FIRST_KEY, "the range includes the log");
                self.deleted.push((start.clone(), end.clone()));
            }
        }
        false
    }

    /// A handoff deletes three ranges per partition. A pass over a large cache for each of them
    /// would stall the member for seconds.
    fn delete_ranges(&mut self, cache: &mut RowCache) {
        if self.deleted.is_empty() {
            return;
        }
        let deleted = std::mem::take(&mut self.deleted);
        let ranges = deleted.iter().map(|(start, end)| &start[..]..&end[..]);
        for slot in cache.find_ranges(ranges.collect()) {
            self.cancel(cache, slot);
            cache.remove(slot);
        }
    }

    fn put(&mut self, cache: &mut RowCache, key: &[u8], value: &[u8]) -> bool {
        let found = cache.find(key);
        // A row that is written only once would pay for both the log and the write-back.
        if let Some(slot) = found {
            if self.encoded.len() < self.max_bytes {
                record::push(&mut self.encoded, self.number, (key, Some(value)));
                let dirty = RowState::Dirty(self.position);
                self.slots.push(cache.put(found, key, value, dirty));
                return true;
            }
            self.cancel(cache, slot);
        }
        cache.put(found, key, value, RowState::Written);
        false
    }

    /// Keeps a replay from undoing a write that goes straight to the store.
    fn cancel(&mut self, cache: &RowCache, slot: Slot) {
        if planted!(SkipsCancellation) {
            return;
        }
        if cache.state(slot).is_dirty() {
            let (key, _) = cache.row(slot);
            record::push(&mut self.encoded, self.number, (key, None));
        }
    }
}
