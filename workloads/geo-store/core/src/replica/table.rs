//! The stored rows, with what is derived from them: Merkle trees, statistics, the maintenance
//! schedule, the change log and the indexes of collections.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::hash::Hasher;

use bytes::Bytes;
use quorate_replication::MerkleTree;
use quorate_store::{Read, StateError};
use siphasher::sip::SipHasher13;

use super::buffer::{Write, WriteBuffer};
use super::change_log::ChangeLog;
use super::checkpoint::Checkpoint;
use super::collection::Collection;
use super::encoding::{decode_row, encode_row};
use super::entry::Kind;
use super::mask::Mask;
use super::row::Row;
use super::schedule::Schedule;
use super::tombstone_runs::TombstoneRuns;
use super::{KeyCounts, Layout, LimitCounts, ReplicaConfig, ReplicaStats, keys, metadata};
use crate::api::DataType;
use crate::causal::{Partition, VersionVector};
use crate::partition_set::PartitionSet;

/// A row with its storage key.
#[derive(Clone, Debug)]
pub struct Record {
    pub key: Bytes,
    pub row: Row,
    /// The encoded row as it is in the table, unless it is absent.
    stored: Option<Bytes>,
}

impl Record {
    pub fn absent(key: Bytes) -> Self {
        Self {
            key,
            row: Row::default(),
            stored: None,
        }
    }

    /// Decodes a pair that a scan found.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, StateError> {
        Self::from_stored(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))
    }

    fn from_stored(key: Bytes, stored: Bytes) -> Result<Self, StateError> {
        let (row, _) = decode_row(&stored).ok_or_else(|| malformed(&key))?;
        Ok(Self {
            key,
            row,
            stored: Some(stored),
        })
    }

    /// The encoded row as it is in the table.
    pub fn stored(&self) -> Option<&Bytes> {
        self.stored.as_ref()
    }

    /// The size of the storage key and the stored row.
    pub fn stored_bytes(&self) -> usize {
        self.key.len() + self.stored.as_ref().map_or(0, Bytes::len)
    }
}

/// The error for a stored row that cannot be decoded. It does not reveal the key.
pub fn malformed(key: &[u8]) -> StateError {
    StateError::Corrupt(format!(
        "a row in bucket {} is malformed",
        keys::bucket_of(key)
    ))
}

/// What is kept in memory about a partition's rows.
pub struct Index {
    /// Whether a key with a hash tag has been stored since the start.
    pub has_hash_tags: bool,
    pub tree: MerkleTree,
    pub stats: ReplicaStats,
    pub key_counts: KeyCounts,
    pub schedule: Schedule,
    /// The head rows of the large keys that maintenance is deleting, and where it continues.
    pub deleting: BTreeMap<Bytes, Bytes>,
    /// The same for the keys whose hidden counters may lack tombstones: see [`super::counter_reset`].
    pub resetting: BTreeMap<Bytes, Bytes>,
    pub change_log: ChangeLog,
    pub checkpoint: Checkpoint,
    /// The checkpoint in the store.
    pub saved_checkpoint: Checkpoint,
}

impl Index {
    fn new(layout: Layout, change_log_bytes: usize) -> Self {
        Self {
            has_hash_tags: false,
            tree: MerkleTree::new(1 << layout.leaf_bits),
            stats: ReplicaStats::default(),
            key_counts: KeyCounts::default(),
            schedule: Schedule::default(),
            deleting: BTreeMap::new(),
            resetting: BTreeMap::new(),
            change_log: ChangeLog::new(change_log_bytes),
            checkpoint: Checkpoint::default(),
            saved_checkpoint: Checkpoint::default(),
        }
    }

