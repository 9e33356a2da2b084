//! Builds the indexes of collections that a release without indexes has written.
//!
//! Each partition stores a checkpoint with its indexes: a digest of the rows that they derive from,
//! and how far the backfill is. Opening a store computes the digest anyway. If it differs, an older
//! release has changed those rows, before an upgrade or after a rollback, and the partition's
//! indexes are deleted and built again. The backfill runs in bounded steps between requests, and
//! first serves the collections that requests wait for.

use bytes::Bytes;
use quorate_store::{Read, StateError};

use super::checkpoint::Checkpoint;
use super::collection::{Collection, Element};
use super::mask::Mask;
use super::rank_tree::RankTree;
use super::table::{Record, Table};
use super::{KeyRange, Replica, ReplicaError, keys, metadata};
use crate::api::DataType;
use crate::causal::Partition;

/// What a step is charged for passing a row, and for indexing it, besides its bytes.
const SCAN_BYTES: usize = 16;
const INDEX_BYTES: usize = 256;

impl<S: Read> Replica<S> {
    /// Indexes about `max_bytes` of rows. The call costs almost nothing if there is nothing to do.
    pub fn backfill(&mut self, max_bytes: usize) -> Result<(), StateError> {
        assert!(self.journal.is_none(), "a backfill cannot be undone");
        match self.table.awaited.pop_front() {
            Some((head, data_type)) => self.table.backfill_awaited(head, data_type, max_bytes),
            None => self.table.backfill_next_partition(max_bytes),
        }
    }

    /// The number of partitions whose backfill is not complete.
    #[must_use]
    pub fn unindexed_partitions(&self) -> u32 {
        let indexes = self.table.indexes.iter();
        indexes.filter(|it| it.checkpoint.cursor.is_some()).count() as u32
    }
}

impl<S: Read> Table<S> {
    /// Compares a partition's stored checkpoint with the digest of its rows.
    pub(super) fn load_checkpoint(&mut self, partition: Partition) -> Result<(), StateError> {
        let saved = match self.buffer.get(&metadata::checkpoint_key(partition))? {
            Some(value) => Checkpoint::decode(&value).ok_or_else(|| {
                StateError::Corrupt(format!(
                    "the index checkpoint of partition {partition} is malformed"
                ))
            })?,
            None => Checkpoint::default(),
        };
        let index = &mut self.indexes[usize::from(partition)];
        let is_current = saved.digest == index.checkpoint.digest;
        index.checkpoint.cursor = if is_current {
            saved.cursor.clone()
        } else {
            Some(self.layout.partition_range(partition).start)
        };
        index.saved_checkpoint = saved;
        if !is_current {
            self.delete_indexes(partition);
        }
        Ok(())
    }

    /// Adds the changed checkpoints to the batch that has the rows and indexes behind them.
    pub(super) fn save_checkpoints(&mut self) {
        for (partition, index) in (0..).zip(&mut self.indexes) {
            if index.checkpoint != index.saved_checkpoint {
                index.saved_checkpoint.clone_from(&index.checkpoint);
                let key = metadata::checkpoint_key(partition);
                self.buffer.write(key, index.checkpoint.encode());
            }
        }
    }

    pub(super) fn delete_indexes(&mut self, partition: Partition) {
        let KeyRange { start, end } = self.layout.partition_range(partition);
        self.buffer
            .delete_range(metadata::index_key(&start), metadata::index_key(&end));
    }

    fn cursor(&self, key: &[u8]) -> Option<&Bytes> {
        let (partition, _) = self.layout.split(keys::bucket_of(key));
        let index = &self.indexes[usize::from(partition)];
        index.checkpoint.cursor.as_ref()
    }

    /// Whether the backfill has passed a row.
    pub(super) fn is_row_backfilled(&self, key: &[u8]) -> bool {
        self.cursor(key).is_none_or(|cursor| *key < cursor[..])
    }

