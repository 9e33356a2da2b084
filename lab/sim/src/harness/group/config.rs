//! The parameters of a simulated Raft group.

use std::sync::Arc;

use quorate_multi_raft_core::StateMachine;

use crate::harness::network::FaultRates;
use crate::queue::Time;

/// The Raft group of a seed. `Kind::configure_member` sets timeouts and limits.
pub struct GroupConfig {
    /// The nodes `0..members` run a member.
    pub members: usize,
    /// With `Some`, only this many join the group, and it is the metadata group of data groups that
    /// any member can host.
    pub metadata_voters: Option<usize>,
    pub machine: Arc<dyn StateMachine>,
    /// The members' feature level.
    pub feature_level: u32,
    /// Until this time the group stays one level lower, as during a rolling upgrade.
    pub upgrade_at: Time,
    /// The fault rates of Raft messages.
    pub network: FaultRates,
    /// Whether the harness bootstraps the group, makes all members voters and raises the feature level.
    pub is_managed: bool,
    /// Whether processes sometimes die in the middle of a disk task.
    pub crashes_in_tasks: bool,
    /// Whether installing a snapshot may take longer than an election.
    pub slow_installs: bool,
    /// Writing a snapshot file takes up to this much longer than other disk tasks, in the whole run.
    pub max_snapshot_write: Time,
    /// Whether snapshots are bulk transfers, which the transfer rate slows and the work bounds count.
    pub counts_snapshots: bool,
    /// Whether the seeds with replays also replay the replies between members.
    pub replays_replies: bool,
    /// The server's `Options::batch_delay`. With 0, proposals skip the batch queue.
    pub batch_delay: Time,
    /// Whether commit notices wait for the next append under load, as in every server.
    pub delays_commit_notices: bool,
    /// Replaces the machine's limit on the writes of a batch and on the responses of an apply task.
    pub max_apply_bytes: Option<usize>,
    /// Where bits of snapshots flip while the faults last.
    pub snapshot_damage: Option<SnapshotDamage>,
}

/// Where a snapshot is damaged. A seed has one kind, so that one checksum cannot hide the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotDamage {
    /// In a chunk on the network. The chunk's checksum detects it.
    InTransit,
    /// In the sender's file. Only the checksums in the file detect it.
    OnDisk,
}

impl GroupConfig {
    /// The nodes `0..voters()` belong in the group.
    pub(super) fn voters(&self) -> usize {
        self.metadata_voters.unwrap_or(self.members)
    }

    /// A managed group without faults of its own.
    pub fn new(members: usize, machine: impl StateMachine) -> Self {
        GroupConfig {
            members,
            metadata_voters: None,
            machine: Arc::new(machine),
            feature_level: quorate_multi_raft_core::FIRST_LEVEL,
            upgrade_at: 0,
            network: FaultRates::default(),
            is_managed: true,
            crashes_in_tasks: false,
            slow_installs: false,
            max_snapshot_write: 0,
            counts_snapshots: false,
            replays_replies: false,
            batch_delay: 0,
            delays_commit_notices: false,
            max_apply_bytes: None,
            snapshot_damage: None,
        }
    }
}
