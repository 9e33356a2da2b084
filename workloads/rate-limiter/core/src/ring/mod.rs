//! Which member decides on which counters, of several that keep one limit.
//!
//! | module | |
//! |---|---|
//! | `machine` | the ring as what a raft group agrees on |
//! | `seat` | when a member may decide: never two at a time on the same counter |
//! | `message` | what members ask each other |
//! | `succession` | which counters go to whom when it changes |
//! | `deeds` | whether who has them knows all that was counted |
//! | `notice` | what they tell each other, and want no answer to |
//!
//! # Why a counter never has two who decide
//! A member decides on what is its own by the latest ring that it read from the group, for [`LEASE`] from when it asked: a read
//! that began later than a change shows it. So whoever lost a counter by a change has stopped [`LEASE`] after that at the
//! latest. Whoever got it by the change begins [`LAPSE`] after it saw the change, which is longer by as much as two clocks may
//! run apart. Nobody has to reach anybody for that, and who leads the group does not matter.
//!
//! It need not wait so long for those who say that they go by the change: they say so after all that they counted, so that the
//! next owner continues where they were.

mod deeds;
mod machine;
mod message;
mod notice;
mod seat;
mod succession;

use std::collections::BTreeMap;
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use siphasher::sip128::Hasher128;

pub use crate::codec::Malformed;
pub use deeds::{Deeds, Vouched};
pub use machine::{Machine, read_ring, read_rules};
pub use message::{Answer, Question};
pub use notice::{Message, Notice};
pub use seat::{LAPSE, LEASE, Seat};
pub use succession::{Succession, is_everybodys, outlives_its_owner};

/// What all members of a cluster hash values with, and nobody who has not its UID: so they mean the same counter.
#[must_use]
pub fn secret(cluster: &str) -> (u64, u64) {
    let mut hasher = siphasher::sip128::SipHasher13::new();
    hasher.write(cluster.as_bytes());
    let secret = hasher.finish128();
    (secret.h1, secret.h2)
}

/// A process: what it counted begins and ends with it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Id {
    /// The pod's name.
    pub name: String,
    /// Drawn when the process started.
    pub incarnation: u64,
}

/// Who takes part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ring {
    /// Rises with every change.
    pub version: u64,
    /// The processes, by the names of their pods.
    pub members: BTreeMap<String, u64>,
}

/// A change. Whoever proposes one needs to know nothing for certain: that no two decide does not rest on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Command {
    /// A process takes part, in the place of the one that it knows under its name.
    Join {
        /// The process.
        id: Id,
        /// The one before it: a late command of that one changes nothing.
        replaces: Option<u64>,
    },
    /// A process is gone.
    Leave(Id),
    /// The members go by these rules, unless they have later ones. They are text here: only members read them.
    Rules {
        /// Rises with every change of them.
        version: u64,
        /// All of them.
        text: String,
    },
    /// Like `Rules`, for text that members of feature level 1 cannot read: `overdraft` or original limits.
    RulesV2 {
        /// Rises with every change of the rules.
        version: u64,
        /// All rules.
        text: String,
    },
}

/// The feature level of [`Command::RulesV2`].
pub const RULES_V2_LEVEL: u32 = 2;

impl Command {
    /// The feature level that the group must have reached before it accepts this. A new variant, field or meaning takes the
    /// next level, and the server's `FEATURE_LEVEL` rises with it.
    #[must_use]
    pub fn level(&self) -> u32 {
        match self {
            Self::Join { .. } | Self::Leave(_) | Self::Rules { .. } => 1,
            Self::RulesV2 { .. } => RULES_V2_LEVEL,
        }
    }
}

/// Roots of one slot have one owner. With so many each of a hundred members has about as much to do.
const SLOTS: u16 = 4096;

fn slot(root: u64) -> u16 {
    (root % u64::from(SLOTS)) as u16
}

fn weight(name: &str, root: u64) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    hasher.write_u16(slot(root));
    hasher.finish()
}

impl Ring {
    /// Whether a process takes part.
    #[must_use]
    pub fn has(&self, id: &Id) -> bool {
        self.members.get(&id.name) == Some(&id.incarnation)
    }

    /// The processes.
    pub fn ids(&self) -> impl Iterator<Item = Id> {
        let members = self.members.iter();
        members.map(|(name, incarnation)| Id {
            name: name.clone(),
            incarnation: *incarnation,
        })
    }

    /// The process of a name.
    #[must_use]
    pub fn id(&self, name: &str) -> Option<Id> {
        let (name, incarnation) = self.members.get_key_value(name)?;
        Some(Id {
            name: name.clone(),
            incarnation: *incarnation,
        })
    }

    /// Whether nobody has ever left.
    #[must_use]
    pub fn is_first(&self) -> bool {
        self.version == self.members.len() as u64
    }

    /// Who decides on the counters of a root. When a member comes or goes only its own roots change hands.
    #[must_use]
    pub fn owner(&self, root: u64) -> Option<&str> {
        let names = self.members.keys().map(String::as_str);
        names.max_by_key(|name| weight(name, root))
    }

    /// Whether this member does: of many members that is known sooner than who.
    fn owns(&self, name: &str, root: u64) -> bool {
        let own = weight(name, root);
        let mut others = self.members.keys().filter(|other| *other != name);
        self.members.contains_key(name) && others.all(|other| weight(other, root) < own)
    }

    /// Who decides on them next if this member goes; none where it does not decide now.
    #[must_use]
    pub fn next_after(&self, owner: &str, root: u64) -> Option<&str> {
        let owns = self.owner(root) == Some(owner);
        let names = self.members.keys().map(String::as_str);
        let others = names.filter(|name| owns && *name != owner);
        others.max_by_key(|name| weight(name, root))
    }

    /// Applies a change; whether there was one.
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
            Command::Rules { .. } | Command::RulesV2 { .. } => false,
        };
        self.version += u64::from(changed);
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str, incarnation: u64) -> Id {
        let name = name.to_owned();
        Id { name, incarnation }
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
    fn only_what_was_or_will_be_its_own_moves_with_a_member() {
        let (three, four) = (ring(3), ring(4));
        let mut two = ring(3);
        two.apply(Command::Leave(id("a-1", 1)));
        let mut moved = 0;
        for root in 0..10_000 {
            let (before, after) = (three.owner(root), four.owner(root));
            assert_eq!(
                three.next_after("a-1", root).is_some(),
                before == Some("a-1")
            );
            if let Some(next) = three.next_after("a-1", root) {
                assert_eq!(two.owner(root), Some(next));
            }
            if before != after {
                assert_eq!(after, Some("a-3"));
                moved += 1;
            }
        }
        assert!((2200..2800).contains(&moved), "{moved}");
    }
}
