//! A replica: the CRDTs of all partitions on a state store, with local operations, merging and pruning.
//!
//! Each key, map field, set element, JSON field and idempotency key has one row. A row is a sorted list of entries, at most one
//! per actor and slot. An update overwrites its actor's entry, and turns the entries that it replaces into tombstones. Its delta
//! holds only those entries, so deltas can be merged in any order and any number of times (delta-state CRDTs; Almeida et al.).
//!
//! | concurrent updates | result |
//! |---|---|
//! | any write and a delete | only the observed updates are removed |
//! | LWW or JSON field writes | the latest timestamp wins |
//! | an integer LWW write and PN-counter increments | their sum |
//! | expiries | the latest time wins, and a removed expiry wins over all |
//! | a write and an expiry that it has not observed | see `expiry` and `mask` |
//! | writes of two types | the type listed last in [`crate::api::DataType`] wins, and the other stays readable |
//!
//! | files | job |
//! |---|---|
//! | `entry`, `row`, `value`, `fold`, `clock` | the CRDT state, its join and its meaning |
//! | `codec`, `encoding`, `keys`, `metadata` | the stored and replicated format |
//! | `buffer`, `write_map`, `table`, `versions`, `schedule`, `tombstone_runs`, `change_log`, `prefetch` | buffered writes, batched reads, and the indexes in memory |
//! | `validate`, `steps`, `transaction`, `reader`, `query`, `tree`, `deletion`, `counters`, `sets`, `registers`, `expiry`, `mask`, `masking` | client requests |
//! | `key_access`, `collections`, `float`, `decimal`, `journal`, `watched` | Redis commands |
//! | `collection_index`, `rank_tree`, `backfill` | the stored counts and order of collections |
//! | `merge`, `pages`, `changes`, `read_set`, `conflicts`, `maintain`, `counter_reset` | peers' data, and background work |
//! | `location`, `relocate` | hash tags, and the move of keys that were stored without them |

mod backfill;
mod buffer;
mod change_log;
mod changes;
mod checkpoint;
mod codec;
mod collection;
mod collection_index;
mod collections;
mod conflicts;
mod counter_reset;
mod counters;
mod decimal;
mod deletion;
mod encoding;
mod entry;
mod expiry;
mod float;
mod fold;
mod journal;
mod key_access;
mod key_hash;
mod keys;
mod location;
mod maintain;
mod mask;
mod masking;
mod merge;
mod metadata;
mod pages;
mod prefetch;
mod query;
mod rank_tree;
mod read_set;
mod reader;
mod registers;
mod relocate;
mod row;
mod schedule;
mod sets;
mod state;
mod steps;
mod table;
#[cfg(test)]
pub(crate) mod tests;
mod tombstone_runs;
mod transaction;
mod tree;
mod types;
mod validate;
mod value;
mod versions;
mod watched;
mod write_map;

use bytes::Bytes;
use quorate_replication::{HybridClock, MerkleTree};
use quorate_store::{Batch, Read, StateError};

use self::buffer::WriteBuffer;
pub use self::changes::Changes;
pub(crate) use self::collections::{Collections, GROUP_REGISTERS, batches};
pub(crate) use self::decimal::Decimal;
pub use self::deletion::MAX_DELETED_BYTES;
pub use self::entry::{Entry, EntryId};
pub(crate) use self::key_access::KeyAccess;
pub(crate) use self::key_hash::KeyHash;
pub(crate) use self::location::{cursor_bucket, cursor_generation};
use self::metadata::Vector;
pub use self::read_set::ReadSet;
use self::reader::{Observed, Reader};
pub(crate) use self::relocate::{Elsewhere, MOVE};
pub use self::state::Replica;
use self::table::Table;
use self::transaction::Environment;
pub use self::types::{
    Conflict, ConflictKind, Delta, Executed, KeyCount, KeyCounts, KeyRange, Layout, LimitCounts,
    Maintenance, Page, ReplicaConfig, ReplicaError, ReplicaStats,
};
pub(crate) use self::validate::validate as validate_steps;
use self::versions::Versions;
use crate::api::{Command, Error};
use crate::causal::{Dependencies, Dot, Partition, VersionVector};
pub(crate) use merge::added_bytes;

