//! A write-through cache of recently read rows, in front of RocksDB.
//!
//! Every update reads its row first, and that lookup is RocksDB's largest cost. RocksDB's own row cache does not help,
//! because it lies below the memtables. The absence of a row is cached too.

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasher;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use foldhash::quality::FixedState;
use quorate_store::{Batch, BatchWrite, Read, StateError, StateStore};

/// Larger rows are left to the block cache.
const MAX_ROW_BYTES: usize = 1024;
/// The memory of a cached row besides its key and value.
const ROW_OVERHEAD_BYTES: usize = 64;

/// A store with a row cache. Clones share both. Scans and views bypass the cache.
#[derive(Clone)]
pub struct CachedStore {
    store: Arc<dyn StateStore>,
    cache: Arc<Mutex<RowCache>>,
}

impl CachedStore {
    /// Puts a row cache of this size in front of a store.
    pub fn new(store: impl StateStore + 'static, max_bytes: usize) -> Self {
        Self {
            store: Arc::new(store),
            cache: Arc::new(Mutex::new(RowCache {
                max_bytes,
                ..RowCache::default()
            })),
        }
    }

    fn cache(&self) -> MutexGuard<'_, RowCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateStore for CachedStore {
    fn write(&self, batch: Batch) -> Result<(), StateError> {
        let mut cache = self.cache();
        for write in &batch.writes {
            match write {
                BatchWrite::Put(key, value) => cache.update(key, Some(value)),
                BatchWrite::Delete(key) => cache.update(key, None),
                BatchWrite::DeleteRange(start, end) => cache.invalidate(start, end),
            }
        }
        self.store.write(batch).inspect_err(|_| cache.clear())
    }

    fn flush(&self) -> Result<(), StateError> {
        self.store.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        self.store.view()
    }
}

impl Read for CachedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        let mut cache = self.cache();
        if let Some(value) = cache.get(key) {
            return Ok(value.map(Bytes::copy_from_slice));
        }
        let value = self.store.get(key)?;
        cache.insert(key, value.as_deref());
        Ok(value)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.store.scan(start, end, visit)
    }

    fn scan_reverse(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.store.scan_reverse(start, end, visit)
    }
}

/// A cache with FIFO eviction. Keys with the same hash share one slot.
#[derive(Default)]
struct RowCache {
    /// By hash: the key's length, whether the row exists, the key and the value, in one allocation.
    /// An invalidated slot is empty.
    slots: HashMap<u64, Box<[u8]>, foldhash::fast::RandomState>,
    /// The slots' hashes, oldest first.
    order: VecDeque<u64>,
    bytes: usize,
    max_bytes: usize,
}

impl RowCache {
    /// `Some(None)` if the row is known to be absent.
    fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let (found, value) = decode(self.slots.get(&hash(key))?)?;
        (found == key).then_some(value)
    }

    fn insert(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(row) = encode(key, value) else {
            return;
        };
        let hash = hash(key);
        self.bytes += row.len();
        match self.slots.insert(hash, row) {
            Some(old) => self.bytes -= old.len(),
            None => self.order.push_back(hash),
        }
        self.evict();
    }

    /// Replaces or invalidates a row, if it has a slot.
    fn update(&mut self, key: &[u8], value: Option<&[u8]>) {
        if let Some(slot) = self.slots.get_mut(&hash(key)) {
            if let Some(value) = value
                && let Some((found, Some(old))) = decode(slot)
                && found == key
                && old.len() == value.len()
            {
                let start = slot.len() - value.len();
                return slot[start..].copy_from_slice(value);
            }
            let row = encode(key, value).unwrap_or_default();
            self.bytes = self.bytes - slot.len() + row.len();
            *slot = row;
            self.evict();
        }
    }

    fn invalidate(&mut self, start: &[u8], end: &[u8]) {
        for slot in self.slots.values_mut() {
            if decode(slot).is_some_and(|(key, _)| (start..end).contains(&key)) {
                self.bytes -= std::mem::take(slot).len();
            }
        }
    }

    fn evict(&mut self) {
        while self.bytes + self.order.len() * ROW_OVERHEAD_BYTES > self.max_bytes
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= self.slots.remove(&oldest).map_or(0, |row| row.len());
        }
    }

    fn clear(&mut self) {
        self.slots.clear();
        self.order.clear();
        self.bytes = 0;
    }
}

fn hash(key: &[u8]) -> u64 {
    FixedState::default().hash_one(key)
}

fn decode(row: &[u8]) -> Option<(&[u8], Option<&[u8]>)> {
    let (&[low, high, exists], rest) = row.split_first_chunk::<3>()?;
    let (key, value) = rest.split_at(u16::from_le_bytes([low, high]).into());
    Some((key, (exists != 0).then_some(value)))
}

fn encode(key: &[u8], value: Option<&[u8]>) -> Option<Box<[u8]>> {
    let [low, high] = u16::try_from(key.len()).ok()?.to_le_bytes();
    let header = [low, high, u8::from(value.is_some())];
    let value = value.unwrap_or(&[]);
    let fits = key.len() + value.len() <= MAX_ROW_BYTES;
    fits.then(|| [&header[..], key, value].concat().into())
}

#[cfg(test)]
mod tests {
    use quorate_store::MapStore;

    use super::*;

    #[test]
    fn absence_is_cached_and_differs_from_an_empty_value() {
        let cached = CachedStore::new(MapStore::default(), 4096);
        assert_eq!(cached.get(b"a").unwrap(), None);
        assert_eq!(cached.cache().get(b"a"), Some(None));
        let writes = vec![BatchWrite::Put("a".into(), Bytes::new())];
        cached.write(Batch { writes }).unwrap();
        assert_eq!(cached.get(b"a").unwrap(), Some(Bytes::new()));
    }

    #[test]
    fn cached_reads_match_the_store_and_stay_within_the_limit() {
        const MAX_BYTES: usize = 4096;
        let (mut rng, plain, mut hits) = (fastrand::Rng::with_seed(1), MapStore::default(), 0);
        let cached = CachedStore::new(plain.clone(), MAX_BYTES);
        for _ in 0..5000 {
            let [key, other] = [(); 2].map(|()| Bytes::from(rng.u8(..20).to_string()));
            let write = match rng.u8(..50) {
                0 => BatchWrite::DeleteRange(key, "z".into()),
                1..10 => BatchWrite::Delete(key),
                _ => BatchWrite::Put(key, vec![rng.u8(..); rng.usize(..1200)].into()),
            };
            cached
                .write(Batch {
                    writes: vec![write],
                })
                .unwrap();
            hits += usize::from(cached.cache().get(&other).is_some());
            assert_eq!(cached.get(&other).unwrap(), plain.get(&other).unwrap());
            let cache = cached.cache();
            let sizes = cache
                .slots
                .values()
                .map(|row| row.len() + ROW_OVERHEAD_BYTES);
            assert!(sizes.sum::<usize>() <= MAX_BYTES);
        }
        assert!(hits > 500, "{hits}");
    }
}
