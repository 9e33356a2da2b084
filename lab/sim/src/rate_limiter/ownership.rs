//! Checks that a counter has one active owner. The old and the new owner are each checked against
//! the committed rings, so a mistake shows even if the other's slack would hide it.

use quorate_rate_limiter_core::ring::{Command, OWNERSHIP_LEASE, Ring};

use super::parameters::MAX_DRIFT;
use super::state::World;
use crate::queue::Time;

/// The ownership lease in true time, on the slowest clock.
const MAX_LEASE: Time = OWNERSHIP_LEASE.as_micros() as Time * 1_000_000 / (1_000_000 - MAX_DRIFT);
/// The number of slots whose ownership is checked, whether or not requests arrive.
const CHECKED_SLOTS: u64 = 6;

impl World {
    /// Checks that a member would stop deciding and lending in time if no further read succeeded.
    pub(super) fn check_lease_end(&mut self, at: usize) {
        let slot = self.rng.u64(..CHECKED_SLOTS);
        let clock = self.clock(at);
        let process = self.nodes[at].process.as_ref().expect("the member runs");
        let lease = process.ownership();
        let end = clock.max(process.last_read + OWNERSHIP_LEASE);
        assert!(
            !lease.is_settled(end)
                && !lease.may_decide(slot, end)
                && !lease.may_decide_until(slot, clock, end),
            "one owner: n-{at} would decide after its lease has ended"
        );
    }

    /// Checks that a member takes over no slot while an earlier owner could still hold its lease.
    pub(super) fn check_takeovers(&self, at: usize) {
        let process = self.nodes[at].process.as_ref().expect("the member runs");
        let rings = self.kind.old_rings.iter().rev();
        let recent = rings.take_while(|(_, replaced_at)| self.now() < replaced_at + MAX_LEASE);
        for (ring, _) in recent.filter(|(ring, _)| ring.version < process.membership.version()) {
            for (name, incarnation) in &ring.members {
                if *incarnation == process.id().incarnation
                    || process.ring_acks.get(incarnation) > Some(&ring.version)
                {
                    continue;
                }
                for slot in
                    (0..CHECKED_SLOTS).filter(|slot| ring.owner(*slot) == Some(name.as_str()))
                {
                    assert!(
                        !process.ownership().may_decide(slot, self.clock(at)),
                        "one owner: n-{at} takes slot {slot} while {name} may decide by ring {}",
                        ring.version
                    );
                }
            }
        }
    }

    /// Checks a member that decides on a shard key.
    pub(super) fn check_owner(&self, at: usize, ring: &Ring, shard_key: u64) {
        let id = self.nodes[at]
            .process
            .as_ref()
            .expect("the member runs")
            .id();
        assert!(
            ring.has(id) && ring.owner(shard_key) == Some(id.name.as_str()),
            "one owner: n-{at} decides on another member's counter"
        );
        if let Some((_, replaced_at)) = self.kind.old_rings.get(ring.version as usize) {
            assert!(
                self.now() <= replaced_at + MAX_LEASE,
                "one owner: n-{at} decides by a ring that was replaced over a lease ago"
            );
        }
        for (other, node) in self.nodes.iter().enumerate() {
            // Members with the same ring agree on the owner.
            let rival = node
                .process
                .as_ref()
                .filter(|it| it.membership.version() != ring.version);
            assert!(
                rival.is_none_or(|it| !it.ownership().may_decide(shard_key, self.clock(other))),
                "one owner: n-{at} and n-{other} own the same counter"
            );
        }
    }

    /// Checks that late commands of an earlier incarnation would leave its successor in the ring.
    pub(super) fn check_late_commands(&self) {
        let mut ring = self.kind.ring.clone();
        for id in self
            .kind
            .old_rings
            .iter()
            .rev()
            .take(3)
            .flat_map(|(old, _)| old.ids())
        {
            if ring
                .members
                .get(&id.name)
                .is_some_and(|it| *it != id.incarnation)
            {
                for command in [
                    Command::Leave(id.clone()),
                    Command::Join { id, replaces: None },
                ] {
                    assert!(
                        !ring.apply(command.clone()),
                        "fencing: the ring would accept the outdated {command:?}"
                    );
                }
            }
        }
    }
}
