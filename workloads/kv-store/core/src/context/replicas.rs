//! This member's Raft replicas, as last reported by multi-Raft.

use std::collections::BTreeMap;
use std::ops::Deref;

use quorate_multi_raft_core::{GroupId, ReplicaStatus};

use super::routing_table::Route;
use crate::range::Descriptor;

/// The replicas by group, including that of the metadata group.
pub type Replicas = BTreeMap<GroupId, LocalReplica>;

/// One replica on this member. The stored state can be ahead of it.
#[derive(Clone, Debug, Default)]
pub struct LocalReplica {
    /// The Raft status.
    pub status: ReplicaStatus,
    /// `None` for the metadata group, and while a snapshot is being installed.
    pub descriptor: Option<Descriptor>,
}

impl LocalReplica {
    /// The range's location according to this replica.
    pub fn route(&self) -> Option<Route> {
        let configuration = &self.configuration;
        Some(Route {
            descriptor: self.descriptor.clone()?,
            voters: configuration
                .voters
                .union(&configuration.outgoing)
                .copied()
                .collect(),
            configuration_index: self.configuration_index,
            leader: self.leader,
            term: self.term,
        })
    }
}

impl Deref for LocalReplica {
    type Target = ReplicaStatus;

    fn deref(&self) -> &ReplicaStatus {
        &self.status
    }
}