    /// Adds a row to the tree and the statistics, or takes it out, as `combine` adds or subtracts.
    fn account(
        &mut self,
        leaf: u16,
        key: &[u8],
        row: &Row,
        encoded: &[u8],
        hashed: usize,
        combine: fn(u64, u64) -> u64,
    ) {
        if !row.entries.is_empty() {
            let mut hasher = SipHasher13::new();
            hasher.write(&(key.len() as u64).to_le_bytes());
            hasher.write(key);
            hasher.write(&encoded[..hashed]);
            self.tree.update(leaf.into(), 0, hasher.finish());
            if row.has_masks() || Collection::of_child(key).is_some() {
                self.checkpoint.digest ^= hasher.finish();
            }
        }
        let stats = row_stats(key, row, encoded.len());
        self.stats.combine(stats, combine);
        if stats.keys > 0
            && let Some((database, _)) = keys::user_key(key).map(crate::database::split)
            && let Some(count) = self.key_counts.get_mut(database as usize)
        {
            count.keys = combine(count.keys, 1);
            count.expires = combine(count.expires, row.expires_at_ms().is_some().into());
        }
    }

    fn note_write(&mut self, leaf: u16, key: &[u8], row: &Row, is_new: bool) {
        if is_new && !self.has_hash_tags {
            self.has_hash_tags = keys::user_key(key)
                .and_then(quorate_resp::hash_tag)
                .is_some();
        }
        let may_be_unused = row.is_empty() && !keys::is_head(key)
            || is_new && row.all_live().any(|entry| entry.id.kind.is_marker())
            || has_only_expiry(row);
        self.schedule.note_write(leaf, row, may_be_unused);
    }
}

/// Whether a head row holds nothing but an expiry, as after a delete that was concurrent with it.
pub fn has_only_expiry(row: &Row) -> bool {
    !row.entries.is_empty()
        && row
            .entries
            .iter()
            .all(|entry| entry.id.kind == Kind::Expiry)
}

impl ReplicaStats {
    pub(super) fn combine(&mut self, other: Self, combine: fn(u64, u64) -> u64) {
        self.keys = combine(self.keys, other.keys);
        self.rows = combine(self.rows, other.rows);
        self.tombstones = combine(self.tombstones, other.tombstones);
        self.payload_bytes = combine(self.payload_bytes, other.payload_bytes);
        self.stored_bytes = combine(self.stored_bytes, other.stored_bytes);
    }
}

fn row_stats(key: &[u8], row: &Row, encoded_bytes: usize) -> ReplicaStats {
    let (mut live, mut value_bytes, mut has_counter, mut has_data) = (0, 0, false, false);
    for entry in row.all_live() {
        live += 1;
        if entry.id.kind.has_value() {
            value_bytes += entry.value.len();
        }
        has_counter |= entry.id.kind.is_counter();
        has_data |= matches!(entry.id.kind, Kind::Value(_) | Kind::Element);
    }
    let segment = keys::last_segment(key);
    let name_bytes = match segment {
        _ if !has_data => 0,
        Some((_, length)) => length,
        None => keys::user_key(key).map_or(0, <[u8]>::len),
    };
    ReplicaStats {
        keys: u64::from(has_data && segment.is_none()),
        rows: 1,
        tombstones: (row.entries.len() - live) as u64,
        payload_bytes: (name_bytes + value_bytes) as u64 + 8 * u64::from(has_counter),
        stored_bytes: (key.len() + encoded_bytes) as u64,
    }
}

/// The state before some writes within one leaf.
pub struct Savepoint {
    bucket: u16,
    digest: u64,
    checkpoint_digest: u64,
    stats: ReplicaStats,
    key_counts: KeyCounts,
    /// What [`Table::put_with`] returned for each write, in order.
    pub replaced: Vec<(Bytes, Option<Write>)>,
}

