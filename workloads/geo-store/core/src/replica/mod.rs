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
//! | writes of two types | the type listed last in [`DataType`] wins, and the other stays readable |
//!
//! | files | job |
//! |---|---|
//! | `entry`, `row`, `value`, `fold`, `clock` | the CRDT state, its join and its meaning |
//! | `codec`, `encoding`, `keys`, `metadata` | the stored and replicated format |
//! | `buffer`, `table`, `versions`, `schedule`, `tombstone_runs` | buffered writes, and the indexes in memory |
//! | `validate`, `steps`, `transaction`, `reader`, `query`, `tree`, `counters`, `sets`, `registers`, `expiry`, `mask` | client requests |
//! | `key_access`, `collections`, `float`, `decimal`, `journal`, `watched` | Redis commands |
//! | `collection_index`, `rank_tree`, `backfill` | the stored counts and order of collections |
//! | `merge`, `pages`, `read_set`, `conflicts`, `maintain` | peers' data, and background work |
//! | `location`, `relocate` | hash tags, and the move of keys that were stored without them |

mod backfill;
mod buffer;
mod codec;
mod collection_index;
mod collections;
mod conflicts;
mod counters;
mod decimal;
mod encoding;
mod entry;
mod expiry;
mod float;
mod fold;
mod journal;
mod key_access;
mod keys;
mod location;
mod maintain;
mod mask;
mod masking;
mod merge;
mod metadata;
mod pages;
mod query;
mod rank_tree;
mod read_set;
mod reader;
mod registers;
mod relocate;
mod row;
mod schedule;
mod sets;
mod steps;
mod table;
#[cfg(test)]
pub(crate) mod tests;
mod tombstone_runs;
mod transaction;
mod tree;
mod validate;
mod value;
mod versions;
mod watched;

use bytes::Bytes;
use quorate_replication::{HybridClock, MerkleTree};
use quorate_store::{Batch, Read, StateError};

use self::buffer::WriteBuffer;
pub(crate) use self::collections::{Collections, GROUP_REGISTERS, batches};
pub(crate) use self::decimal::Decimal;
pub(crate) use self::key_access::KeyAccess;
pub(crate) use self::location::{KeyHash, cursor_bucket, cursor_generation};
pub use self::read_set::ReadSet;
use self::reader::{Observed, Reader};
pub(crate) use self::relocate::{Elsewhere, MOVE};
use self::table::Table;
use self::transaction::Environment;
pub(crate) use self::validate::validate as validate_steps;
use self::versions::Versions;
use crate::api::{Command, DataType, Error, Outcome};
use crate::causal::{Actor, Dependencies, Dot, Partition, VersionVector};
pub(crate) use merge::added_bytes;

/// How keys are divided. A key's bucket is the top `partition_bits + leaf_bits` (at most 16) of `ring::hash(key)`,
/// unless a hash tag chooses its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// Log2 of the number of partitions.
    pub partition_bits: u32,
    /// Log2 of the number of Merkle leaves per partition.
    pub leaf_bits: u32,
}

impl Layout {
    /// The layout of stored data. Simulations use smaller ones.
    pub const STANDARD: Self = Self {
        partition_bits: 6,
        leaf_bits: 10,
    };

    /// The number of partitions.
    #[must_use]
    pub fn partitions(self) -> Partition {
        1 << self.partition_bits
    }
}

/// The settings of a [`Replica`].
#[derive(Clone, Copy, Debug)]
pub struct ReplicaConfig {
    /// The actor of this replica's updates.
    pub actor: Actor,
    /// The layout, which cannot change once data is stored.
    pub layout: Layout,
    /// Client timestamps further ahead are refused, and the hybrid logical clock does not follow a peer's that is.
    pub max_clock_offset_ms: u64,
    /// How long idempotency keys are remembered.
    pub idempotency_window_ms: u64,
}

/// An encoded delta: one update's partition, dot and changed entries.
pub type Delta = Bytes;

/// The result of a command.
#[derive(Debug)]
pub struct Executed {
    /// One outcome per step.
    pub outcomes: Vec<Outcome>,
    /// Usually none or one. Changing many rows takes several, each of about 256 KiB.
    pub deltas: Vec<Delta>,
    /// Only with a session: every dot in the rows that were read or written (tombstones too) and the dependencies stored there.
    pub observed: Dependencies,
}

/// Why a call of a [`Replica`] failed.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The client's request failed and changed nothing.
    #[error(transparent)]
    Request(#[from] Error),
    /// A peer's delta or page cannot be decoded; nothing changed.
    #[error("malformed replication data")]
    Malformed,
    /// A Redis command needs an index that [`Replica::backfill`] has yet to build; nothing changed.
    #[error("the order of this sorted set or list is being built")]
    Unindexed,
    /// The member must stop.
    #[error(transparent)]
    Store(#[from] StateError),
}

/// A range of storage keys within one partition.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct KeyRange {
    /// Inclusive.
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    /// Exclusive.
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
}

