//! Assigns each RateLimiter counter to one member, its owner, by rendezvous hashing over the versioned member list (the "ring").
//!
//! | module | contents |
//! |---|---|
//! | `machine` | the Raft state machine that stores the ring |
//! | `controller` | reads the ring, proposes changes and evicts dead members |
//! | `forward` | the reads and proposals of non-voters |
//! | `membership` | when a member joins, hands over and leaves |
//! | `ownership_lease` | when a member may decide on its counters |
//! | `message` | the request and response between members |
//! | `change` | which counters move where when the ring changes |
//! | `loss_tracker` | which counters may have lost usage |
//!
//! # Why a counter never has two active owners
//! A member decides by the latest ring that it read from the Raft group, for [`OWNERSHIP_LEASE`] from the start of the read.
//! A read that starts after a change returns it, so an old owner stops at most [`OWNERSHIP_LEASE`] after the change. The new
//! owner starts [`TAKEOVER_DELAY`] after it saw the change, which is longer by the allowed clock drift. This needs no
//! communication between the two, and does not depend on which member is the Raft leader.
//!
//! The new owner need not wait if the old one acknowledges the new ring. The acknowledgement follows the handed-over counters,
//! so the new owner continues from their state.

mod backup_sync;
mod change;
pub mod controller;
mod forward;
mod handover;
mod loss_tracker;
mod machine;
mod membership;
#[cfg(test)]
mod membership_tests;
pub(crate) mod message;
mod ownership_lease;

use std::collections::BTreeMap;
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use siphasher::sip128::Hasher128;

pub use crate::codec::Malformed;
use crate::overrides::Change;
pub use backup_sync::BackupSync;
pub use change::{RingChange, is_gossip_key, is_long_window_key, is_replicated_key};
pub use forward::{FORWARD_TIMEOUT, ForwardedRequest, ForwardedResponse, is_voter};
pub use handover::Handover;
pub use loss_tracker::{HANDOVER_CONNECT_TIMEOUT, HandoverComplete, LossTracker};
pub use machine::{Machine, Metadata};
pub use membership::Membership;
pub use message::{DecideRequest, DecideResponse};
pub use ownership_lease::{OWNERSHIP_LEASE, OwnershipLease, TAKEOVER_DELAY};

/// The secret with which counter keys are hashed. It is derived from the cluster's UID, so all members agree and clients cannot
/// guess it.
#[must_use]
pub fn secret(cluster: &str) -> (u64, u64) {
    let mut hasher = siphasher::sip128::SipHasher13::new();
    hasher.write(cluster.as_bytes());
    let secret = hasher.finish128();
    (secret.h1, secret.h2)
}

/// Identifies one incarnation of a member, from its start to its exit. A restart loses the counters and gets a new id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProcessId {
    /// The pod's name.
    pub name: String,
    /// Chosen at random at each start.
    pub incarnation: u64,
}

/// The hash ring: the versioned list of members that own counters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ring {
    /// Incremented by every change.
    pub version: u64,
    /// The incarnation of each member, by pod name.
    pub members: BTreeMap<String, u64>,
}

/// A command of the state machine. A proposer may act on stale information: single ownership does not depend on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Command {
    /// Adds a member to the ring, or replaces its previous incarnation.
    Join {
        /// The joining member.
        id: ProcessId,
        /// The incarnation expected under that name. This compare-and-swap makes a delayed join of an old incarnation a no-op.
        replaces: Option<u64>,
    },
    /// Removes a member from the ring.
    Leave(ProcessId),
    /// Stores the rules, unless newer ones are stored. The state machine treats them as opaque text.
    ///
    /// Stored log entries and members of release 0.6.0 also use the two other names.
    #[serde(rename = "RulesV3", alias = "RulesV2", alias = "Rules")]
    Rules {
        /// Rises with every change of the rules.
        version: u64,
        /// All rules.
        text: String,
    },
    /// Changes the tenant overrides, and increments their version.
    Overrides {
        /// The expected version. At any other, the command has no effect.
        base: u64,
        /// Applied in order.
        changes: Vec<Change>,
        /// The proposer's clock in Unix seconds, by which expired overrides are removed.
        now: i64,
    },
}

/// The highest feature level of this build.
pub const FEATURE_LEVEL: u32 = 3;
/// The level that all members have. A command above it must wait for the group's level.
const MIN_FEATURE_LEVEL: u32 = 3;

impl Command {
    /// The feature level that the group must have reached before it accepts this. A new variant, field or meaning takes the
    /// next level, and [`FEATURE_LEVEL`] rises with it.
    #[must_use]
    pub fn level(&self) -> u32 {
        match self {
            Self::Join { .. } | Self::Leave(_) => 1,
            Self::Rules { .. } | Self::Overrides { .. } => 3,
        }
    }

    fn changes_ring(&self) -> bool {
        matches!(self, Self::Join { .. } | Self::Leave(_))
    }
}