pub struct Table<S> {
    pub layout: Layout,
    /// See [`super::location`].
    pub moved: PartitionSet,
    pub buffer: WriteBuffer<S>,
    pub indexes: Vec<Index>,
    /// A cache that reads fill.
    pub tombstone_runs: RefCell<TombstoneRuns>,
    pub min_tombstone_run: usize,
    pub max_unindexed_rows: usize,
    pub limit_counts: LimitCounts,
    /// The head rows and types of the collections whose index a request waits for.
    pub awaited: VecDeque<(Bytes, DataType)>,
    /// The size of the tombstones that deleted keys have added to the next batch.
    pub deleted_bytes: usize,
    /// Whether this process has called [`metadata::mark_redis_types`].
    has_redis_types: bool,
}

impl<S: Read> Table<S> {
    /// Builds the indexes by one scan. `stable` has the partitions' stable versions, if known.
    pub fn open(
        buffer: WriteBuffer<S>,
        config: ReplicaConfig,
        stable: &[VersionVector],
    ) -> Result<Self, StateError> {
        let layout = config.layout;
        let change_log_bytes = config.change_log_bytes / usize::from(layout.partitions());
        let unknown = VersionVector::default();
        let moved = metadata::read_moved(&buffer)?;
        let mut indexes: Vec<_> = (0..layout.partitions())
            .map(|_| Index::new(layout, change_log_bytes))
            .collect();
        buffer.scan(&[], &keys::METADATA, &mut |key, value| {
            layout.verify(key).ok_or_else(|| malformed(key))?;
            let (row, hashed) =
                decode_row(&Bytes::copy_from_slice(value)).ok_or_else(|| malformed(key))?;
            let (partition, leaf) = layout.split(keys::bucket_of(key));
            let index = &mut indexes[usize::from(partition)];
            index.account(leaf, key, &row, value, hashed, u64::wrapping_add);
            index.note_write(leaf, key, &row, true);
            if !Mask::of_deletions(&row).is_empty() {
                let head = Bytes::copy_from_slice(key);
                index.resetting.insert(head, Bytes::new());
            }
            let stable = stable.get(usize::from(partition)).unwrap_or(&unknown);
            index.change_log.load(key, &row, stable);
            Ok(true)
        })?;
        let mut table = Self {
            layout,
            moved,
            buffer,
            indexes,
            tombstone_runs: RefCell::default(),
            min_tombstone_run: config.min_tombstone_run,
            max_unindexed_rows: config.max_unindexed_rows,
            limit_counts: LimitCounts::default(),
            awaited: VecDeque::new(),
            deleted_bytes: 0,
            has_redis_types: false,
        };
        (0..layout.partitions()).try_for_each(|partition| table.load_checkpoint(partition))?;
        Ok(table)
    }

    pub fn get(&self, key: Bytes) -> Result<Record, StateError> {
        match self.buffer.get(&key)? {
            Some(stored) => Record::from_stored(key, stored),
            None => Ok(Record::absent(key)),
        }
    }

