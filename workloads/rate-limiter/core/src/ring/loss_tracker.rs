//! Tracks which RateLimiter counters may have lost usage when they moved to another member, for example after a crash. Such a
//! counter is "in doubt": the rule's `onPartition` applies to it for one window.
//!
//! Ownership moves by slot (one of 4096 groups of counters). After a slot's counters, the old owner sends a completion notice,
//! which confirms that it has sent them all. It is valid for one ring version and says how long usage lost in earlier changes may
//! still count. An owner without a completion notice assumes that any amount of usage was lost. A late completion notice ends
//! that assumption.
//!
//! Nothing is assumed lost in a ring that no member has ever left, so a new cluster starts with full limits in any join order.
//! A member that joins such a ring doubts a counter only while its handover may still arrive.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{ProcessId, Ring, RingChange, SLOTS, TAKEOVER_DELAY, is_gossip_key, slot};
use crate::planted::planted;
use crate::rules::LONG_WINDOW;
use crate::{CounterOp, Decision, Micros, OnPartition, Quota, Source};

/// The longest window that can be in doubt. Counters of longer windows are replicated.
const MAX_WINDOW: Duration = Duration::from_micros(LONG_WINDOW);

/// How long an old owner waits for a connection to a joining member, whose DNS name may not resolve
/// yet.
pub const HANDOVER_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Confirms a complete handover. Each value is how long previously lost usage may still count in the longest window.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandoverComplete {
    /// The slots that the recipient now owns.
    pub slots: Vec<(u16, Micros)>,
    /// For a joining member: covers the sender's part of the gossip counters.
    pub gossip: Option<Micros>,
}

#[derive(Clone, Copy, Debug, Default)]
struct SlotState {
    version: u64,
    /// From this time on, no lost usage counts.
    complete_at: Duration,
}

/// The join of a ring that has only grown.
#[derive(Debug)]
struct Join {
    /// The ring that names the old owners.
    before: Ring,
    /// From this time on, a missing handover has failed.
    deadline: Duration,
}

/// The in-doubt state of one member. Times are on its own clock, like those of the ownership lease.
#[derive(Debug)]
pub struct LossTracker {
    id: ProcessId,
    /// The version of the last ring seen.
    version: u64,
    slots: Vec<SlotState>,
    /// The state of the gossip counters as of the ring that this member joined, and the number of peers then.
    gossip: (SlotState, usize),
    /// The same from the completion notices so far, and their number.
    gossip_completions: (SlotState, usize),
    join: Option<Join>,
    /// The peers that have finished a handover to this member, with or without a completion notice.
    acked: BTreeSet<String>,
}

/// When usage that is assumed lost now stops counting. The old owner and its quota leases may be active for the takeover delay.
fn assumed_lost_until(now: Duration) -> Duration {
    match planted!(LostCountersReset) {
        true => Duration::ZERO,
        false => now + TAKEOVER_DELAY + MAX_WINDOW,
    }
}

/// Whether no member both joined and left between the two rings. If so, a slot owned in both was owned throughout.
fn has_no_hidden_changes(before: &Ring, after: &Ring) -> bool {
    let joined = after.ids().filter(|id| !before.has(id)).count();
    let names = before.members.keys();
    let departed = names.filter(|it| !after.members.contains_key(*it)).count();
    after.version - before.version == (joined + departed) as u64
}

impl LossTracker {
    /// Creates the state of a member that has seen no ring.
    #[must_use]
    pub fn new(id: ProcessId) -> Self {
        Self::with_slots(id, SLOTS)
    }

    /// Like [`Self::new`], for a caller whose shard keys are all in the first `slots` slots.
    #[must_use]
    pub fn with_slots(id: ProcessId, slots: u16) -> Self {
        Self {
            id,
            version: 0,
            slots: vec![SlotState::default(); slots.into()],
            gossip: Default::default(),
            gossip_completions: Default::default(),
            join: None,
            acked: BTreeSet::new(),
        }
    }

    /// Applies a newer ring. Call it before deciding by that ring.
    pub fn on_ring(&mut self, before: &Ring, after: &Ring, now: Duration) {
        let version = after.version;
        self.version = version;
        if !after.has(&self.id) {
            return;
        }
        let complete_at = match after.has_only_grown() {
            true => Duration::ZERO,
            false => assumed_lost_until(now),
        };
        let stays = before.has(&self.id) && has_no_hidden_changes(before, after);
        for (slot, state) in (0..).zip(&mut self.slots) {
            if state.version == version || !after.owns(&self.id.name, slot) {
                continue;
            }
            match stays && state.version == before.version {
                true => state.version = version,
                false => {
                    *state = SlotState {
                        version,
                        complete_at,
                    }
                }
            }
        }
        if !before.has(&self.id) {
            self.join = after.has_only_grown().then(|| Join {
                before: before.clone(),
                deadline: now + TAKEOVER_DELAY + HANDOVER_CONNECT_TIMEOUT,
            });
            self.gossip = (
                SlotState {
                    version,
                    complete_at,
                },
                after.members.len() - 1,
            );
            self.check_gossip_completions();
        }
    }