/// All rows of some ranges.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Page {
    /// The ranges for which the page is complete.
    #[prost(message, repeated, tag = "1")]
    pub ranges: Vec<KeyRange>,
    /// The encoded rows.
    #[prost(bytes = "bytes", tag = "2")]
    pub rows: Bytes,
}

/// What the replication layer knows about one partition.
#[derive(Clone, Copy)]
pub struct Maintenance<'a> {
    /// The causal stability frontier: every replica has these updates, and this one has all that are concurrent with them.
    pub frontier: &'a VersionVector,
    /// Whether a stored dependency (of any partition) is no longer needed.
    pub is_stable: &'a dyn Fn(Partition, Dot) -> bool,
    /// The running actors, if this is the one replica that may fold the counter entries of all other actors now.
    pub running_actors: Option<&'a [Actor]>,
    /// Whether this replica deletes expired keys, old idempotency keys and the markers of empty collections.
    pub deletes_expired: bool,
    /// A time that every replica's clock has passed, and up to which this replica has all their updates. A key that expires
    /// later may have been renewed.
    pub confirmed_ms: u64,
}

/// Concurrent updates that a merge has resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    pub key: Bytes,
    /// The map fields below the key, and then the set element or JSON field, if any.
    pub path: Vec<Bytes>,
    /// What was concurrent.
    pub kind: ConflictKind,
    /// The winner first. Empty for a duplicate increment.
    pub data_types: Vec<DataType>,
    /// Register values that lost, each cut to 256 bytes.
    pub discarded: Vec<Bytes>,
    /// The time of the merge in Unix milliseconds.
    pub at_ms: u64,
}

/// The kind of a [`Conflict`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum ConflictKind {
    /// Concurrent writes of a register.
    ConcurrentWrite,
    /// An update survived a concurrent delete or remove. The replicas that had the update first report it.
    UpdateAndDelete,
    /// Concurrent writes created two types.
    Type,
    /// Two replicas applied the same idempotency key before either heard of the other.
    DuplicateIncrement,
}

/// The size of a replica's data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaStats {
    /// Keys with a live value or marker in their head row. Expired keys and emptied collections count until maintenance.
    pub keys: u64,
    /// Stored rows.
    pub rows: u64,
    /// Removed entries that are not pruned yet.
    pub tombstones: u64,
    /// Bytes of users' keys, elements and values (8 per counter).
    pub payload_bytes: u64,
    /// Bytes of all storage keys and rows.
    pub stored_bytes: u64,
}

/// One member's copy of its partitions. It only reads the store; the caller writes what [`Replica::take_batch`] returns.
///
/// Methods that cannot return [`ReplicaError::Malformed`] panic if their partition is not in the layout.
pub struct Replica<S> {
    config: ReplicaConfig,
    table: Table<S>,
    /// By partition.
    versions: Vec<Versions>,
    clock: HybridClock,
    is_new: bool,
    uses_masks: bool,
    allows_redis_types: bool,
    journal: Option<Vec<journal::Undo>>,
    watched: watched::WatchedKeys,
    local_state: Bytes,
    changed: Vec<u64>,
    conflicts: Vec<Conflict>,
    unlisted_conflicts: u64,
}

impl<S: Read> Replica<S> {
    /// Checks the format version, and rebuilds the Merkle trees and statistics by one scan.
    pub fn open(store: S, config: ReplicaConfig) -> Result<Self, StateError> {
        let mut buffer = WriteBuffer::new(store);
        let is_new = metadata::check_format(&mut buffer, config.layout)?;
        let versions = (0..config.layout.partitions())
            .map(|partition| metadata::read_version(&buffer, partition).map(Versions::new));
        Ok(Self {
            config,
            versions: versions.collect::<Result<_, _>>()?,
            clock: HybridClock::default(),
            is_new,
            uses_masks: true,
            allows_redis_types: true,
            journal: None,
            watched: watched::WatchedKeys::new(config.actor),
            local_state: metadata::read_local_state(&buffer)?,
            changed: Vec::new(),
            conflicts: Vec::new(),
            unlisted_conflicts: 0,
            table: Table::open(buffer, config.layout)?,
        })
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
        metadata::delete_version(&mut self.table.buffer, partition);
        self.versions[usize::from(partition)].clear(self.config.actor);
    }

    /// Prunes, folds and expires in at most about `max_rows` rows, continuing where the last call for the partition ended. An
    /// expired key is deleted at once, whatever its size. The call costs almost nothing if there is nothing to do. Returns the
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
                metadata::write_version(&mut self.table.buffer, partition, dot);
            }
        }
        self.table.save_checkpoints();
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

    /// The size of all partitions.
    #[must_use]
    pub fn stats(&self) -> ReplicaStats {
        let mut total = ReplicaStats::default();
        for index in &self.table.indexes {
            total.combine(index.stats, u64::wrapping_add);
        }
        total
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
