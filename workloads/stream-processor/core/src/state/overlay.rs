//! The changes that are not in the local store yet, and the operators' view of both.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use quorate_store::StateStore;
use quorate_stream_processor_operators::{Entry, State, StateError};

use super::delta::{self, Delta};
use super::keys::{self, PREFIX_BYTES};
use super::range_cache::RangeCache;
use crate::checkpoint::records;
use crate::group_set::{GroupSet, KEY_GROUPS};
use crate::keepalive::Steps;

/// Encodes deltas as records.
pub fn encode(deltas: &[Arc<Delta>]) -> Bytes {
    let entries = deltas.iter().flat_map(|delta| delta.iter());
    let lengths = entries
        .clone()
        .map(|(key, value)| records::max_length(key, value.as_deref()));
    let mut out = Vec::with_capacity(lengths.sum());
    for (key, value) in entries {
        records::encode(key, value.as_deref(), &mut out);
    }
    out.into()
}

/// A worker's state. As a [`State`], it is the part chosen with [`Self::select`].
pub struct Overlay {
    store: Arc<dyn StateStore>,
    /// The current epoch, by key group.
    active: Vec<Delta>,
    /// The previous epoch, until its checkpoint is complete and in the store.
    sealed: Vec<Arc<Delta>>,
    /// Replaces `sealed` and the store for the ranges that it has.
    cache: RangeCache,
    active_bytes: usize,
    /// The selected prefix, followed by the key of the latest call.
    key: Vec<u8>,
    /// The cause of the latest [`StateError`], if it was the store.
    store_error: Option<quorate_store::StateError>,
    steps: Steps,
}

impl Overlay {
    pub fn new(store: Arc<dyn StateStore>, cache_bytes: usize, steps: Steps) -> Self {
        Self {
            store,
            active: vec![Delta::new(); KEY_GROUPS],
            sealed: std::iter::repeat_n(Arc::default(), KEY_GROUPS).collect(),
            cache: RangeCache::new(cache_bytes),
            active_bytes: 0,
            key: vec![0; PREFIX_BYTES],
            store_error: None,
            steps,
        }
    }

    pub fn select(&mut self, group: usize, slot: u32) -> &mut Self {
        self.key[..PREFIX_BYTES].copy_from_slice(&keys::prefix(group, slot));
        self
    }

    pub fn active_bytes(&self) -> usize {
        self.active_bytes
    }

    /// Ends the epoch. Returns the key groups that it changed.
    pub fn seal(&mut self) -> GroupSet {
        self.cache.advance(&self.active);
        let changed = GroupSet::ALL.filter(|group| !self.active[group].is_empty());
        for group in changed.iter() {
            assert!(
                self.sealed[group].is_empty(),
                "one checkpoint is in progress at a time"
            );
            self.sealed[group] = Arc::new(std::mem::take(&mut self.active[group]));
        }
        self.active_bytes = 0;
        changed
    }

    pub fn sealed(&self, groups: GroupSet) -> Vec<Arc<Delta>> {
        groups
            .iter()
            .map(|group| Arc::clone(&self.sealed[group]))
            .collect()
    }

    /// Forgets what is cached of a key group, which another worker changes from now on.
    pub fn evict(&mut self, group: usize) {
        self.cache.evict(group);
    }

    /// Adds the previous owner's changes to the sealed epoch.
    pub fn receive(&mut self, mut records: Bytes) {
        while let Some((key, value)) = records::decode(&mut records) {
            let delta = Arc::make_mut(&mut self.sealed[keys::group_of(&key)]);
            delta.insert(key.to_vec(), value.map(|value| value.to_vec()));
        }
    }

    /// Takes the sealed epoch, once the store has it.
    pub fn release(&mut self) -> Vec<Arc<Delta>> {
        self.sealed
            .iter_mut()
            .filter(|delta| !delta.is_empty())
            .map(std::mem::take)
            .collect()
    }

