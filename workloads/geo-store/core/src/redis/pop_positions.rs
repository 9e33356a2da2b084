//! Where the next `SPOP` of each recently used set starts to read.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

const MAX_SETS: usize = 1024;

/// The last member that was read, by the hash of the key. Any position is valid for any set.
#[derive(Default)]
pub struct PopPositions(Mutex<BTreeMap<u64, Bytes>>);

impl PopPositions {
    pub fn take(&self, key: u64) -> Option<Bytes> {
        self.lock().remove(&key)
    }

    pub fn put(&self, key: u64, member: Bytes) {
        let mut positions = self.lock();
        if positions.len() >= MAX_SETS {
            positions.clear();
        }
        positions.insert(key, member);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
