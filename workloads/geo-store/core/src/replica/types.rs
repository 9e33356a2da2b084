//! The settings, arguments and results of a replica.

use bytes::Bytes;
use quorate_store::StateError;

use crate::api::{DataType, Error, Outcome};
use crate::causal::{Actor, Dependencies, Dot, Partition, VersionVector};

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

/// The settings of a [`super::Replica`].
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
    /// A shorter run of tombstones at a collection's start is scanned every time, and not cached.
    pub min_tombstone_run: usize,
    /// The rows that a move or a delete holds in decoded form at a time. Not zero.
    pub chunk_rows: usize,
    /// The tombstones that the requests of one batch write for the children of deleted keys. The
    /// rest is hidden, and deleted in steps. Not zero.
    pub max_deleted_bytes: usize,
    /// The further tombstones that those requests write for other actors' counters, which a mask
    /// cannot hide from a concurrent increment. The rest get theirs in steps.
    pub max_reset_bytes: usize,
    /// Bounds the head row of a key that expires again and again while a replica is absent. The
    /// oldest masks stay, because they hide the contents that the absent replica knows. Not zero.
    pub max_masks: usize,
    /// A request orders a collection of this many rows by itself instead of waiting for its index.
    pub max_unindexed_rows: usize,
    /// The memory for the keys of recently written rows, over all partitions. Anti-entropy finds
    /// older changes by a scan.
    pub change_log_bytes: usize,
}

/// How often a replica has reached the limits of its [`ReplicaConfig`], for checkers.
#[derive(Clone, Copy, Debug, Default)]
pub struct LimitCounts {
    /// Deletions that hid a part of their key.
    pub hidden_deletions: u64,
    /// Those of them that exceeded `max_reset_bytes`.
    pub deferred_resets: u64,
    /// Merges that wrote the tombstone of a hidden counter.
    pub resets_in_merges: u64,
    /// Writes to an expired key that had `max_masks`.
    pub expiries_at_max_masks: u64,
    /// Collections that a request ordered without an index.
    pub unindexed_orders: u64,
    /// Collections that exceeded `max_unindexed_rows`, so that a request waited for their index.
    pub awaited_indexes: u64,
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

/// Why a call of a [`super::Replica`] failed.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The client's request failed and changed nothing.
    #[error(transparent)]
    Request(#[from] Error),
    /// A peer's delta or page cannot be decoded; nothing changed.
    #[error("malformed replication data")]
    Malformed,
    /// A Redis command needs an index that [`super::Replica::backfill`] has yet to build; nothing changed.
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

/// The keys of a Redis database, counted as in [`ReplicaStats::keys`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCount {
    pub keys: u64,
    /// Those with an expiry time.
    pub expires: u64,
}

/// By database.
pub type KeyCounts = [KeyCount; crate::database::COUNT as usize];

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