    /// Tells a failure of the store from state that could not be decoded.
    pub fn cause(&mut self, error: StateError) -> quorate_store::StateError {
        self.store_error
            .take()
            .unwrap_or(quorate_store::StateError::Corrupt(error.0))
    }

    fn failed(&mut self, error: quorate_store::StateError) -> StateError {
        StateError(self.store_error.insert(error).to_string())
    }

    /// Returns the selected key group.
    fn set_key(&mut self, key: &[u8]) -> usize {
        self.steps.add();
        self.key.truncate(PREFIX_BYTES);
        self.key.extend_from_slice(key);
        keys::group_of(&self.key)
    }
}

impl State for Overlay {
    fn get(&mut self, key: &[u8], value: &mut Vec<u8>) -> Result<bool, StateError> {
        let group = self.set_key(key);
        let known = self.active[group]
            .get(&self.key)
            .or_else(|| match self.cache.get(&self.key) {
                Some(range) => range.get(&self.key).or(Some(&None)),
                None => self.sealed[group].get(&self.key),
            });
        if let Some(known) = known {
            return Ok(known.as_ref().map(|it| value.clone_from(it)).is_some());
        }
        let stored = self
            .store
            .get(&self.key)
            .map_err(|error| self.failed(error))?;
        Ok(stored.map(|it| it[..].clone_into(value)).is_some())
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        let group = self.set_key(key);
        let active = &mut self.active[group];
        delta::set(active, &self.key, Some(value), &mut self.active_bytes);
    }

    fn delete(&mut self, key: &[u8]) {
        let group = self.set_key(key);
        let active = &mut self.active[group];
        let cached = self.cache.get(&self.key);
        if cached.is_some_and(|range| !range.contains_key(&self.key)) {
            // The last checkpoint lacks the key, so the next one needs no deletion.
            delta::remove(active, &self.key, &mut self.active_bytes);
        } else {
            delta::set(active, &self.key, None, &mut self.active_bytes);
        }
    }

    fn scan(&mut self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Entry>, StateError> {
        let group = self.set_key(from);
        let end = [&self.key[..PREFIX_BYTES], to].concat();
        let sealed = &*self.sealed[group];
        let cached = match self.cache.load(&self.key, &end, &*self.store, sealed) {
            Ok(cached) => cached,
            Err(error) => return Err(self.failed(error)),
        };
        let range = (Bound::Included(&self.key[..]), Bound::Excluded(&end[..]));
        let mut active = self.active[group].range::<[u8], _>(range).peekable();
        let mut sealed = cached.unwrap_or(sealed).range::<[u8], _>(range).peekable();
        let mut changes = std::iter::from_fn(|| {
            let next = active.peek().map(|(key, _)| *key);
            sealed.next_if(|(key, _)| Some(*key) == next);
            sealed
                .next_if(|(key, _)| next.is_none_or(|next| *key < next))
                .or_else(|| active.next())
        })
        .peekable();
        let mut entries = Vec::new();
        // Returns whether more entries are wanted.
        let mut push = |key: &[u8], value: Option<&[u8]>| {
            self.steps.add();
            if let Some(value) = value.filter(|_| entries.len() < limit) {
                entries.push((key[PREFIX_BYTES..].to_vec(), value.to_vec()));
            }
            entries.len() < limit
        };
        if cached.is_some() {
            changes.all(|(key, value)| push(key, value.as_deref()));
            return Ok(entries);
        }
        let scanned = self.store.scan(&self.key, &end, &mut |key, value| {
            while let Some((changed, value)) = changes.next_if(|(changed, _)| changed[..] <= *key) {
                let wants_more = push(changed, value.as_deref());
                if !wants_more || changed == key {
                    return wants_more;
                }
            }
            push(key, Some(value))
        });
        changes.all(|(key, value)| push(key, value.as_deref()));
        scanned.map_err(|error| self.failed(error))?;
        Ok(entries)
    }
}