impl Layout {
    /// The partition and the entries of a stored or deleted row, for checkers. `None` for metadata.
    #[must_use]
    pub fn inspect_row(self, key: &[u8], value: Option<&Bytes>) -> Option<(Partition, Vec<Entry>)> {
        if key >= &keys::METADATA[..] {
            return None;
        }
        let entries = match value {
            Some(value) => encoding::decode_row(value)?.0.entries,
            None => Vec::new(),
        };
        Some((self.split(keys::bucket_of(key)).0, entries))
    }

    /// The storage keys without which a replica builds its indexes again, for checkers.
    #[must_use]
    pub fn index_checkpoints(self) -> Vec<Bytes> {
        Vec::from_iter((0..self.partitions()).map(metadata::checkpoint_key))
    }
}

impl<S: Read> Replica<S> {
    /// Checks the format version, and rebuilds the Merkle trees and statistics by one scan.
    pub fn open(store: S, config: ReplicaConfig) -> Result<Self, StateError> {
        Self::open_with_stable(store, config, |_| Ok(Vec::new()))
    }

    /// Like [`Replica::open`]. `stable` finds the partitions' stable versions in
    /// [`Replica::local_state`], so that the change log lists only the later rows.
    pub(crate) fn open_with_stable(
        store: S,
        config: ReplicaConfig,
        stable: impl FnOnce(&Bytes) -> Result<Vec<VersionVector>, StateError>,
    ) -> Result<Self, StateError> {
        let mut buffer = WriteBuffer::new(store);
        let is_new = metadata::check_format(&mut buffer, config.layout)?;
        let versions = (0..config.layout.partitions()).map(|partition| {
            let read = |which| metadata::read_version(&buffer, which, partition);
            Ok(Versions::new(read(Vector::Version)?, read(Vector::Pruned)?))
        });
        let local_state = metadata::read_local_state(&buffer)?;
        let stable = stable(&local_state)?;
        Ok(Self {
            config,
            versions: versions.collect::<Result<_, StateError>>()?,
            clock: HybridClock::default(),
            is_new,
            uses_masks: true,
            max_removed_bytes: deletion::DEFAULT_MAX_REMOVED_BYTES,
            journal: None,
            watched: watched::WatchedKeys::new(config.actor),
            local_state,
            changed: Vec::new(),
            conflicts: Vec::new(),
            unlisted_conflicts: 0,
            writes_resets: true,
            resets: Vec::new(),
            table: Table::open(buffer, config, &stable)?,
        })
    }

    /// The store, which lacks the writes since the last batch.
    pub(crate) fn store(&self) -> &S {
        self.table.buffer.store()
    }

    /// Whether the store had never been written when it was opened.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Sets whether a write to an expired key hides the old contents (the default) or deletes them.
    pub fn set_uses_masks(&mut self, uses_masks: bool) {
        self.uses_masks = uses_masks;
    }

    /// Sets the most bytes of tombstones that one request may write for fields and set elements.
    pub fn set_max_removed_bytes(&mut self, bytes: usize) {
        self.max_removed_bytes = bytes;
    }

    /// Checks a command without reading any data.
    pub fn validate(&self, command: &Command, now_ms: u64) -> Result<(), Error> {
        match command {
            Command::Key { key, steps } => {
                let latest_ms = now_ms.saturating_add(self.config.max_clock_offset_ms);
                validate::validate(key, steps, latest_ms)
            }
            Command::Scan { cursor, .. }
                if cursor_bucket(*cursor) >= self.config.layout.buckets() =>
            {
                Err(Error::Invalid(
                    "the cursor does not come from a scan".to_owned(),
                ))
            }
            Command::Scan { .. } | Command::Redis(_) => Ok(()),
        }
    }

