//! Checker for the RateLimiter simulation: a limit must hold across all members that own a counter in turn, including crashed
//! ones. A counter must be marked "in doubt" if its owner lacks some usage, and never unless usage can have been lost.

use std::collections::BTreeMap;

use quorate_rate_limiter_core::ring::{ProcessId, Ring, is_replicated_key};
use quorate_rate_limiter_core::{CounterOp, Micros, OnPartition, OpResult, Source};

use super::algorithms::is_approximate;
use crate::queue::{Time, ms};

/// Time after a ring change by which all members have read it and handed over.
const SETTLE_TIME: Time = ms(650);
/// Time after a member has seen a ring by which its handover has arrived.
const HANDOVER_TIME: Time = ms(10);

/// The oracle's record of usage across owners.
#[derive(Debug, Default)]
pub struct LossChecker {
    /// The time and cost of each allowed request, by counter.
    taken: BTreeMap<u128, Vec<(Time, u32)>>,
    /// By member and counter: the shard keys of those that it has owned ever since they were known
    /// to be complete. No fault elsewhere may put them in doubt.
    complete: BTreeMap<(u64, u128), u64>,
    /// Whether any fault has occurred that can lose usage.
    is_loss_possible: bool,
    /// When the handovers of the last ring change are complete.
    settled_at: Time,
}

impl LossChecker {
    /// Records such a fault.
    pub fn allow_loss(&mut self) {
        self.is_loss_possible = true;
    }

    /// Records a ring change. Counters that are still in flight from the previous change may be lost. `was_known`: every
    /// member of the previous ring has seen it. A member that skips a ring neither sends nor accepts its completion notices.
    pub fn changed(&mut self, ring: &Ring, was_known: bool, now: Time) {
        let has_settled = was_known && self.settled_at <= now;
        self.is_loss_possible |= !ring.has_only_grown() && !has_settled;
        self.settled_at = now + SETTLE_TIME;
    }

    /// Records that a member has seen a newer ring. A slow Raft group can delay that beyond `SETTLE_TIME`.
    pub fn seen(&mut self, now: Time) {
        self.settled_at = self.settled_at.max(now + HANDOVER_TIME);
    }

    /// Records that the selected shard keys may have moved to or from a member.
    pub fn allow_doubt(&mut self, id: &ProcessId, has_moved: impl Fn(u64) -> bool) {
        self.complete
            .retain(|(owner, _), shard_key| *owner != id.incarnation || !has_moved(*shard_key));
    }

    /// Checks that a counter that has stayed with its owner does not fall into doubt.
    pub fn check_unmoved(&mut self, id: &ProcessId, op: &CounterOp, is_in_doubt: bool) {
        let key = (id.incarnation, op.key);
        if is_in_doubt {
            assert!(
                !self.complete.contains_key(&key),
                "doubt: a counter is in doubt although it has stayed with {}",
                id.name
            );
        } else {
            self.complete.insert(key, op.shard_key);
        }
    }

    /// Checks that a result is in doubt only if a loss is possible.
    pub fn check_doubt(&self, result: &OpResult) {
        assert!(
            self.is_loss_possible || !matches!(result.source, Source::InDoubt(_)),
            "doubt: a counter is in doubt although nothing can have been lost"
        );
    }

    /// Checks a counter that is not in doubt: its owner must know of all usage in the last `length`.
    pub fn check_complete(&self, key: u128, known: u32, length: Time, now: Time) {
        let count = sum(self.taken.get(&key).into_iter().flatten(), now, length);
        assert!(
            count <= known,
            "doubt: an owner knows of {known} of {count} hits, but the counter is not in doubt"
        );
    }

    /// Records an allowed request and checks the limit over `length`. `owner` is the usage that the owner knows of, including this
    /// request, and the member count. It is `None` for a request decided from a lease.
    pub fn taken(&mut self, op: &CounterOp, owner: Option<(u32, u32)>, length: Time, now: Time) {
        // Replicated counters may lose their last seconds, and are never in doubt.
        if is_replicated_key(op.key) {
            return;
        }
        let taken = self.taken.entry(op.key).or_default();
        taken.retain(|(at, _)| at + length > now);
        taken.push((now, op.cost));
        // Their bound depends on the handovers. `RetryChecker` follows them across owners.
        if is_approximate(op) {
            return;
        }
        let count: u32 = taken.iter().map(|(_, cost)| cost).sum();
        let limit = op.quota.limit;
        let is_exempt = match op.on_partition {
            OnPartition::Deny => false,
            OnPartition::Allow => true,
            // The new owner may have used its 1/N of the limit before the old owner's lease was spent.
            OnPartition::Local => owner
                .is_none_or(|(known, members)| known + limit / members * (members - 1) <= limit),
        };
        assert!(
            count <= limit || is_exempt,
            "bound: all owners together allowed {count} of {limit} in a window"
        );
    }
}

/// The hits in the last `length`.
pub(super) fn sum<'t>(
    taken: impl Iterator<Item = &'t (Time, u32)>,
    now: Time,
    length: Micros,
) -> u32 {
    let within = taken.filter(|(at, _)| at + length > now);
    within.map(|(_, cost)| cost).sum()
}