/// Shard keys map to this many slots, and each slot has one owner. This is enough to balance a hundred members.
pub const SLOTS: u16 = 4096;

fn slot(shard_key: u64) -> u16 {
    (shard_key % u64::from(SLOTS)) as u16
}

fn rendezvous_weight(name: &str, shard_key: u64) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    hasher.write_u16(slot(shard_key));
    hasher.finish()
}

impl Ring {
    /// Whether this incarnation of a member is in the ring.
    #[must_use]
    pub fn has(&self, id: &ProcessId) -> bool {
        self.members.get(&id.name) == Some(&id.incarnation)
    }

    /// The ids of all members.
    pub fn ids(&self) -> impl Iterator<Item = ProcessId> {
        let members = self.members.iter();
        members.map(|(name, incarnation)| ProcessId {
            name: name.clone(),
            incarnation: *incarnation,
        })
    }

    /// The current incarnation of the member with this name.
    #[must_use]
    pub fn id(&self, name: &str) -> Option<ProcessId> {
        let (name, incarnation) = self.members.get_key_value(name)?;
        Some(ProcessId {
            name: name.clone(),
            incarnation: *incarnation,
        })
    }

    /// Whether no member has ever left or been replaced.
    #[must_use]
    pub fn has_only_grown(&self) -> bool {
        self.version == self.members.len() as u64
    }

    /// The owner of a shard key, by rendezvous hashing (highest random weight). A join or leave moves only that member's keys.
    #[must_use]
    pub fn owner(&self, shard_key: u64) -> Option<&str> {
        let names = self.members.keys().map(String::as_str);
        names.max_by_key(|name| rendezvous_weight(name, shard_key))
    }

    /// Whether `name` is the owner. Faster than `owner` in a large ring, since it stops at the first higher weight.
    fn owns(&self, name: &str, shard_key: u64) -> bool {
        let own = rendezvous_weight(name, shard_key);
        let mut others = self.members.keys().filter(|other| *other != name);
        self.members.contains_key(name)
            && others.all(|other| rendezvous_weight(other, shard_key) < own)
    }

    /// The backup member of a shard key, which takes it over if `owner` leaves. `None` if `owner` does not own it.
    #[must_use]
    pub fn backup(&self, owner: &str, shard_key: u64) -> Option<&str> {
        let owns = self.owner(shard_key) == Some(owner);
        let names = self.members.keys().map(String::as_str);
        let others = names.filter(|name| owns && *name != owner);
        others.max_by_key(|name| rendezvous_weight(name, shard_key))
    }

    /// Applies a command. Returns whether the ring changed.
    pub fn apply(&mut self, command: Command) -> bool {
        let changed = match command {
            Command::Join { id, replaces } => {
                let present = self.members.get(&id.name).copied();
                let joins = present == replaces && present != Some(id.incarnation);
                if joins {
                    self.members.insert(id.name, id.incarnation);
                }
                joins
            }
            Command::Leave(id) => {
                let leaves = self.has(&id);
                if leaves {
                    self.members.remove(&id.name);
                }
                leaves
            }
            Command::Rules { .. } | Command::Overrides { .. } => false,
        };
        self.version += u64::from(changed);
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str, incarnation: u64) -> ProcessId {
        let name = name.to_owned();
        ProcessId { name, incarnation }
    }

    fn ring(members: usize) -> Ring {
        let mut ring = Ring::default();
        for member in 0..members {
            let id = id(&format!("a-{member}"), 1);
            assert!(ring.apply(Command::Join { id, replaces: None }));
        }
        ring
    }

    #[test]
    fn a_late_command_changes_nothing() {
        let mut ring = ring(1);
        let join = |incarnation, replaces| Command::Join {
            id: id("a-0", incarnation),
            replaces,
        };
        assert!(ring.apply(join(2, Some(1))));
        assert!(!ring.apply(join(1, None)));
        assert!(!ring.apply(Command::Leave(id("a-0", 1))));
        assert!(!ring.apply(join(2, Some(2))));
        assert_eq!(ring.version, 2);
        assert!(ring.apply(Command::Leave(id("a-0", 2))));
        assert_eq!(ring.owner(1), None);
    }

    #[test]
    fn only_the_changed_members_keys_move() {
        let (three, four) = (ring(3), ring(4));
        let mut two = ring(3);
        two.apply(Command::Leave(id("a-1", 1)));
        let mut moved = 0;
        for shard_key in 0..10_000 {
            let (before, after) = (three.owner(shard_key), four.owner(shard_key));
            assert_eq!(
                three.backup("a-1", shard_key).is_some(),
                before == Some("a-1")
            );
            if let Some(next) = three.backup("a-1", shard_key) {
                assert_eq!(two.owner(shard_key), Some(next));
            }
            if before != after {
                assert_eq!(after, Some("a-3"));
                moved += 1;
            }
        }
        assert!((2200..2800).contains(&moved), "{moved}");
    }
}