    /// Runs a command. A write stores `session` with its key, where it stays until it is stable.
    pub fn execute(
        &mut self,
        command: &Command,
        session: Option<&Dependencies>,
        is_stable: &dyn Fn(Partition, Dot) -> bool,
        now_ms: u64,
    ) -> Result<Executed, ReplicaError> {
        self.validate(command, now_ms)?;
        let (outcomes, deltas, observed) = match command {
            Command::Key { key, steps } => {
                let environment = Environment {
                    session,
                    is_stable,
                    now_ms,
                };
                self.transact(key, environment, |transaction| transaction.run(steps))?
            }
            Command::Redis(_) => unreachable!("the node runs Redis commands"),
            Command::Scan { limit, .. } => {
                let mut observed = Observed::new(self.locate(command).0, session.is_some());
                let mut reader = Reader {
                    table: &self.table,
                    observed: &mut observed,
                };
                let outcome = reader.scan(self.command_range(command), *limit, now_ms)?;
                (vec![outcome], Vec::new(), observed.dots.unwrap_or_default())
            }
        };
        Ok(Executed {
            outcomes,
            deltas,
            observed,
        })
    }

    /// The partition of a delta, without decoding the rest.
    pub fn partition_of(&self, delta: &Delta) -> Result<Partition, ReplicaError> {
        match encoding::delta_header(delta) {
            Some((partition, ..)) if partition < self.config.layout.partitions() => Ok(partition),
            _ => Err(ReplicaError::Malformed),
        }
    }

    /// Merges a peer's delta. Deltas may be lost, repeated and reordered.
    pub fn apply(&mut self, delta: &Delta, now_ms: u64) -> Result<(), ReplicaError> {
        self.apply_delta(delta, now_ms)
    }

    /// The updates that the replica has without a gap. It may have later ones too.
    #[must_use]
    pub fn version(&self, partition: Partition) -> &VersionVector {
        self.versions[usize::from(partition)].vector()
    }

    /// Covers every delete whose tombstone this replica may lack, because it or a replica from
    /// which it copied has pruned it.
    #[must_use]
    pub fn pruned(&self, partition: Partition) -> &VersionVector {
        self.versions[usize::from(partition)].pruned()
    }

    /// Adds to [`Replica::pruned`]. Call it with a peer's when merging its page or adopting its version.
    pub fn note_pruned(&mut self, partition: Partition, pruned: &VersionVector) {
        self.versions[usize::from(partition)].note_pruned(pruned.dots());
    }

    /// Adds all updates to [`Replica::pruned`], when it is unknown which of them were pruned.
    pub fn assume_all_pruned(&mut self, partition: Partition) {
        let version = self.version(partition).clone();
        self.note_pruned(partition, &version);
    }

    /// The digests of a partition's entries. Replicas with the same updates differ until both have pruned.
    #[must_use]
    pub fn tree(&self, partition: Partition) -> &MerkleTree {
        &self.table.indexes[usize::from(partition)].tree
    }

    /// The storage keys of a Merkle leaf. Adjacent leaves have adjacent ranges.
    #[must_use]
    pub fn leaf_range(&self, partition: Partition, leaf: u16) -> KeyRange {
        let bucket = self.config.layout.bucket(partition, leaf);
        keys::bucket_range(bucket, bucket + 1)
    }

    /// The storage keys of all rows that a command may read.
    #[must_use]
    pub fn command_range(&self, command: &Command) -> KeyRange {
        let layout = self.config.layout;
        if let Command::Key { key, .. } = command {
            let start = self.head_key(key);
            return KeyRange {
                end: keys::subtree_end(&start),
                start,
            };
        }
        let (partition, leaf) = self.locate(command);
        keys::bucket_range(
            layout.bucket(partition, leaf),
            layout.bucket(partition + 1, 0),
        )
    }

    /// Reads ranges (a peer's, so checked to lie in the partition) until about `max_bytes`, and returns those that remain.
    /// Ranges that touch are joined. A page never splits a row, and has at least one if there is any.
    pub fn read_page(
        &mut self,
        partition: Partition,
        ranges: &[KeyRange],
        max_bytes: usize,
    ) -> Result<(Page, Vec<KeyRange>), ReplicaError> {
        self.build_page(partition, ranges, max_bytes)
    }

