//! The point writes of a batch. Most batches are never scanned, so they are sorted only on demand.

use std::cell::{Ref, RefCell};
use std::collections::BTreeMap;
use std::hash::BuildHasher;

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// A buffered write: a value, or `None` for a deletion.
pub type Write = Option<Bytes>;

/// The capacity that is kept between batches.
const RETAINED_KEYS: usize = 1024;

/// A map from keys to writes. No result depends on the hasher's seed.
#[derive(Default)]
pub struct WriteMap {
    /// In the order of their first write. A key whose write was undone keeps its position.
    entries: Vec<(Bytes, Option<Write>)>,
    positions: HashTable<usize>,
    hasher: RandomState,
    /// The positions of a prefix of `entries`.
    sorted: RefCell<BTreeMap<Bytes, usize>>,
}

impl WriteMap {
    pub fn get(&self, key: &[u8]) -> Option<&Write> {
        self.at(self.find(self.hasher.hash_one(key), key)?)
    }

    pub fn at(&self, position: usize) -> Option<&Write> {
        self.entries[position].1.as_ref()
    }

    /// Sets or takes back the write of a key, and returns the previous one.
    pub fn replace(&mut self, key: Bytes, write: Option<Write>) -> Option<Write> {
        let hash = self.hasher.hash_one(&key[..]);
        if let Some(position) = self.find(hash, &key) {
            return std::mem::replace(&mut self.entries[position].1, write);
        }
        let rehash = |at: &usize| self.hasher.hash_one(&self.entries[*at].0[..]);
        self.positions
            .insert_unique(hash, self.entries.len(), rehash);
        self.entries.push((key, write));
        None
    }

    /// Takes back the writes of `start..end`.
    pub fn remove_range(&mut self, start: &[u8], end: &[u8]) {
        for (key, write) in &mut self.entries {
            if *start <= key[..] && key[..] < *end {
                *write = None;
            }
        }
    }

    /// The position of each key, for [`Self::at`].
    pub fn sorted(&self) -> Ref<'_, BTreeMap<Bytes, usize>> {
        // A nested scan finds nothing to add, so it never borrows mutably.
        let known = self.sorted.borrow().len();
        for (position, (key, _)) in self.entries.iter().enumerate().skip(known) {
            self.sorted.borrow_mut().insert(key.clone(), position);
        }
        self.sorted.borrow()
    }

    /// Removes all writes, and returns them by bucket: a memtable inserts nearby keys faster.
    pub fn take(&mut self) -> impl Iterator<Item = (Bytes, Write)> + use<> {
        self.sorted.get_mut().clear();
        self.positions.clear();
        self.positions
            .shrink_to(RETAINED_KEYS, |_| unreachable!("it is empty"));
        let next = Vec::with_capacity(self.entries.len().min(RETAINED_KEYS));
        let mut entries = std::mem::replace(&mut self.entries, next);
        entries.sort_by_cached_key(|(key, _)| super::keys::bucket_of(key));
        entries
            .into_iter()
            .filter_map(|(key, write)| Some((key, write?)))
    }

    fn find(&self, hash: u64, key: &[u8]) -> Option<usize> {
        let is_match = |at: &usize| self.entries[*at].0[..] == *key;
        self.positions.find(hash, is_match).copied()
    }
}
