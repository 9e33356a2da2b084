//! The ordered key-value store that holds the state and timers of one node in one key group.

use std::collections::BTreeMap;
use std::ops::Bound;

/// State could not be read or decoded. The key group must be restored from a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unreadable state: {0}")]
pub struct StateError(pub String);

/// A key and its value.
pub type Entry = (Vec<u8>, Vec<u8>);

/// The state of one node in one key group. Reads see all earlier writes.
pub trait State {
    /// Replaces `value` with the value of `key`. Returns false if the key does not exist.
    fn get(&mut self, key: &[u8], value: &mut Vec<u8>) -> Result<bool, StateError>;

    /// Sets a key. The value may be empty.
    fn put(&mut self, key: &[u8], value: &[u8]);

    /// Deletes a key, which need not exist.
    fn delete(&mut self, key: &[u8]);

    /// Returns the first `limit` entries with `from <= key < to`, in key order. Fewer entries mean
    /// that the range is exhausted. The caller guarantees `from < to`.
    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>, StateError>;
}

/// State in memory.
pub type MemoryState = BTreeMap<Vec<u8>, Vec<u8>>;

impl State for MemoryState {
    fn get(&mut self, key: &[u8], value: &mut Vec<u8>) -> Result<bool, StateError> {
        let found = BTreeMap::get(self, key);
        Ok(found.map(|found| value.clone_from(found)).is_some())
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        self.insert(key.to_vec(), value.to_vec());
    }

    fn delete(&mut self, key: &[u8]) {
        self.remove(key);
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>, StateError> {
        let range = self.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        let entries = range.map(|(key, value)| (key.clone(), value.clone()));
        Ok(entries.take(limit).collect())
    }
}
