//! Works out which counters a RateLimiter member sends to which other members when the hash ring (the member list) changes.

use super::{ProcessId, Ring};
use crate::planted::planted;

/// Whether every member keeps its own copy of the counter. This is the key's lowest bit.
#[must_use]
pub fn is_gossip_key(key: u128) -> bool {
    key & 1 == 1
}

/// Whether the owner replicates the counter to its backup member: a window over an hour (second-lowest bit) without gossip.
#[must_use]
pub fn is_replicated_key(key: u128) -> bool {
    key & 3 == 2
}

/// Whether the counter has a window over an hour, with or without gossip. Its copies are merged, not added up.
#[must_use]
pub fn is_long_window_key(key: u128) -> bool {
    key & 2 == 2
}

/// A change of the member list, from one member's point of view.
#[derive(Clone, Debug)]
pub struct RingChange {
    own: String,
    /// The ring under which this member owned its counters.
    before: Ring,
    after: Ring,
    /// The members that are in both rings, with the same incarnation.
    staying: Ring,
    joining: Vec<String>,
}

impl RingChange {
    /// The change from the last ring that the member used.
    #[must_use]
    pub fn new(id: &ProcessId, before: &Ring, after: &Ring) -> Self {
        let (mut staying, mut joining) = (Ring::default(), Vec::new());
        for (name, incarnation) in &after.members {
            match before.members.get(name) == Some(incarnation) {
                true => {
                    staying.members.insert(name.clone(), *incarnation);
                }
                false => joining.push(name.clone()),
            }
        }
        let before = match before.has(id) {
            true => before.clone(),
            false => Ring::default(),
        };
        Self {
            own: id.name.clone(),
            before,
            after: after.clone(),
            staying,
            joining,
        }
    }

    /// The first ring of a member that restored a checkpoint. Each restored counter goes to its current owner.
    #[must_use]
    pub fn after_restart(id: &ProcessId, after: &Ring) -> Self {
        let members = [(id.name.clone(), id.incarnation)].into();
        Self {
            own: id.name.clone(),
            before: Ring {
                version: 0,
                members,
            },
            after: after.clone(),
            staying: Ring::default(),
            joining: Vec::new(),
        }
    }

    /// The ring under which this member owned its counters.
    pub(super) fn before(&self) -> &Ring {
        &self.before
    }

    /// The names of the members that joined.
    pub fn joining(&self) -> impl Iterator<Item = &str> {
        self.joining.iter().map(String::as_str)
    }

    /// The new ring.
    #[must_use]
    pub fn after(&self) -> &Ring {
        &self.after
    }

    /// The members that this one sends a counter to. A counter that all members have goes to new members, from one sender only.
    /// A long-window counter goes to a new owner from every member that has a copy, because merging copies is idempotent.
    #[must_use]
    pub fn recipients(&self, key: u128, shard_key: u64) -> Vec<&str> {
        let is_own = |ring: &Ring| ring.owner(shard_key) == Some(&self.own);
        if is_gossip_key(key) {
            let joining = self.joining.iter().filter(|_| is_own(&self.staying));
            return joining.map(String::as_str).collect();
        }
        let next = self.after.owner(shard_key).filter(|next| *next != self.own);
        let owner = |ring: &Ring| ring.owner(shard_key).and_then(|name| ring.id(name));
        if planted!(BackupNotReturned) {
            return next.filter(|_| is_own(&self.before)).into_iter().collect();
        }
        let copy_moves = || is_replicated_key(key) && owner(&self.before) != owner(&self.after);
        let recipient = next.filter(|_| is_own(&self.before) || copy_moves());
        recipient.into_iter().collect()
    }

    /// Whether this member still needs its copy of a long-window counter after the handover: as its owner or backup, or because
    /// it has left the ring. The new owner may be stopping too, and then only this member's checkpoint has the counter.
    #[must_use]
    pub fn keeps_copy(&self, shard_key: u64) -> bool {
        let own = self.own.as_str();
        let holds = |owner| owner == own || self.after.backup(owner, shard_key) == Some(own);
        !self.after.members.contains_key(own) || self.after.owner(shard_key).is_some_and(holds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ring(members: &[(&str, u64)]) -> Ring {
        let members = members.iter();
        Ring {
            version: 1,
            members: members
                .map(|(name, it)| ((*name).to_owned(), *it))
                .collect(),
        }
    }

    /// From each member that was there, who gets the counter.
    fn recipients(before: &Ring, after: &Ring, key: u128, shard_key: u64) -> Vec<String> {
        let new_owners = before.ids().flat_map(|id| {
            let change = RingChange::new(&id, before, after);
            let new_owners = change.recipients(key, shard_key).into_iter();
            new_owners.map(str::to_owned).collect::<Vec<_>>()
        });
        new_owners.collect()
    }

    #[test]
    fn counters_go_to_the_next_owner_and_gossip_to_new_members() {
        let all = ring(&[("a-0", 1), ("a-1", 1), ("a-2", 1)]);
        let two = ring(&[("a-0", 1), ("a-1", 1)]);
        let again = ring(&[("a-0", 1), ("a-1", 1), ("a-2", 2)]);
        for shard_key in 1..100 {
            let (owner, next) = (all.owner(shard_key).unwrap(), two.owner(shard_key).unwrap());
            let moves = owner == "a-2";
            let of = |name: &str| vec![name.to_owned(); usize::from(moves)];
            assert_eq!(recipients(&all, &two, 4, shard_key), of(next));
            assert_eq!(recipients(&two, &again, 4, shard_key), of("a-2"));
            // A member that is replaced at once hands nothing over, so only backup copies of its counters move.
            assert_eq!(recipients(&all, &again, 4, shard_key), [""; 0]);
            assert_eq!(
                recipients(&all, &again, 2, shard_key),
                [of("a-2"), of("a-2")].concat()
            );
            assert_eq!(recipients(&all, &two, 3, shard_key), [""; 0]);
            assert_eq!(recipients(&two, &again, 3, shard_key), ["a-2"]);
            assert_eq!(recipients(&all, &again, 3, shard_key), ["a-2"]);
            let id = all.id("a-2").unwrap();
            let returning = RingChange::after_restart(&id, &all);
            let others = (!moves).then_some(owner);
            assert_eq!(returning.recipients(2, shard_key), Vec::from_iter(others));
            assert!(returning.recipients(3, shard_key).is_empty());
        }
    }
}
