//! Keeps large outboxes out of the local store until they are needed there.
//!
//! An outbox is replaced at every checkpoint, so RocksDB would compress and compact all output
//! only to drop it. Durability does not depend on this: the checkpoint files have every outbox.
//!
//! # Invariant
//! A marker never reaches the store before the writes that it covers. Markers are therefore held
//! back too. After a crash they are older, and the member applies the deltas since.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use quorate_store::{Batch, BatchWrite, Read, StateError, StateStore};

use super::keys;
use crate::planted::planted;

/// What a [`WriteBackStore`] may hold back.
#[derive(Clone, Copy, Debug)]
pub struct WriteBackLimits {
    /// Smaller snapshots are written with their checkpoint.
    pub min_bytes: usize,
    /// Bounds the memory.
    pub max_bytes: usize,
    /// Bounds the additional deltas that are applied after a crash.
    pub max_checkpoints: usize,
}

impl Default for WriteBackLimits {
    fn default() -> Self {
        Self {
            min_bytes: 256 << 10,
            max_bytes: 16 << 20,
            max_checkpoints: 16,
        }
    }
}

/// A local store that delays the writes of the connectors' snapshots and of the markers. Unlike in
/// other stores, a crash can lose those and keep later writes of the nodes' state.
pub struct WriteBackStore<S> {
    store: S,
    limits: WriteBackLimits,
    /// Held while `pending` changes or is written. Point reads do not take it, so a write stall
    /// does not block the worker's thread.
    writer: Mutex<()>,
    pending: Mutex<Pending>,
}

#[derive(Default)]
struct Pending {
    /// `None` is a deletion.
    entries: BTreeMap<Vec<u8>, Option<Bytes>>,
    checkpoints: usize,
}

impl<S: StateStore> WriteBackStore<S> {
    /// Wraps a store that nothing else writes to.
    pub fn new(store: S, limits: WriteBackLimits) -> Self {
        Self {
            store,
            limits,
            writer: Mutex::default(),
            pending: Mutex::default(),
        }
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().expect("not poisoned")
    }

    /// The store, once it has all writes so far.
    fn written_back(&self) -> Result<&S, StateError> {
        let _writer = self.writer.lock().expect("not poisoned");
        let entries = self.pending().entries.clone();
        if !entries.is_empty() {
            let writes = entries.into_iter().map(|(key, value)| match value {
                Some(value) => BatchWrite::Put(key.into(), value),
                None => BatchWrite::Delete(key.into()),
            });
            self.store.write(Batch {
                writes: writes.collect(),
            })?;
            *self.pending() = Pending::default();
        }
        Ok(&self.store)
    }

    fn for_scan(&self, start: &[u8], end: &[u8]) -> Result<&S, StateError> {
        // A discard first scans its key group, which would write back as well.
        if planted!(DiscardSkipsWriteBack) && start.len() == 1 {
            return Ok(&self.store);
        }
        if keys::is_of_node(start) && end.starts_with(&start[..keys::PREFIX_BYTES]) {
            Ok(&self.store)
        } else {
            self.written_back()
        }
    }
}

impl<S: StateStore> StateStore for WriteBackStore<S> {
    fn write(&self, mut batch: Batch) -> Result<(), StateError> {
        let discards = batch.writes.iter().any(|write| match write {
            BatchWrite::Put(..) => false,
            BatchWrite::Delete(key) => keys::is_marker(key),
            BatchWrite::DeleteRange(..) => true,
        });
        if discards {
            if planted!(DiscardSkipsWriteBack) {
                return self.store.write(batch);
            }
            // A marker must not outlive the state that it describes.
            return self.written_back()?.write(batch);
        }
        let mut delayed = Vec::new();
        batch.writes.retain(|write| {
            delayed.push(match write {
                BatchWrite::Put(key, _) if planted!(MarkerNotDelayed) && keys::is_marker(key) => {
                    return true;
                }
                // Without the copy, the value would keep its whole delta in memory.
                BatchWrite::Put(key, value) if !keys::is_of_node(key) => {
                    (key.to_vec(), Some(Bytes::copy_from_slice(value)))
                }
                BatchWrite::Delete(key) if !keys::is_of_node(key) => (key.to_vec(), None),
                _ => return true,
            });
            false
        });
        if !batch.writes.is_empty() {
            self.store.write(batch)?;
        }
        let writer = self.writer.lock().expect("not poisoned");
        let mut pending = self.pending();
        pending.checkpoints += usize::from(delayed.iter().any(|(key, _)| keys::is_marker(key)));
        pending.entries.extend(delayed);
        let bytes: usize = pending.entries.values().flatten().map(Bytes::len).sum();
        if pending.checkpoints >= self.limits.max_checkpoints
            || !(self.limits.min_bytes..self.limits.max_bytes).contains(&bytes)
        {
            drop((pending, writer));
            self.written_back()?;
        }
        Ok(())
    }

