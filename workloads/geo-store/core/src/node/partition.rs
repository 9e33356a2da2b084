//! The replication state that a GeoStore member keeps in memory for each partition.

use std::collections::BTreeMap;
use std::time::Duration;

use super::history::History;
use super::io::{FullTransfer, MemberId};
use super::message::Message;
use crate::causal::{Actor, Dot, Partition, VersionVector};
use crate::replica::MOVE;

#[derive(Debug, Default)]
pub(super) struct PartitionState {
    pub history: History,
    /// Copying the partition for the first time. The two recoveries follow it.
    pub first_copy: Recovery,
    /// Catching up with the replicas in this region. Requests wait for it.
    pub region_recovery: Recovery,
    /// The report round in which that ended.
    pub serving_since: u64,
    /// Catching up with all replicas. Sessions wait for it, because their tokens leave out stable updates.
    pub global_recovery: Recovery,
    /// The updates that every replica has.
    pub stable: VersionVector,
    /// The causal stability frontier: stable updates whose concurrent updates are all here too.
    pub frontier: VersionVector,
    pub next_frontier: Option<NextFrontier>,
    /// For each stopped actor whose last updates were lost with a disk, the highest sequence number that survived. Keys store
    /// dependencies on those updates and pass them on to sessions, each of which would have to find them lost again.
    pub last_surviving: BTreeMap<Actor, u64>,
    pub lag: Option<Lag>,
    /// Since when a peer with the same version vector has had another Merkle root.
    pub mismatch_since: Option<Duration>,
    /// When the last anti-entropy exchange started.
    pub exchanged_at: Duration,
    /// When the last one with [`Transfer::Leaves`] started.
    pub verified_at: Duration,
    pub exchange: Option<Exchange>,
    /// An exchange whose source fell silent. The next one continues it if its source can.
    pub interrupted: Option<Exchange>,
    /// Whether this replica has missed a delete whose tombstone its source had pruned.
    pub needs_leaves: bool,
    /// See [`super::PartitionStatus::full_transfers`].
    pub full_transfers: [u64; FullTransfer::ALL.len()],
    /// Whether every member has moved its tagged keys, and their new replicas have them.
    pub is_migrated: bool,
}

impl PartitionState {
    /// Whether the update is known to be lost, and every replica has the earlier ones of its actor that survived.
    pub fn is_lost(&self, dot: Dot) -> bool {
        let last = self.last_surviving.get(&dot.actor);
        last.is_some_and(|&last| dot.seq > last && self.stable.get(dot.actor) == last)
    }
}

/// A replica may have missed updates before this process started, or before the ring assigned it the partition.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Recovery {
    /// Waiting for the peers' reports.
    #[default]
    Collecting,
    /// Waiting for the updates that they reported.
    CatchingUp(VersionVector),
    Done,
}

/// A stable version that becomes the frontier once this replica has everything that the others had when they confirmed it.
#[derive(Debug)]
pub(super) struct NextFrontier {
    pub stable: VersionVector,
    pub awaited: VersionVector,
}

/// A sample that shows whether deltas still arrive for the updates that peers have reported.
#[derive(Debug)]
pub(super) struct Lag {
    pub at: Duration,
    pub own: VersionVector,
    pub reported: VersionVector,
}

/// Which rows of the differing Merkle leaves an exchange pulls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transfer {
    /// Those with an update that this replica's version vector does not cover.
    Changes,
    /// All of them, which also shows what the peer has deleted and pruned.
    Leaves,
}

/// What an exchange pulls, and from whom.
#[derive(Debug)]
pub(super) struct Pull {
    pub peer: MemberId,
    pub transfer: Transfer,
    /// Why this replica asks for [`Transfer::Leaves`].
    pub cause: Option<FullTransfer>,
    /// The version to adopt at the end: the peer's when it sent its Merkle tree, or an empty one.
    pub version: VersionVector,
}

/// An anti-entropy exchange in progress.
#[derive(Debug)]
pub(super) struct Exchange {
    pub pull: Pull,
    /// The outstanding request and its ID.
    pub request: Message,
    pub id: u64,
    pub sent_at: Duration,
    pub attempts: u32,
}

/// Whether no session has to wait for the update: every replica has it, or none will.
pub(super) fn is_stable(partitions: &[PartitionState], partition: Partition, dot: Dot) -> bool {
    partitions.get(usize::from(partition)).is_none_or(|state| {
        state.stable.covers(dot) || state.is_lost(dot) || state.is_migrated && dot == MOVE
    })
}
