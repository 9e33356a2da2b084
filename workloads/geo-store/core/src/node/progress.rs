//! The progress of barriers and of the migration, as a member keeps it for itself and each peer.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::causal::{Partition, VersionVector};
use crate::partition_set::PartitionSet;

#[derive(Clone, Copy, Default)]
pub(super) enum Phase {
    #[default]
    Idle,
    Requested {
        id: u64,
        at: Duration,
    },
    CatchingUp {
        id: u64,
        at: Duration,
    },
}

/// The barriers of one scope with one peer. One is in progress at a time.
#[derive(Default)]
pub(super) struct Barrier {
    pub phase: Phase,
    /// A request waits for a barrier with a higher ID.
    pub wanted_after: Option<u64>,
    /// The ID of the last complete barrier.
    pub passed: u64,
    /// The last response.
    pub versions: BTreeMap<Partition, VersionVector>,
}

/// A member's progress in the migration. The sets hold sources, unless they say otherwise.
#[derive(Default)]
pub(super) struct Migration {
    /// See [`super::Node::allow_migration`].
    pub is_allowed: bool,
    /// Those that it served when it moved them, so that it had their acknowledged writes.
    pub served: PartitionSet,
    /// Those that had moved when the last report round took its version vectors.
    pub reported: PartitionSet,
    pub imported: PartitionSet,
    pub settled: PartitionSet,
    pub migrated: PartitionSet,
    /// The partitions that it did not own during a transit. It lacks the keys that moved there.
    pub incomplete: PartitionSet,
    /// The bytes that it has moved since the last fsync.
    pub moved_bytes: u64,
}

/// The progress of taking over the rows that one peer has moved.
#[derive(Default)]
pub(super) struct Import {
    /// The sources for which that is complete.
    pub done: PartitionSet,
    /// The sources that [`Import::targets`] will complete.
    pub next: PartitionSet,
    /// The peer's versions of the owned partitions that this member has not reached yet.
    pub targets: Vec<(Partition, VersionVector)>,
}
