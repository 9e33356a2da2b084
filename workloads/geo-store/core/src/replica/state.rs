//! The state of a [`Replica`].

use bytes::Bytes;
use quorate_replication::HybridClock;

use super::table::{Savepoint, Table};
use super::types::{Conflict, Delta, ReplicaConfig};
use super::versions::Versions;
use super::watched::WatchedKeys;
use crate::causal::{Dot, Partition};

/// One member's copy of its partitions. It only reads the store; the caller writes what [`Replica::take_batch`] returns.
///
/// Methods that cannot return [`super::ReplicaError::Malformed`] panic if their partition is not in the layout.
pub struct Replica<S> {
    pub(super) config: ReplicaConfig,
    pub(super) table: Table<S>,
    /// By partition.
    pub(super) versions: Vec<Versions>,
    pub(super) clock: HybridClock,
    pub(super) is_new: bool,
    pub(super) uses_masks: bool,
    pub(super) max_removed_bytes: usize,
    pub(super) journal: Option<Vec<Undo>>,
    pub(super) watched: WatchedKeys,
    pub(super) local_state: Bytes,
    pub(super) changed: Vec<u64>,
    pub(super) conflicts: Vec<Conflict>,
    pub(super) unlisted_conflicts: u64,
    /// See [`Replica::set_writes_resets`].
    pub(super) writes_resets: bool,
    /// See [`Replica::take_resets`].
    pub(super) resets: Vec<Delta>,
}

/// What takes back one transaction on one key.
pub struct Undo {
    pub savepoint: Savepoint,
    pub partition: Partition,
    pub first: Dot,
    pub hash: u64,
}