    /// Merges a page that a peer read when its version vector was `theirs`. Entries that the peer has pruned are removed.
    pub fn merge_page(
        &mut self,
        partition: Partition,
        page: &Page,
        theirs: &VersionVector,
        now_ms: u64,
    ) -> Result<(), ReplicaError> {
        self.apply_page(partition, page, theirs, now_ms)
    }

    /// Raises the version vector after a complete anti-entropy exchange, to the peer's at the start of the exchange.
    pub fn adopt(&mut self, partition: Partition, version: &VersionVector) {
        let versions = &mut self.versions[usize::from(partition)];
        version.dots().for_each(|dot| versions.advance(dot));
    }

    /// Deletes a partition's rows and version vector. If the partition returns, this replica updates it as a new actor.
    pub fn drop_partition(&mut self, partition: Partition) {
        self.table.drop_partition(partition);
        self.watched.clear();
        metadata::delete_versions(&mut self.table.buffer, partition);
        self.versions[usize::from(partition)].clear(self.config.actor);
    }

    /// Prunes, folds and expires in at most about `max_rows` rows, continuing where the last call for the partition ended. A
    /// large expired key is deleted in steps. The call costs almost nothing if there is nothing to do. Returns the
    /// deltas of its updates.
    pub fn maintain(
        &mut self,
        partition: Partition,
        maintenance: Maintenance<'_>,
        max_rows: usize,
        now_ms: u64,
    ) -> Result<Vec<Delta>, StateError> {
        maintain::Pass::new(self, partition, maintenance, now_ms).run(max_rows)
    }

    /// A small value of the replication layer, stored with the data.
    #[must_use]
    pub fn local_state(&self) -> &Bytes {
        &self.local_state
    }

    /// Replaces [`Replica::local_state`] in the next batch.
    pub fn set_local_state(&mut self, state: Bytes) {
        metadata::write_local_state(&mut self.table.buffer, state.clone());
        self.local_state = state;
    }

    /// The writes since the last call. The caller writes them to the store before any other call.
    pub fn take_batch(&mut self) -> Batch {
        assert!(self.journal.is_none(), "stored writes cannot be undone");
        for (partition, versions) in (0..).zip(&mut self.versions) {
            while let Some(dot) = versions.pop_unsaved() {
                metadata::write_version(&mut self.table.buffer, Vector::Version, partition, dot);
            }
            while let Some(dot) = versions.pop_unsaved_pruned() {
                metadata::write_version(&mut self.table.buffer, Vector::Pruned, partition, dot);
            }
        }
        self.table.save_checkpoints();
        self.table.deleted_bytes = 0;
        self.table.buffer.take_batch()
    }

    /// The `ring::hash` of each key that has changed since the last call; repeats are allowed.
    pub fn take_changed(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.changed)
    }

    /// The conflicts that merges have found since the last call.
    pub fn take_conflicts(&mut self) -> Vec<Conflict> {
        std::mem::take(&mut self.conflicts)
    }

    /// How many conflicts [`Replica::take_conflicts`] has left out for exceeding its limit.
    #[must_use]
    pub fn unlisted_conflicts(&self) -> u64 {
        self.unlisted_conflicts
    }

    /// How often this process has reached the limits of its [`ReplicaConfig`].
    #[must_use]
    pub fn limit_counts(&self) -> LimitCounts {
        self.table.limit_counts
    }

    /// The size of all partitions.
    #[must_use]
    pub fn stats(&self) -> ReplicaStats {
        let mut total = ReplicaStats::default();
        for index in &self.table.indexes {
            total.combine(index.stats, u64::wrapping_add);
        }
        total
    }

    #[must_use]
    pub fn key_counts(&self) -> KeyCounts {
        let mut totals = KeyCounts::default();
        for index in &self.table.indexes {
            for (total, count) in totals.iter_mut().zip(index.key_counts) {
                total.keys += count.keys;
                total.expires += count.expires;
            }
        }
        totals
    }

    fn head_key(&self, key: &[u8]) -> Bytes {
        let layout = self.config.layout;
        layout.head_key(key, KeyHash::of(key), self.moved())
    }

    fn note_changed(&mut self, hash: u64) {
        self.watched.forget(hash);
        if self.changed.last() != Some(&hash) {
            self.changed.push(hash);
        }
    }
}
