//! Admits only a sample of point reads to RocksDB's block cache.
//!
//! Keys are stored in hash order and the row cache has the hot ones, so a data block is seldom read
//! twice, and caching it costs about as much as reading it. Index and filter blocks are read often
//! enough for the sample to admit them.

use bytes::Bytes;
use quorate_rocks::RocksStore;
use quorate_store::{Batch, Read, StateError, StateStore};

/// One in this many point reads fills the block cache.
const SAMPLE: u8 = 32;

/// A RocksDB store with sampled cache admission.
pub struct SampledStore(RocksStore);

impl SampledStore {
    pub fn new(mut store: RocksStore) -> Self {
        store.set_fill_cache(false);
        Self(store)
    }
}

impl Read for SampledStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        // A view's reads always fill the cache.
        if fastrand::u8(..SAMPLE) == 0 {
            self.0.view()?.get(key)
        } else {
            self.0.get(key)
        }
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.0.scan(start, end, visit)
    }
}

impl StateStore for SampledStore {
    fn write(&self, batch: Batch) -> Result<(), StateError> {
        self.0.write(batch)
    }

    fn flush(&self) -> Result<(), StateError> {
        self.0.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        self.0.view()
    }
}
