//! The Cache's cluster map: nodes, shards and slot ownership, replicated with Raft.

mod apply;
mod layout;
mod machine;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

pub use apply::Command;
pub use layout::Layout;
pub(super) use layout::ordinal;
pub use machine::MapStateMachine;

use super::wire::{Malformed, Wire, wire};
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
    /// The latest epoch that started without a running in-sync process. That includes the first
    /// epoch, and a restart from complete disks. [`ClusterMap::losses`] says whether data was lost.
    pub recovery_epoch: u64,
    /// The outgoing slot migration.
    pub migration: Option<SlotMigration>,
}
wire!(struct Shard { slots, epoch, revision, primary, members, in_sync, recovery_epoch, migration });

impl Shard {
    /// Whether this process's node is assigned to the shard, or the process is still in the in-sync set.
    pub fn includes(&self, id: &ProcessId) -> bool {
        self.members.contains(&id.name) || self.has_in_sync(id)
    }

    /// Whether this process is in the in-sync set.
    pub fn has_in_sync(&self, id: &ProcessId) -> bool {
        self.in_sync.get(&id.name) == Some(&id.incarnation)
    }

    /// The nodes that may hold a copy: the members, and those that the in-sync set still names.
    pub fn holders(&self) -> BTreeSet<&Name> {
        self.members.iter().chain(self.in_sync.keys()).collect()
    }
}

/// A recovery that found no in-sync copy, so that acknowledged writes may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataLoss {
    /// The epoch that the recovery started.
    pub epoch: u64,
    /// The nodes that were in sync, and restarted without the keys.
    pub members: BTreeSet<Name>,
    /// The node whose out-of-sync copy was promoted; `None` if the shard restarted empty.
    pub source: Option<Name>,
}
wire!(struct DataLoss { epoch, members, source });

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
    /// The latest loss by shard number. It outlasts the shard, whose slots live on in others.
    pub losses: BTreeMap<u32, DataLoss>,
}

/// `losses` is omitted while it is empty, as in the maps that were stored before it existed. A map
/// must therefore be the last part of every encoding that has one.
impl Wire for ClusterMap {
    fn put(&self, out: &mut Vec<u8>) {
        self.version.put(out);
        self.controller_epoch.put(out);
        self.controller.put(out);
        self.layout.put(out);
        self.nodes.put(out);
        self.shards.put(out);
        if !self.losses.is_empty() {
            self.losses.put(out);
        }
    }

    fn take(input: &mut Bytes) -> Result<Self, Malformed> {
        let mut map = Self {
            version: Wire::take(input)?,
            controller_epoch: Wire::take(input)?,
            controller: Wire::take(input)?,
            layout: Wire::take(input)?,
            nodes: Wire::take(input)?,
            shards: Wire::take(input)?,
            losses: BTreeMap::new(),
        };
        if !input.is_empty() {
            map.losses = Wire::take(input)?;
            if map.losses.is_empty() {
                return Err(Malformed("trailing bytes"));
            }
        }
        Ok(map)
    }
}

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

    /// The registered process of a name.
    pub fn process(&self, name: &Name) -> Option<ProcessId> {
        let member = self.nodes.get(name)?;
        Some(ProcessId::of((name, &member.incarnation)))
    }

    /// Whether a shard has no failover candidate: it is new, or all its in-sync processes have been
    /// replaced. Their disks and the other members may still have its keys.
    pub fn needs_recovery(&self, shard: &Shard) -> bool {
        self.failover_candidates(shard).next().is_none()
    }
}
