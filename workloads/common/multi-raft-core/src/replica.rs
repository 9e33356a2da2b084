//! The status of this member's replicas, which a workload follows instead of polling every group.

use std::collections::BTreeSet;

use quorate_raft::{Configuration, Index, MemberId, Term};

use crate::types::GroupId;

/// A replica that holds state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The current term.
    pub term: Term,
    /// The leader, if known. May be this member.
    pub leader: Option<MemberId>,
    /// The last applied configuration, which is committed.
    pub configuration: Configuration,
    /// Its log index: the `expected` of the next [`crate::Request::Change`].
    pub configuration_index: Index,
    /// Whether the configuration is joint, or the log holds a later one.
    pub is_reconfiguring: bool,
    /// On the leader, the replicas that respond and are within the lag bound, itself included.
    pub caught_up: BTreeSet<MemberId>,
    /// The group's feature level.
    pub level: u32,
    /// The applied index. Its advance alone is not reported as a change.
    pub applied: Index,
}

/// A replica was created or destroyed, changed its status, installed a snapshot, or applied a
/// command that called [`crate::Txn::notify`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaChange {
    pub group: GroupId,
    /// `None` if the replica is destroyed, or the member is out of service.
    pub status: Option<ReplicaStatus>,
}
