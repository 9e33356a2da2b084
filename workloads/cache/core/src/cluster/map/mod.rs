//! Who holds which slots: the state that the group agrees on, and what may change it.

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
pub use machine::{Machine, read_map};

use super::wire::wire;
use crate::planted::planted;
use crate::slot::Slots;

/// A pod's name.
pub type Name = Arc<str>;

/// A process: its memory begins and ends with it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// The pod's name.
    pub name: Name,
    /// Drawn when the process started, and kept nowhere.
    pub incarnation: u64,
}
wire!(struct Id { name, incarnation });

impl Id {
    /// From a map's entry.
    pub(super) fn of((name, incarnation): (&Name, &u64)) -> Self {
        Self {
            name: name.clone(),
            incarnation: *incarnation,
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{:04x}", self.name, self.incarnation as u16)
    }
}

/// Where clients find a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contact {
    /// Its host name.
    pub host: String,
    /// The port that speaks RESP.
    pub client: u16,
    /// The port that speaks HTTP.
    pub http: u16,
    /// Its zone; empty where nobody said.
    pub zone: String,
}
wire!(struct Contact { host, client, http, zone });

/// A registered node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The process that has the name now.
    pub incarnation: u64,
    /// Where it is found.
    pub contact: Contact,
}
wire!(struct Member { incarnation, contact });

/// Slots on their way to another shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gift {
    /// No other has it: what was said of an earlier one is not taken for this.
    pub number: u64,
    /// The shard that gets them.
    pub to: u32,
    /// The slots; until they have arrived they belong to the shard that gives them.
    pub slots: Slots,
}
wire!(struct Gift { number, to, slots });

/// Some slots, and who holds their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shard {
    /// Its slots.
    pub slots: Slots,
    /// Rises with every primary that is appointed.
    pub epoch: u64,
    /// Rises with every change of `in_sync`.
    pub revision: u64,
    /// Who takes writes, while it has a lease.
    pub primary: Option<Id>,
    /// Who shall hold its keys, the primary among them.
    pub members: BTreeSet<Name>,
    /// The processes that hold all that was acknowledged, the primary among them.
    pub in_sync: BTreeMap<Name, u64>,
    /// The latest epoch that began without its keys.
    pub emptied: u64,
    /// What it gives to another shard.
    pub gives: Option<Gift>,
}
wire!(struct Shard { slots, epoch, revision, primary, members, in_sync, emptied, gives });

impl Shard {
    /// Whether this process holds all that was acknowledged.
    pub fn has_in_sync(&self, id: &Id) -> bool {
        self.in_sync.get(&id.name) == Some(&id.incarnation)
    }
}

/// Who decides for the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ruler {
    /// The process.
    pub id: Id,
    /// Which of its attempts it was.
    pub token: u64,
}
wire!(struct Ruler { id, token });

/// All of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Map {
    /// Rises with every change.
    pub version: u64,
    /// Rises with every ruler.
    pub reign: u64,
    /// Who decides on primaries; nobody else's decisions are taken.
    pub ruler: Option<Ruler>,
    /// What there shall be.
    pub layout: Layout,
    /// The registered nodes.
    pub nodes: BTreeMap<Name, Member>,
    /// The shards, by number.
    pub shards: Vec<Shard>,
}
wire!(struct Map { version, reign, ruler, layout, nodes, shards });

/// What a process is to the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// It holds nothing.
    #[default]
    Idle,
    /// It takes writes for a shard.
    Primary {
        /// The shard.
        shard: u32,
        /// Since which epoch.
        epoch: u64,
    },
    /// It follows a shard's primary.
    Replica {
        /// The shard.
        shard: u32,
        /// The primary's epoch.
        epoch: u64,
    },
}

impl Role {
    /// Its shard's number.
    pub fn number(self) -> Option<u32> {
        match self {
            Role::Idle => None,
            Role::Primary { shard, .. } | Role::Replica { shard, .. } => Some(shard),
        }
    }

    /// Its shard.
    pub fn shard(self, map: &Map) -> Option<&Shard> {
        map.shard(self.number()?)
    }
}

impl Map {
    /// Whether this process is the one that has its name.
    pub fn knows(&self, id: &Id) -> bool {
        let member = self.nodes.get(&id.name);
        member.is_some_and(|member| member.incarnation == id.incarnation)
    }

    /// What a process is.
    pub fn role(&self, id: &Id) -> Role {
        let mut replica = Role::Idle;
        for (shard, place) in (0..).zip(&self.shards) {
            let epoch = place.epoch;
            let primary = place.primary.as_ref();
            let by_name = planted!(NameIsEnough) && primary.map(|it| &it.name) == Some(&id.name);
            if primary == Some(id) || by_name {
                return Role::Primary { shard, epoch };
            }
            let belongs = self.knows(id) && place.members.contains(&id.name);
            if belongs || place.has_in_sync(id) {
                replica = Role::Replica { shard, epoch };
            }
        }
        replica
    }

    /// The shard of this number.
    pub fn shard(&self, number: u32) -> Option<&Shard> {
        self.shards.get(number as usize)
    }

    /// Who may take a shard over without losing what was acknowledged.
    pub fn heirs<'a>(&'a self, shard: &'a Shard) -> impl Iterator<Item = Id> + 'a {
        shard
            .in_sync
            .iter()
            .map(Id::of)
            .filter(move |id| self.knows(id))
    }

    /// Whether nobody can hold the keys of a shard any more, so that it may start empty.
    pub fn is_lost(&self, shard: &Shard) -> bool {
        self.heirs(shard).next().is_none()
    }
}
