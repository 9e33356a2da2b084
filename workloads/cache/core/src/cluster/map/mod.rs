//! The Cache's cluster map: nodes, shards and slot ownership, replicated with Raft.

mod apply;
mod layout;
mod machine;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub use apply::Command;
pub use layout::Layout;
pub(super) use layout::ordinal;
pub use machine::MapStateMachine;

use super::wire::wire;
use crate::planted::planted;
use crate::slot::Slots;

/// A pod's name.
pub type Name = Arc<str>;

/// Identifies one incarnation of a node, from its start to its exit. A restarted pod has lost its memory, and has a new
/// incarnation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessId {
    /// The pod's name.
    pub name: Name,
    /// Chosen randomly at startup and never persisted.
    pub incarnation: u64,
}
wire!(struct ProcessId { name, incarnation });

impl ProcessId {
    /// Converts an entry of an in-sync set.
    pub(super) fn of((name, incarnation): (&Name, &u64)) -> Self {
        Self {
            name: name.clone(),
            incarnation: *incarnation,
        }
    }
}

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{:04x}", self.name, self.incarnation as u16)
    }
}

/// The address of a node for clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    /// Its host name.
    pub host: String,
    /// The RESP port.
    pub client: u16,
    /// The HTTP port.
    pub http: u16,
    /// The zone; empty if unknown.
    pub zone: String,
}
wire!(struct Endpoint { host, client, http, zone });

/// A registered node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The process that has the name now.
    pub incarnation: u64,
    /// The address for clients.
    pub endpoint: Endpoint,
}
wire!(struct Member { incarnation, endpoint });

/// A slot migration in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotMigration {
    /// A unique id, so that messages about an earlier migration are not mistaken for this one.
    pub id: u64,
    /// The target shard.
    pub to: u32,
    /// The slots. The source owns them until the migration is committed.
    pub slots: Slots,
}
wire!(struct SlotMigration { id, to, slots });

/// A set of slots with its primary and replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shard {
    pub slots: Slots,
    /// Increases with every promotion.
    pub epoch: u64,
    /// Increases with every change of `in_sync`.
    pub revision: u64,
    /// The primary. It accepts writes while it has a lease.
    pub primary: Option<ProcessId>,
    /// The assigned nodes, including the primary.
    pub members: BTreeSet<Name>,
    /// The processes that have all acknowledged writes, including the primary.
    pub in_sync: BTreeMap<Name, u64>,
    /// The latest epoch that started without an in-sync process: empty, or from a disk.
    pub emptied_epoch: u64,
    /// The outgoing slot migration.
    pub migration: Option<SlotMigration>,
}
wire!(struct Shard { slots, epoch, revision, primary, members, in_sync, emptied_epoch, migration });

impl Shard {
    /// Whether this process's node is assigned to the shard, or the process is still in the in-sync set.
    pub fn includes(&self, id: &ProcessId) -> bool {
        self.members.contains(&id.name) || self.has_in_sync(id)
    }

    /// Whether this process is in the in-sync set.
    pub fn has_in_sync(&self, id: &ProcessId) -> bool {
        self.in_sync.get(&id.name) == Some(&id.incarnation)
    }
}

/// The controller whose decisions the map accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveController {
    /// The process.
    pub id: ProcessId,
    /// Identifies the controller's attempt to become active.
    pub token: u64,
}
wire!(struct ActiveController { id, token });

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterMap {
    /// Increases with every change.
    pub version: u64,
    /// Increases with every activation of a controller.
    pub controller_epoch: u64,
    /// The active controller. Decisions of others are rejected.
    pub controller: Option<ActiveController>,
    /// The desired numbers of shards and replicas.
    pub layout: Layout,
    /// The registered nodes.
    pub nodes: BTreeMap<Name, Member>,
    /// The shards, by number.
    pub shards: Vec<Shard>,
}
wire!(struct ClusterMap { version, controller_epoch, controller, layout, nodes, shards });

/// The role of a process in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Not assigned to a shard.
    #[default]
    Idle,
    /// Accepts writes for a shard.
    Primary {
        shard: u32,
        /// The epoch of its promotion.
        epoch: u64,
    },
    /// Replicates a shard's primary.
    Replica {
        shard: u32,
        /// The primary's epoch.
        epoch: u64,
    },
}

impl Role {
    pub fn shard_number(self) -> Option<u32> {
        match self {
            Role::Idle => None,
            Role::Primary { shard, .. } | Role::Replica { shard, .. } => Some(shard),
        }
    }

    pub fn shard(self, map: &ClusterMap) -> Option<&Shard> {
        map.shard(self.shard_number()?)
    }
}

impl ClusterMap {
    /// Whether this process is the registered incarnation of its name.
    pub fn is_registered(&self, id: &ProcessId) -> bool {
        let member = self.nodes.get(&id.name);
        member.is_some_and(|member| member.incarnation == id.incarnation)
    }

    /// The role of a process.
    pub fn role(&self, id: &ProcessId) -> Role {
        let mut replica = Role::Idle;
        for (shard, state) in (0..).zip(&self.shards) {
            let epoch = state.epoch;
            let primary = state.primary.as_ref();
            if planted!(IgnoresIncarnation) && primary.map(|it| &it.name) == Some(&id.name) {
                return Role::Primary { shard, epoch };
            }
            if primary == Some(id) {
                return Role::Primary { shard, epoch };
            }
            let belongs = self.is_registered(id) && state.members.contains(&id.name);
            if belongs || state.has_in_sync(id) {
                replica = Role::Replica { shard, epoch };
            }
        }
        replica
    }

    /// The shard of this number.
    pub fn shard(&self, number: u32) -> Option<&Shard> {
        self.shards.get(number as usize)
    }

    /// The processes that can be promoted without losing acknowledged writes.
    pub fn failover_candidates<'a>(
        &'a self,
        shard: &'a Shard,
    ) -> impl Iterator<Item = ProcessId> + 'a {
        shard
            .in_sync
            .iter()
            .map(ProcessId::of)
            .filter(move |id| self.is_registered(id))
    }

    /// Whether all in-sync processes have lost their data, so that the shard may restart empty.
    pub fn is_lost(&self, shard: &Shard) -> bool {
        self.failover_candidates(shard).next().is_none()
    }
}