    fn flush(&self) -> Result<(), StateError> {
        if planted!(FlushSkipsWriteBack) {
            return self.store.flush();
        }
        self.written_back()?.flush()
    }

    fn view(&self) -> Result<Box<dyn Read>, StateError> {
        self.written_back()?.view()
    }
}

impl<S: StateStore> Read for WriteBackStore<S> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateError> {
        if !keys::is_of_node(key)
            && let Some(value) = self.pending().entries.get(key)
        {
            return Ok(value.clone());
        }
        self.store.get(key)
    }

    fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.for_scan(start, end)?.scan(start, end, visit)
    }

    fn scan_reverse(
        &self,
        start: &[u8],
        end: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StateError> {
        self.for_scan(start, end)?.scan_reverse(start, end, visit)
    }
}

#[cfg(test)]
mod tests {
    use quorate_store::MapStore;

    use super::*;
    use crate::checkpoint::records;
    use crate::group_set::GroupSet;
    use crate::state::load;

    fn contents(store: &dyn Read) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut entries = Vec::new();
        let mut visit = |key: &[u8], value: &[u8]| {
            entries.push((key.to_vec(), value.to_vec()));
            true
        };
        store.scan(&[], &[0xff; 2], &mut visit).unwrap();
        entries
    }

    /// Applies a delta that changes or deletes one page of an outbox, and one entry of a node.
    fn apply(store: &dyn StateStore, epoch: u64) {
        let mut rng = fastrand::Rng::with_seed(epoch);
        let mut delta = Vec::new();
        let page_bytes = WriteBackLimits::default().min_bytes;
        for (slot, length) in [(keys::CONNECTOR_SLOT, page_bytes), (1, 1)] {
            let key = [&keys::prefix(0, slot)[..], &[rng.u8(..4)]].concat();
            let value = (rng.u8(..4) > 0).then(|| vec![epoch as u8; length]);
            records::encode(&key, value.as_deref(), &mut delta);
        }
        load::apply(store, GroupSet::of(0), delta.into(), usize::MAX).unwrap();
        load::mark(store, 1, GroupSet::of(0), epoch).unwrap();
    }

    fn marker(store: &dyn Read) -> u64 {
        keys::read_marker(store, 1, 0).unwrap().unwrap_or(0)
    }

    #[test]
    fn the_deltas_after_the_marker_repair_a_crash() {
        let model = MapStore::default();
        let limits = WriteBackLimits::default();
        let mut max_lag = 0;
        for last in 1..40 {
            apply(&model, last);
            let store = WriteBackStore::new(MapStore::default(), limits);
            (1..=last).for_each(|epoch| apply(&store, epoch));
            for (key, value) in contents(&model) {
                assert!(store.get(&key).unwrap().unwrap() == value);
            }
            let restarted = WriteBackStore::new(store.store, limits);
            let reached = marker(&restarted);
            max_lag = max_lag.max(last - reached);
            (reached + 1..=last).for_each(|epoch| apply(&restarted, epoch));
            assert!(contents(&restarted.view().unwrap()) == contents(&model));
        }
        assert_eq!(max_lag as usize, limits.max_checkpoints - 1);
    }

    #[test]
    fn a_flush_and_a_discard_are_not_delayed() {
        let store = WriteBackStore::new(MapStore::default(), WriteBackLimits::default());
        (1..=5).for_each(|epoch| apply(&store, epoch));
        assert!(marker(&store.store) < 5);
        store.flush().unwrap();
        assert_eq!(marker(&store.store), 5);
        (6..=10).for_each(|epoch| apply(&store, epoch));
        load::discard(&store, GroupSet::of(0)).unwrap();
        assert!(contents(&store.store).is_empty() && contents(&store).is_empty());
    }
}