    /// Whether the backfill has passed all of a key's rows before `end`.
    pub(super) fn is_backfilled(&self, end: &[u8]) -> bool {
        self.cursor(end).is_none_or(|cursor| *end <= cursor[..])
    }

    /// The order of a sorted set or list. If that must be built first, the next steps do so.
    pub(super) fn order(
        &mut self,
        collection: Collection<'_>,
        mask: &Mask,
    ) -> Result<RankTree, ReplicaError> {
        if let Some(summary) = self.complete_summary(collection)? {
            return Ok(summary.tree);
        }
        let awaited = (
            Bytes::copy_from_slice(collection.head),
            collection.data_type,
        );
        if self.awaited.contains(&awaited) {
            return Err(ReplicaError::Unindexed);
        }
        let KeyRange { start, end } = collection.rows();
        let (records, None) = self.records(&start, &end, self.max_unindexed_rows)? else {
            self.limit_counts.awaited_indexes += 1;
            self.awaited.push_back(awaited);
            return Err(ReplicaError::Unindexed);
        };
        self.limit_counts.unindexed_orders += 1;
        let mut keys = Vec::new();
        for Record { key, mut row, .. } in records {
            if let Some(Element::Ordered(key)) = collection.element(&key, &mut row, mask) {
                keys.push(key);
            }
        }
        Ok(RankTree::of(keys))
    }

    fn backfill_awaited(
        &mut self,
        head: Bytes,
        data_type: DataType,
        max_bytes: usize,
    ) -> Result<(), StateError> {
        let collection = Collection {
            head: &head,
            data_type,
        };
        let Some(cursor) = self.cursor(&head).cloned() else {
            return Ok(());
        };
        let KeyRange { start, end } = collection.rows();
        let start = start
            .max(cursor)
            .max(self.summary(collection)?.indexed_until);
        let next = self.index_rows(&start, &end, max_bytes)?;
        let mut summary = self.summary(collection)?;
        summary.indexed_until = next.clone().unwrap_or(end);
        self.write_summary(summary);
        if next.is_some() {
            // Taking turns keeps a very large collection from holding up the others.
            self.awaited.push_back((head, data_type));
        }
        Ok(())
    }

    fn backfill_next_partition(&mut self, max_bytes: usize) -> Result<(), StateError> {
        for partition in 0..self.layout.partitions() {
            let at = usize::from(partition);
            if let Some(cursor) = self.indexes[at].checkpoint.cursor.clone() {
                let end = self.layout.partition_range(partition).end;
                self.indexes[at].checkpoint.cursor = self.index_rows(&cursor, &end, max_bytes)?;
                break;
            }
        }
        Ok(())
    }

    /// Indexes at least one row of `start..end`, and returns the storage key of the next one.
    fn index_rows(
        &mut self,
        start: &[u8],
        end: &[u8],
        max_bytes: usize,
    ) -> Result<Option<Bytes>, StateError> {
        let mut records = Vec::new();
        let mut next = None;
        let mut bytes = 0;
        self.buffer.scan(start, end, &mut |key, value| {
            if bytes > max_bytes {
                next = Some(Bytes::copy_from_slice(key));
                return Ok(false);
            }
            bytes += SCAN_BYTES + key.len() + value.len();
            if Collection::of_child(key).is_some() {
                bytes += INDEX_BYTES;
                records.push(Record::decode(key, value)?);
            }
            Ok(true)
        })?;
        let mut records = records.into_iter().peekable();
        while let Some(first) = records.peek().map(|it| it.key.clone()) {
            let collection = Collection::of_child(&first).expect("the scan has checked it");
            let mask = self.stored_mask(collection.head)?;
            let end = collection.rows().end;
            let mut summary = self.summary(collection)?;
            while let Some(Record { key, mut row, .. }) = records.next_if(|it| it.key < end) {
                if key >= summary.indexed_until {
                    let element = collection.element(&key, &mut row, &mask);
                    self.account_element(&mut summary, element, true)?;
                }
            }
            self.write_summary(summary);
        }
        Ok(next)
    }
}