    /// The completion notices to send, by recipient, after the counters of a change have been handed over.
    pub fn completion_notices(
        &mut self,
        change: &RingChange,
        now: Duration,
    ) -> BTreeMap<String, HandoverComplete> {
        let (before, after) = (change.before(), change.after());
        // Under a missed version, another member may have counted.
        let is_next = before.has(&self.id) && before.version + 1 == after.version;
        let rest = |state: &SlotState| match planted!(DoubtNotHandedOver) {
            true => 0,
            false => state.complete_at.saturating_sub(now).as_micros() as Micros,
        };
        let mut given = BTreeMap::<String, HandoverComplete>::new();
        for (slot, state) in (0..SLOTS).zip(&mut self.slots) {
            let was_own = before.owns(&self.id.name, slot.into());
            let recipient = was_own.then(|| after.owner(slot.into())).flatten();
            let Some(recipient) = recipient.filter(|recipient| *recipient != self.id.name) else {
                continue;
            };
            if state.version != before.version {
                // The slot has already returned, and the counters that came back with it were just handed over.
                state.complete_at = assumed_lost_until(now);
            } else if is_next {
                let completion = given.entry(recipient.to_owned()).or_default();
                completion.slots.push((slot, rest(state)));
            }
        }
        for name in change.joining().filter(|_| is_next && after.has(&self.id)) {
            let completion = given.entry(name.to_owned()).or_default();
            completion.gossip = Some(rest(&self.gossip.0));
        }
        given
    }

    /// Records that another member has completed its handover for this ring version.
    pub fn on_completion_notice(
        &mut self,
        version: u64,
        completion: &HandoverComplete,
        now: Duration,
    ) {
        let state = |rest: Micros| SlotState {
            version,
            complete_at: now + Duration::from_micros(rest).min(TAKEOVER_DELAY + MAX_WINDOW),
        };
        // Under a later ring, this member may have passed some slots on before these counters arrived.
        if version < self.version {
            return;
        }
        for (slot, rest) in &completion.slots {
            if let Some(own) = self.slots.get_mut(usize::from(*slot)) {
                *own = state(*rest);
            }
        }
        if let Some(mut state) = completion.gossip.map(state) {
            let (known, mut count) = self.gossip_completions;
            match known.version == version {
                true => state.complete_at = state.complete_at.max(known.complete_at),
                false => count = 0,
            }
            self.gossip_completions = (state, count + 1);
            self.check_gossip_completions();
        }
    }

    /// Records a peer's acknowledgement of a ring with this member. It follows the peer's counters.
    pub fn on_ring_ack(&mut self, peer: &ProcessId) {
        self.acked.insert(peer.name.clone());
    }

    /// How long the counter may still arrive from its owner before this member's join.
    fn handover_pending_for(&self, shard_key: u64, now: Duration) -> Option<Duration> {
        let join = self.join.as_ref()?;
        let rest = join.deadline.checked_sub(now)?;
        (!self.acked.contains(join.before.owner(shard_key)?)).then_some(rest)
    }

    fn check_gossip_completions(&mut self) {
        let (own, completion) = (self.gossip, self.gossip_completions);
        if (own.0.version, own.1) == (completion.0.version, completion.1) {
            self.gossip = completion;
        }
    }

    /// How long lost usage may still count in this counter. `None` if it is not in doubt.
    #[must_use]
    pub fn in_doubt_for(
        &self,
        (key, shard_key): (u128, u64),
        quota: &Quota,
        now: Duration,
    ) -> Option<Micros> {
        let state = match is_gossip_key(key) {
            true => self.gossip.0,
            false => self.slots[usize::from(slot(shard_key))],
        };
        let shorter = MAX_WINDOW.checked_sub(Duration::from_micros(quota.length()));
        let lost_for = shorter.and_then(|shorter| state.complete_at.checked_sub(now + shorter));
        // Gossip counters are in use at once, and their lag covers a silent peer.
        let pending_for = self
            .handover_pending_for(shard_key, now)
            .filter(|_| !is_gossip_key(key));
        let rest = lost_for.max(pending_for)?;
        Some(rest.as_micros() as Micros).filter(|rest| *rest > 0)
    }

    /// Decides operations with `decide`, which runs on the local counters. What they refuse is over limit whatever was lost.
    /// Otherwise, in doubt, `Deny` allows nothing, `Allow` holds nothing back, and `Local` holds back 1/N of the limit for each
    /// other member.
    pub fn decide(
        &self,
        ops: &[CounterOp],
        members: u32,
        now: Duration,
        decide: impl FnOnce(&[CounterOp]) -> Decision,
    ) -> Decision {
        let doubt = |op: &CounterOp| self.in_doubt_for((op.key, op.shard_key), &op.quota, now);
        if ops.iter().all(|op| doubt(op).is_none()) {
            return decide(ops);
        }
        let conservative = ops.iter().map(|op| {
            let (capacity, members) = (op.quota.capacity(), members.max(1));
            let reserved = match doubt(op).map(|_| op.on_partition) {
                None | Some(OnPartition::Allow) => 0,
                Some(OnPartition::Local) => capacity / members * (members - 1),
                Some(OnPartition::Deny) => u32::MAX,
            };
            CounterOp {
                reserved: op.reserved.max(reserved),
                ..op.clone()
            }
        });
        let mut decision = decide(&conservative.collect::<Vec<_>>());
        for (op, result) in ops.iter().zip(&mut decision.results) {
            let Some(rest) = doubt(op) else { continue };
            result.source = Source::InDoubt(rest);
            if op.on_partition == OnPartition::Deny && !result.is_within_limit {
                result.retry_after = result.retry_after.map(|_| rest);
            }
        }
        decision
    }
}
