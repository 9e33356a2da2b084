//! A store that reports when a node deletes from it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use quorate_store::{Batch, BatchWrite, MapStore, Read, StateError, StateStore};

type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> bool;

#[derive(Clone, Default)]
pub(super) struct ObservedStore {
    pub store: MapStore,
    has_deleted: Arc<AtomicBool>,
}

impl ObservedStore {
    /// Whether a key was deleted since the last call.
    pub fn take_has_deleted(&self) -> bool {
        self.has_deleted.swap(false, Ordering::Relaxed)
    }
}

impl StateStore for ObservedStore {
    fn write(&self, batch: Batch) -> Result<(), StateError> {
        let deletes = |write: &BatchWrite| !matches!(write, BatchWrite::Put(..));
        if batch.writes.iter().any(deletes) {
            self.has_deleted.store(true, Ordering::Relaxed);
        }
        self.store.write(batch)
    }

    fn flush(&self) -> Result<(), StateError> {
        self.store.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        self.store.view()
    }
}

impl Read for ObservedStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        self.store.get(key)
    }

    fn scan(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError> {
        self.store.scan(start, end, visit)
    }

    fn scan_reverse(&self, start: &[u8], end: &[u8], visit: Visit<'_>) -> Result<(), StateError> {
        self.store.scan_reverse(start, end, visit)
    }
}
