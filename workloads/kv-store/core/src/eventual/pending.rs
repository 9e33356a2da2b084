//! The store of pending writes: the latest one of each key on disk, and an index in memory.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use quorate_multi_raft_core::{GroupId, undecodable};
use quorate_raft::{Index, Now};
use quorate_store::{Batch, BatchWrite, StateError, StateStore};

use super::message::PendingWrite;
use crate::api::Stamp;
use crate::keys;

/// The row that holds [`FORMAT`]. It is below every key of a table.
const FORMAT_KEY: Bytes = Bytes::from_static(&[0]);
const FORMAT: Bytes = Bytes::from_static(&[1]);
/// The memory that an index entry is charged besides its key.
const OVERHEAD_BYTES: usize = 224;

/// The index entry of a pending write.
#[derive(Clone, Copy, Default)]
pub(super) struct IndexEntry {
    pub stamp: Stamp,
    pub observed: Stamp,
    /// When the write is next proposed again, compared with the other replicas or handed off.
    pub retry_at: Now,
    pub is_proposed: bool,
    /// The applied position at which the write was last found not to be folded.
    pub checked_at: (GroupId, Index),
}

/// Pending writes by key. Each stored key is in exactly one of the two maps.
pub(super) struct PendingStore {
    store: Arc<dyn StateStore>,
    unfolded: BTreeMap<Bytes, IndexEntry>,
    /// Writes that are kept until the Raft state is flushed, with the time they were seen in it.
    folded: BTreeMap<Bytes, (IndexEntry, Now)>,
    index_bytes: usize,
    batch: Batch,
}

impl PendingStore {
    pub fn open(store: Arc<dyn StateStore>) -> Result<Self, StateError> {
        match store.get(&FORMAT_KEY)? {
            Some(format) if format == FORMAT => {}
            Some(_) => return Err(undecodable("the store of pending writes", "unknown format")),
            None => store.write(Batch {
                writes: vec![BatchWrite::Put(FORMAT_KEY, FORMAT)],
            })?,
        }
        let (mut unfolded, mut result) = (BTreeMap::new(), Ok(()));
        store.scan(
            &keys::successor(&FORMAT_KEY),
            &keys::MAX,
            &mut |key, value| {
                result = decode(value).map(|write| {
                    unfolded.insert(Bytes::copy_from_slice(key), index_entry(&write, Now::ZERO));
                });
                result.is_ok()
            },
        )?;
        result?;
        let index_bytes = unfolded.keys().map(|key| key.len() + OVERHEAD_BYTES).sum();
        Ok(Self {
            store,
            unfolded,
            folded: BTreeMap::new(),
            index_bytes,
            batch: Batch::default(),
        })
    }

    pub fn index_bytes(&self) -> usize {
        self.index_bytes
    }

    pub fn unfolded_count(&self) -> usize {
        self.unfolded.len()
    }

    pub fn has_folded(&self) -> bool {
        !self.folded.is_empty()
    }

    /// The key's stored write, folded or not.
    pub fn get(&self, key: &[u8]) -> Option<&IndexEntry> {
        self.unfolded
            .get(key)
            .or_else(|| self.folded.get(key).map(|(entry, _)| entry))
    }

    /// The unfolded writes in a span.
    pub fn unfolded<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'a Bytes, &'a IndexEntry)> + use<'a> {
        self.unfolded
            .range::<[u8], _>((Included(start), Excluded(end.max(start))))
    }

    pub fn unfolded_mut(&mut self, key: &[u8]) -> &mut IndexEntry {
        self.unfolded
            .get_mut(key)
            .expect("the key has an unfolded write")
    }

    pub fn set_retry_at(&mut self, start: &[u8], end: &[u8], at: Now) {
        for (_, entry) in self
            .unfolded
            .range_mut::<[u8], _>((Included(start), Excluded(end)))
        {
            entry.retry_at = at;
        }
    }

    /// Reads the write of an indexed key.
    pub fn load(&self, key: &[u8]) -> Result<PendingWrite, StateError> {
        assert!(
            self.batch.writes.is_empty(),
            "changes are committed before a read"
        );
        let missing = || StateError::Corrupt("a pending write is missing".into());
        decode(self.store.get(key)?.ok_or_else(missing)?)
    }

    /// Replaces the key's write with a later one. [`Self::commit`] must follow.
    pub fn insert(&mut self, write: &PendingWrite, retry_at: Now) {
        // A slice would keep the whole message in memory.
        let key = Bytes::copy_from_slice(&write.entry.key);
        let entry = index_entry(write, retry_at);
        let unfolded = self.unfolded.insert(key.clone(), entry);
        match unfolded.or_else(|| self.folded.remove(&key).map(|(entry, _)| entry)) {
            Some(old) => assert!(old.stamp < entry.stamp, "a key's pending stamp only grows"),
            None => self.index_bytes += key.len() + OVERHEAD_BYTES,
        }
        self.batch
            .writes
            .push(BatchWrite::Put(key, write.encode_to_vec().into()));
    }

    pub fn mark_folded(&mut self, key: &[u8], now: Now) {
        let (key, entry) = self
            .unfolded
            .remove_entry(key)
            .expect("the key has an unfolded write");
        self.folded.insert(key, (entry, now));
    }

    /// Deletes the writes that were folded before a completed flush of the Raft state began.
    pub fn remove_folded(&mut self, before: Now) -> Result<(), StateError> {
        for (key, _) in self.folded.extract_if(.., |_, (_, at)| *at < before) {
            self.index_bytes -= key.len() + OVERHEAD_BYTES;
            self.batch.writes.push(BatchWrite::Delete(key));
        }
        self.commit()
    }

    /// Deletes an unfolded write, unless a later one has replaced it.
    pub fn remove(&mut self, key: Bytes, stamp: Stamp) -> Result<(), StateError> {
        if self
            .unfolded
            .get(&key)
            .is_some_and(|entry| entry.stamp == stamp)
        {
            self.unfolded.remove(&key);
            self.index_bytes -= key.len() + OVERHEAD_BYTES;
            self.batch.writes.push(BatchWrite::Delete(key));
        }
        self.commit()
    }

    /// Writes the changes to the store, without a sync.
    pub fn commit(&mut self) -> Result<(), StateError> {
        if self.batch.writes.is_empty() {
            return Ok(());
        }
        self.store.write(std::mem::take(&mut self.batch))
    }
}

fn index_entry(write: &PendingWrite, retry_at: Now) -> IndexEntry {
    IndexEntry {
        stamp: write.entry.record.stamp,
        observed: write.observed,
        retry_at,
        ..IndexEntry::default()
    }
}

fn decode(row: impl bytes::Buf) -> Result<PendingWrite, StateError> {
    PendingWrite::decode(row).map_err(|error| undecodable("a pending write", error))
}