    /// Up to `limit` rows of `start..end`, and the storage key of the next one.
    pub fn records(
        &self,
        start: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<(Vec<Record>, Option<Bytes>), StateError> {
        const MAX_BYTES: usize = 4 << 20;
        let (mut records, mut next, mut bytes) = (Vec::new(), None, 0);
        self.buffer.scan(start, end, &mut |key, value| {
            if records.len() >= limit || bytes >= MAX_BYTES {
                next = Some(Bytes::copy_from_slice(key));
                return Ok(false);
            }
            bytes += key.len() + value.len();
            records.push(Record::decode(key, value)?);
            Ok(true)
        })?;
        Ok((records, next))
    }

    /// Writes a record that was read since the last write of its key.
    pub fn put(&mut self, record: &mut Record) -> Result<(), StateError> {
        self.put_with(record, None).map(drop)
    }

    /// Like [`Table::put`], for a caller that may know the mask of the key. Returns the buffered
    /// write that it replaces.
    pub fn put_with(
        &mut self,
        record: &mut Record,
        mask: Option<&Mask>,
    ) -> Result<Option<Write>, StateError> {
        let (replaced, previous) = self.write_row(record);
        self.update_index(record, previous, mask)?;
        Ok(replaced)
    }

    /// Like [`Table::put_with`], for a head row whose mask stays the same.
    pub fn put_head(&mut self, head: &mut Record) -> Option<Write> {
        let (replaced, previous) = self.write_row(head);
        assert!(Mask::of(&previous) == head.row.mask, "no index changes");
        replaced
    }

    /// Returns the buffered write and the row that it replaces.
    fn write_row(&mut self, record: &mut Record) -> (Option<Write>, Row) {
        let Record { key, row, stored } = record;
        // The indexes describe all stored entries.
        let mask = std::mem::take(&mut row.mask);
        let (partition, leaf) = self.layout.split(keys::bucket_of(key));
        let index = &mut self.indexes[usize::from(partition)];
        index.note_write(leaf, key, row, stored.is_none());
        index.change_log.record(key, row);
        if row.all_live().next().is_some() {
            self.tombstone_runs.get_mut().note_write(key);
        }
        let mut previous = Row::default();
        if let Some(encoded) = stored.take() {
            let (old, hashed) = decode_row(&encoded).expect("a record holds a valid encoding");
            index.account(leaf, key, &old, &encoded, hashed, u64::wrapping_sub);
            previous = old;
        }
        let collection = keys::redis_collection(key);
        let is_redis_kind = |kind: Kind| kind == Kind::FloatCounter || kind.is_redis_collection();
        if !self.has_redis_types
            && (collection.is_some() || row.entries.iter().any(|it| is_redis_kind(it.id.kind)))
        {
            self.has_redis_types = true;
            // The format of a store with moved keys must not go back.
            if self.moved.is_empty() {
                metadata::mark_redis_types(&mut self.buffer, self.layout);
            }
        }
        if !row.is_empty() {
            let (encoded, hashed) = encode_row(&row.entries, &row.dependencies);
            index.account(leaf, key, row, &encoded, hashed, u64::wrapping_add);
            *stored = Some(encoded.into());
        }
        row.mask = mask;
        (self.buffer.write(key.clone(), stored.clone()), previous)
    }

    pub fn savepoint(&self, bucket: u16) -> Savepoint {
        let (partition, leaf) = self.layout.split(bucket);
        let index = &self.indexes[usize::from(partition)];
        Savepoint {
            bucket,
            digest: index.tree.leaves()[usize::from(leaf)],
            checkpoint_digest: index.checkpoint.digest,
            stats: index.stats,
            key_counts: index.key_counts,
            replaced: Vec::new(),
        }
    }

    pub fn roll_back(&mut self, savepoint: Savepoint) {
        let (partition, leaf) = self.layout.split(savepoint.bucket);
        let index = &mut self.indexes[usize::from(partition)];
        let digest = index.tree.leaves()[usize::from(leaf)];
        index.tree.update(leaf.into(), digest, savepoint.digest);
        index.checkpoint.digest = savepoint.checkpoint_digest;
        index.stats = savepoint.stats;
        index.key_counts = savepoint.key_counts;
        for (key, replaced) in savepoint.replaced.into_iter().rev() {
            self.tombstone_runs.get_mut().forget(&key);
            self.buffer.undo(key, replaced);
        }
    }

    pub fn mark_moved(&mut self, source: Partition) {
        self.moved.insert(source);
        metadata::write_moved(&mut self.buffer, self.layout, self.moved);
    }

    pub fn drop_partition(&mut self, partition: Partition) {
        let range = self.layout.partition_range(partition);
        self.buffer.delete_range(range.start, range.end);
        let index = &mut self.indexes[usize::from(partition)];
        *index = Index::new(self.layout, index.change_log.max_bytes());
        self.tombstone_runs.take();
        self.delete_indexes(partition);
        self.buffer.write(metadata::checkpoint_key(partition), None);
    }
}
