//! The safety checker (test oracle) of the RateLimiter simulation. It tracks the usage that each member knows of, counted itself
//! or received from another, and checks that this never exceeds the limit. A restarted member counts as a new one. `losses`
//! checks usage that is lost in a crash.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rate_limiter_core::gossip::{GossipMessage, MAX_LAG};
use quorate_rate_limiter_core::ring::{
    ProcessId, Ring, RingChange, is_gossip_key, is_replicated_key,
};
use quorate_rate_limiter_core::{
    Action, Algorithm, CounterOp, Decision, DecisionMode, LEASE_DURATION, LEASE_EXPIRY, Micros,
    OnPartition, OpResult, Source, Usage,
};

use super::algorithms::{DRIFT_PERCENT, RetryChecker, is_approximate, max_hits};
use super::losses::{LossChecker, sum};
use super::reservations::ReservationChecker;
use crate::counters::Counters;
use crate::queue::{Time, ms};

/// Handed-over usage is dated from its arrival, which a delayed link and then a paused process postpone by up to this long.
/// Long pauses and slow transfers add to it: see [`Oracle::allow_delay`].
const MAX_HANDOVER_DELAY: Time = ms(6500);

/// The usage of one counter that a member knows of.
#[derive(Clone, Debug, Default)]
pub struct KnownUsage {
    shard_key: u64,
    /// Time and cost of each allowed request, by its number.
    taken: BTreeMap<u64, (Time, u32)>,
    /// The leases granted on the counter. Everything spent from them counts.
    leases: BTreeSet<u64>,
    /// Whether some usage came from another member.
    is_inherited: bool,
    /// When each handover that has contributed to it arrived.
    handovers: Vec<Time>,
    /// Whether two separately counted copies were merged. Their leases together may exceed the limit.
    is_merged: bool,
    /// The two copies of each such merge, as they were before it.
    merged_copies: Vec<[KnownUsage; 2]>,
    /// Whether the backup member has been sent all of it.
    is_replicated: bool,
}

impl KnownUsage {
    /// The hits that owners have counted, without those spent from leases.
    pub fn counted(&self) -> u32 {
        self.taken.values().map(|(_, cost)| cost).sum()
    }

    /// The requests and the leases alone.
    fn hits(&self) -> Self {
        Self {
            taken: self.taken.clone(),
            leases: self.leases.clone(),
            ..Self::default()
        }
    }

    /// What a replica or a checkpoint holds. Outstanding leases are left out: they are counted when they end.
    fn backup(&self) -> Self {
        Self {
            leases: BTreeSet::new(),
            is_inherited: true,
            ..self.clone()
        }
    }
}

/// A quota lease as its owner must account for it.
#[derive(Debug)]
struct Grant {
    owner: u64,
    number: u64,
    at: Time,
    /// The granted hits, or the spent ones after a return in time.
    count: u32,
    is_returned: bool,
}

/// The usage that a message carries between members, by counter.
pub type UsageInFlight = Vec<(u128, KnownUsage)>;

/// The true usage of every counter, against which decisions are checked.
#[derive(Debug, Default)]
pub struct Oracle {
    is_exact: bool,
    has_room: bool,
    /// How long a handover can have been delayed so far.
    max_handover_delay: Time,
    /// The counters that were handed to a table that overflowed. Their usage may be gone.
    overflowed: BTreeSet<u128>,
    /// By member and counter: the last hit that may have postponed earlier ones in a full log.
    postponed_at: BTreeMap<(u64, u128), Time>,
    /// By member and counter: when gossiped usage last reached a full table, which may drop it.
    gossip_dropped_at: BTreeMap<(u64, u128), Time>,
    number: u64,
    /// By member and counter.
    known: BTreeMap<(u64, u128), KnownUsage>,
    /// By counter.
    grants: BTreeMap<u128, Vec<Grant>>,
    /// By recipient and sender: the latest gossip batch that was delivered.
    gossip_batches: BTreeMap<(u64, u64), u64>,
    /// When each lease was first granted.
    granted_at: BTreeMap<u64, Time>,
    /// The hits of each lease. A duplicated request can be granted again, and the holder takes one of the grants.
    granted: BTreeMap<u64, u32>,
    /// The hits spent from each lease.
    spent: BTreeMap<u64, Vec<(Time, u32)>>,
    /// The ring version under which a member handed a counter over.
    handed_over: BTreeMap<(u64, u128), u64>,
    /// For gossip counters: the member, time and cost of each allowed request.
    gossip_usage: BTreeMap<u128, Vec<(u64, Time, u32)>>,
    /// Since when one member has had another as a gossip peer.
    peers_since: BTreeMap<(u64, u64), Time>,
    /// Hits allowed by local fallback, by member, counter and member count.
    fallback_usage: BTreeMap<(u64, u128, u32), Vec<(Time, u32)>>,
    /// The usage in each member's checkpoint, by its name.
    checkpoints: BTreeMap<String, UsageInFlight>,
    reservations: ReservationChecker,
    retries: RetryChecker,
    pub losses: LossChecker,
}

/// The shortest and longest true length of the operation's window, given clock drift.
fn windows(op: &CounterOp) -> (Micros, Micros) {
    let length = op.quota.window.length();
    let drift = length / 100 * DRIFT_PERCENT;
    (length - drift, length + drift)
}

/// Takes back the latest hits.
fn refund<'t>(taken: impl DoubleEndedIterator<Item = &'t mut (Time, u32)>, mut hits: u32) {
    for (_, cost) in taken.rev() {
        let returned = hits.min(*cost);
        *cost -= returned;
        hits -= returned;
    }
}

impl Oracle {
    /// `is_exact`: early refusals are checked.
    /// `has_room`: the sliding logs never reach their entry limit.
    pub fn new(is_exact: bool, has_room: bool) -> Self {
        Self {
            is_exact,
            has_room,
            max_handover_delay: MAX_HANDOVER_DELAY,
            ..Self::default()
        }
    }

    /// A long pause or a slow transfer may delay handovers by this much more.
    pub fn allow_delay(&mut self, delay: Time) {
        self.max_handover_delay += delay;
    }

    /// Whether hits can outlast their window: a full sliding log keeps postponing its last entry.
    fn may_postpone(&self, op: &CounterOp) -> bool {
        !self.has_room && op.quota.algorithm == Algorithm::SlidingLog
    }

    /// A member has allowed a request while its sliding logs were at their entry limit.
    pub fn on_full_logs(&mut self, id: &ProcessId, ops: &[CounterOp], now: Time) {
        self.postponed_at
            .extend(ops.iter().map(|op| ((id.incarnation, op.key), now)));
    }

    /// These counters were handed to a table that has overflowed.
    pub fn on_overflow(&mut self, keys: &[u128]) {
        self.overflowed.extend(keys);
    }

    /// Gossiped usage of a counter has reached a member whose table is full.
    pub fn on_gossip_to_full_table(&mut self, id: &ProcessId, key: u128, now: Time) {
        self.gossip_dropped_at.insert((id.incarnation, key), now);
    }

    fn count(&self, known: &KnownUsage, now: Time, length: Micros) -> u32 {
        let leases = known.leases.iter().filter_map(|it| self.spent.get(it));
        sum(known.taken.values().chain(leases.flatten()), now, length)
    }

    /// The most hits in the window that ends now.
    fn max_hits(&self, known: &KnownUsage, op: &CounterOp, now: Time) -> u32 {
        let limit = op.quota.limit;
        // The window after the inherited one is shorter, and its hits count for one window more.
        let is_recent = |at: &&Time| now < **at + 2 * windows(op).1;
        let handovers = known.handovers.iter().filter(is_recent).count();
        let bound = max_hits(op, limit, handovers as u32);
        if !is_approximate(op) {
            return bound;
        }
        // Two copies have each refilled until their merge. Either may be taken as the additional
        // one, and it cannot have got back more than it has allowed within this window.
        let refilled = |copy| self.count(copy, now, windows(op).0).min(limit);
        let merges = known.merged_copies.iter();
        bound
            + merges
                .map(|[a, b]| refilled(a).min(refilled(b)))
                .sum::<u32>()
    }

    /// Checks and records an owner's decision.
    pub fn decided(
        &mut self,
        (id, members): (&ProcessId, u32),
        (version, mode, ops, decision): (u64, DecisionMode, &[CounterOp], &Decision),
        counters: &mut Counters,
        now: Time,
    ) {
        let mut op_results = ops.iter().zip(&decision.results);
        let is_allowed = op_results.all(|(op, result)| result.is_within_limit || op.is_shadow);
        assert_eq!(
            decision.is_allowed, is_allowed,
            "shadow: a rule in shadow mode refused a request"
        );
        counters.add(match is_allowed {
            true if mode.consumes() => "allowed by the owner",
            true => "reserved by an owner",
            false => "refused by the owner",
        });
        let details = (mode, ops, decision);
        self.reservations.decided(id.incarnation, details, now);
        for (op, result) in ops.iter().zip(&decision.results) {
            let usage_key = (id.incarnation, op.key);
            let given = self.handed_over.get(&usage_key).copied();
            assert!(
                given.is_none_or(|given| given < version),
                "hand-over: {} decided on a counter that it handed over at ring {given:?}",
                id.name
            );
            let may_postpone = self.may_postpone(op);
            let known = self.known.entry(usage_key).or_default();
            known.shard_key = op.shard_key;
            let (shortest, longest) = windows(op);
            // Hits of the previous window can still count against an approximate limit.
            let longest = longest * (1 + u64::from(is_approximate(op)));
            let oldest = longest + self.max_handover_delay;
            known
                .taken
                .retain(|_, (at, _)| may_postpone || *at + oldest > now);
            let known = &self.known[&usage_key];
            self.losses.check_doubt(result);
            let is_in_doubt = matches!(result.source, Source::InDoubt(_));
            self.losses.check_unmoved(id, op, is_in_doubt);
            if !is_in_doubt && self.is_tracked(op, result) {
                let count = self.count(known, now, shortest);
                self.losses.check_complete(op.key, count, shortest, now);
                // Reserved and leased hits can return at any time, so their results predict nothing.
                if is_approximate(op)
                    && !self.grants.contains_key(&op.key)
                    && self.reservations.reserved(id.incarnation, op.key, now) == 0
                    && mode.consumes()
                {
                    self.retries
                        .decided(id.incarnation, op, result, counters, now);
                }
            }
            if op.action != Action::Consume {
                self.adjust(usage_key, op, counters, now);
                self.check_remaining((id, members), op, result, 0, now);
                continue;
            }
            if op.is_shadow {
                counters.add_if("over limit in shadow mode", !result.is_within_limit);
                continue;
            }
            counters.add_if(
                "refused because the counter table was full",
                result.is_out_of_capacity,
            );
            counters.add_if("allowed in doubt", is_in_doubt && is_allowed);
            counters.add_if("refused in doubt", is_in_doubt && !result.is_within_limit);
            let limit = op.quota.limit;
            let consumed = if is_allowed && mode.consumes() {
                op.cost
            } else {
                0
            };
            self.check_remaining((id, members), op, result, consumed, now);
            if is_allowed {
                let count = self.count(known, now, shortest) + op.cost;
                assert!(
                    count <= self.max_hits(known, op, now),
                    "bound: {} allowed {count} of {limit} in a window",
                    id.name
                );
                if !mode.consumes() {
                    continue;
                }
                self.losses.taken(op, Some((count, members)), shortest, now);
                self.number += 1;
                let (number, taken) = (self.number, (now, op.cost));
                let known = self.known.entry(usage_key).or_default();
                known.taken.insert(number, taken);
                known.is_replicated = false;
            }
        }
    }

    /// Records a refund or the charge of an overdraft. An owner refuses neither.
    fn adjust(
        &mut self,
        usage_key: (u64, u128),
        op: &CounterOp,
        counters: &mut Counters,
        now: Time,
    ) {
        let known = self.known.entry(usage_key).or_default();
        known.is_replicated = false;
        if op.action == Action::Refund {
            counters.add_if("hits refunded", !known.taken.is_empty());
            refund(known.taken.values_mut(), op.cost);
            known.taken.retain(|_, (_, cost)| *cost > 0);
        } else {
            self.number += 1;
            known.taken.insert(self.number, (now, op.cost));
            counters.add_if(
                "hits charged beyond the limit",
                known.counted() > op.quota.limit,
            );
        }
    }

    /// Whether a result comes from a counter that no full table has refused or dropped.
    fn is_tracked(&self, op: &CounterOp, result: &OpResult) -> bool {
        !result.is_out_of_capacity && !self.overflowed.contains(&op.key)
    }

    /// Checks the hits that an owner says are left, from both sides. A miscount thus shows at the
    /// next request, and not only when the counter reaches its limit.
    fn check_remaining(
        &self,
        (id, members): (&ProcessId, u32),
        op: &CounterOp,
        result: &OpResult,
        consumed: u32,
        now: Time,
    ) {
        let known = &self.known[&(id.incarnation, op.key)];
        let grants = self.grants.get(&op.key).map_or(&[][..], Vec::as_slice);
        let (shortest, longest) = windows(op);
        let limit = op.quota.limit;
        let available = result.remaining + consumed;
        let is_open = |it: &&Grant| {
            it.owner == id.incarnation
                && !it.is_returned
                && now < it.at + LEASE_DURATION
                && known.leases.contains(&it.number)
                && !known.is_inherited
        };
        let unspent: u32 = grants
            .iter()
            .filter(is_open)
            .map(|it| it.count.saturating_sub(self.spent_from(it.number)))
            .sum();
        let used = self.count(known, now, shortest) + unspent;
        assert!(
            available <= self.max_hits(known, op, now).saturating_sub(used),
            "bound: {} has {available} left of {:?}, of which {used} are used or lent",
            id.name,
            op.quota
        );

        // Each handover counts a lease again.
        if !self.is_exact
            || !self.is_tracked(op, result)
            || known.is_inherited && !grants.is_empty()
        {
            return;
        }
        let postponed_at = self.postponed_at.get(&(id.incarnation, op.key));
        // Handovers and leases also add to a log, at times that the oracle does not see.
        let is_postponed = known.is_inherited
            || self.grants.contains_key(&op.key)
            || postponed_at.is_some_and(|at| now < at + longest);
        let late = if self.may_postpone(op) && is_postponed {
            now
        } else if known.is_inherited {
            self.max_handover_delay
        } else {
            0
        };
        let length = longest * (1 + u64::from(is_approximate(op))) + late;
        // A paused owner counts an expired lease only when it resumes.
        let lent = grants
            .iter()
            .filter(|it| now < it.at + LEASE_EXPIRY + self.max_handover_delay + length);
        let count = sum(known.taken.values(), now, length)
            + lent.map(|it| it.count).sum::<u32>()
            + self.reservations.reserved(id.incarnation, op.key, now);
        let withheld = match (result.source, op.on_partition) {
            (Source::InDoubt(_), OnPartition::Local) => limit / members * (members - 1),
            (Source::InDoubt(_), OnPartition::Deny) => limit,
            _ => 0,
        };
        assert!(
            result.is_within_limit || available < op.cost,
            "atomic: {} refused request {count} of {limit}",
            id.name
        );
        assert!(
            available + count + withheld >= limit,
            "early refusal: {} has {available} left of {:?}, of which at most {count} are used",
            id.name,
            op.quota
        );
    }

    /// A lease's return has reached a member.
    pub fn on_lease_returned(&mut self, id: &ProcessId, number: u64, spent: u32, now: Time) {
        for grant in self
            .grants
            .values_mut()
            .flatten()
            .filter(|it| it.number == number && it.owner == id.incarnation)
        {
            grant.is_returned = true;
            if now < grant.at + LEASE_EXPIRY * (100 - DRIFT_PERCENT) / 100 {
                grant.count = grant.count.min(spent);
            }
        }
    }

    /// Gossip has reached a member. Returns how many of its amounts are new to that member.
    pub fn on_gossip(&mut self, id: &ProcessId, message: &GossipMessage) -> usize {
        let pair = (id.incarnation, message.from.incarnation);
        if !self.peers_since.contains_key(&pair) {
            return 0;
        }
        let latest = self.gossip_batches.entry(pair).or_default();
        let new = message
            .batches
            .iter()
            .filter(|(number, _)| *number > *latest);
        let count = new.map(|(_, amounts)| amounts.len()).sum();
        *latest = message
            .batches
            .last()
            .map_or(0, |(number, _)| *number)
            .max(*latest);
        count
    }

    /// A two-phase request has finished.
    pub fn ended(&mut self, request: u64, ops: &[CounterOp], decision: &Decision) {
        self.reservations.ended(request, ops, decision);
    }

    /// A member released a reservation.
    pub fn released(&mut self, id: &ProcessId, request: u64) {
        self.reservations.released(id.incarnation, request);
    }

    /// An owner granted a lease. Returns false if the lease was granted before.
    pub fn on_lease_granted(
        &mut self,
        id: &ProcessId,
        number: u64,
        granted: &Usage,
        now: Time,
    ) -> bool {
        let is_first = !self.granted.contains_key(&number);
        let count = self.granted.entry(number).or_default();
        *count = granted.count.max(*count);
        self.granted_at.entry(number).or_insert(now);
        self.grants.entry(granted.key).or_default().push(Grant {
            owner: id.incarnation,
            number,
            at: now,
            count: granted.count,
            is_returned: false,
        });
        let known = self.known.entry((id.incarnation, granted.key)).or_default();
        known.shard_key = granted.shard_key;
        known.leases.insert(number);
        is_first
    }

    /// The hits that a holder has spent from a lease.
    pub fn spent_from(&self, number: u64) -> u32 {
        self.spent
            .get(&number)
            .into_iter()
            .flatten()
            .map(|(_, cost)| cost)
            .sum()
    }

    /// A holder spent from a lease. The hits count for every member that knows of the lease.
    pub fn on_lease_spent(&mut self, number: u64, op: &CounterOp, now: Time) {
        let age = now - self.granted_at[&number];
        assert!(
            age <= LEASE_DURATION * (100 + DRIFT_PERCENT) / 100,
            "lease: a holder spent from a lease {} ms after it was granted",
            age / 1000
        );
        let spent = self.spent.entry(number).or_default();
        spent.push((now, op.cost));
        let (total, granted) = (self.spent_from(number), self.granted[&number]);
        assert!(
            total <= granted,
            "lease: a holder spent {total} of {granted} hits"
        );
        self.losses.taken(op, None, windows(op).0, now);
        let knows = |known: &&KnownUsage| known.leases.contains(&number) && !known.is_merged;
        let limit = op.quota.limit;
        for known in self.known.values().filter(knows) {
            let count = self.count(known, now, windows(op).0);
            assert!(
                count <= self.max_hits(known, op, now),
                "bound: with a lease {count} of {limit} were allowed in a window"
            );
        }
    }

    /// The counters of which a member knows.
    pub fn known_keys(&self, id: &ProcessId) -> BTreeSet<u128> {
        let own = (id.incarnation, 0)..=(id.incarnation, u128::MAX);
        self.known.range(own).map(|((_, key), _)| *key).collect()
    }

    /// A member drops its copy of a long-window counter, of which the new owner has received `delivered` hits.
    pub fn on_dropped(&mut self, id: &ProcessId, key: u128, delivered: u32) {
        let known = self.known.remove(&(id.incarnation, key));
        let counted = known.map_or(0, |known| known.counted());
        assert!(
            counted <= delivered,
            "promise: {} drops a copy with {counted} hits, of which its owner has received {delivered}",
            id.name
        );
    }

    /// A member's handover scans these counters. Returns the usage that each recipient should receive.
    pub fn on_handover(
        &mut self,
        id: &ProcessId,
        change: &RingChange,
        keys: &BTreeSet<u128>,
    ) -> BTreeMap<String, UsageInFlight> {
        let own = (id.incarnation, 0)..=(id.incarnation, u128::MAX);
        let mut carried = BTreeMap::<String, UsageInFlight>::new();
        let mut given = Vec::new();
        for ((_, key), known) in self
            .known
            .range(own)
            .filter(|((_, key), _)| keys.contains(key))
        {
            // A counter that overflowed the table was refused here, and cannot be passed on.
            let may_be_gone = known.is_inherited && self.overflowed.contains(key);
            for recipient in change.recipients(*key, known.shard_key) {
                let known = match may_be_gone {
                    true => KnownUsage {
                        shard_key: known.shard_key,
                        ..KnownUsage::default()
                    },
                    false => known.clone(),
                };
                let known = KnownUsage {
                    is_inherited: true,
                    ..known
                };
                let recipient_usage = carried.entry(recipient.to_owned()).or_default();
                recipient_usage.push((*key, known));
                if !is_gossip_key(*key) {
                    given.push(*key);
                }
            }
        }
        self.reservations
            .moved(id.incarnation, &given.iter().copied().collect());
        for key in given {
            if !is_replicated_key(key) {
                self.known.remove(&(id.incarnation, key));
            }
            self.handed_over
                .insert((id.incarnation, key), change.after().version);
        }
        carried
    }

    /// An owner replicates its long-window counters (window over an hour).
    pub fn on_replication(
        &mut self,
        id: &ProcessId,
        ring: &Ring,
        is_full_sync: bool,
    ) -> BTreeMap<String, UsageInFlight> {
        let own = (id.incarnation, 0)..=(id.incarnation, u128::MAX);
        let mut carried = BTreeMap::<String, UsageInFlight>::new();
        for ((_, key), known) in self.known.range_mut(own) {
            let was_replicated = std::mem::replace(&mut known.is_replicated, true);
            if !is_replicated_key(*key) || was_replicated && !is_full_sync {
                continue;
            }
            if let Some(recipient) = ring.backup(&id.name, known.shard_key)
                && !known.taken.is_empty()
            {
                let recipient_usage = carried.entry(recipient.to_owned()).or_default();
                recipient_usage.push((*key, known.backup()));
            }
        }
        carried
    }

    /// A member writes its long-window counters to disk.
    pub fn on_checkpoint(&mut self, id: &ProcessId) {
        let own = self
            .known
            .range((id.incarnation, 0)..=(id.incarnation, u128::MAX));
        let saved =
            own.filter(|((_, key), known)| is_replicated_key(*key) && !known.taken.is_empty());
        self.checkpoints.insert(
            id.name.clone(),
            saved
                .map(|((_, key), known)| (*key, known.backup()))
                .collect(),
        );
    }

    /// A member's volume is replaced by an empty one.
    pub fn on_volume_lost(&mut self, name: &str) {
        self.checkpoints.remove(name);
    }

    /// A member starts from its checkpoint. Returns whether that has any usage.
    pub fn on_start(&mut self, id: &ProcessId, now: Time) -> bool {
        let saved = self.checkpoints.get(&id.name).cloned().unwrap_or_default();
        let has_usage = !saved.is_empty();
        self.on_received(id, saved, now);
        has_usage
    }

    /// Usage arrived at a member. Of two copies of a replicated counter, the one with more usage wins.
    pub fn on_received(&mut self, id: &ProcessId, carried: UsageInFlight, now: Time) {
        let keys = carried.iter().map(|(key, _)| *key).collect();
        self.reservations.moved(id.incarnation, &keys);
        for (key, more) in carried {
            let usage_key = (id.incarnation, key);
            let known = self.known.get(&usage_key);
            let own = known.map_or(0, |known| self.count(known, 0, 1));
            let is_more = self.count(&more, 0, 1) >= own;
            let known = self.known.entry(usage_key).or_default();
            if is_replicated_key(key) {
                let is_joined = more.is_merged || own > 0;
                if is_more {
                    *known = more;
                }
                (known.is_merged, known.is_replicated) = (is_joined, false);
                continue;
            }
            known.shard_key = more.shard_key;
            if !known.taken.is_empty() || !known.leases.is_empty() {
                known.is_merged = true;
                known.merged_copies.push([known.hits(), more.hits()]);
            }
            known.is_merged |= more.is_merged;
            known.merged_copies.extend(more.merged_copies);
            known.taken.extend(more.taken);
            known.leases.extend(more.leases);
            known.is_inherited = true;
            known.handovers.extend(more.handovers);
            known.handovers.push(now);
        }
    }

    /// A member exited and its usage is lost. Returns the number of counters.
    pub fn on_exit(&mut self, id: &ProcessId) -> usize {
        let before = self.known.len();
        self.known
            .retain(|(process, _), _| *process != id.incarnation);
        self.fallback_usage
            .retain(|(process, ..), _| *process != id.incarnation);
        before - self.known.len()
    }

    /// A member applied a ring, which sets its gossip peers.
    pub fn on_ring(&mut self, id: &ProcessId, ring: &Ring, now: Time) {
        let own = id.incarnation;
        let is_there = |other: &u64| ring.members.values().any(|it| it == other);
        self.peers_since
            .retain(|(process, other), _| *process != own || is_there(other));
        self.gossip_batches
            .retain(|pair, _| self.peers_since.contains_key(pair));
        for other in ring.members.values().filter(|other| **other != own) {
            self.peers_since.entry((own, *other)).or_insert(now);
        }
    }

    /// Checks a request allowed on a gossip counter: against the limit, or by its `onPartition`.
    pub fn on_gossip_allowed(
        &mut self,
        id: &ProcessId,
        ring: &Ring,
        (op, result, members): (&CounterOp, &OpResult, u32),
        now: Time,
    ) {
        let has_heard = result.source != Source::LocalFallback;
        let lag = match result.source {
            Source::Gossip(lag) => lag,
            _ => MAX_LAG,
        };
        assert!(
            lag <= MAX_LAG && (has_heard || op.on_partition != OnPartition::Deny),
            "onPartition: {} allowed a request without recent gossip",
            id.name
        );
        let (own, length) = (id.incarnation, windows(op).0);
        let taken = self.gossip_usage.entry(op.key).or_default();
        taken.retain(|(_, at, _)| at + length > now);
        let dropped_at = self.gossip_dropped_at.get(&(own, op.key)).copied();
        let since = |other: u64| {
            let both = [(own, other), (other, own)].map(|met| self.peers_since.get(&met).copied());
            Some(both[0]?.max(both[1]?))
        };
        // A peer that is not partitioned has reported all usage older than this.
        let until = now.saturating_sub(1 + lag * (100 + DRIFT_PERCENT) / 100);
        let is_known = |(by, at, _): &&(u64, Time, u32)| match *by == own {
            true => true,
            false => {
                let mut others = ring.members.values();
                let is_there = has_heard && others.any(|it| it == by);
                is_there
                    && dropped_at.is_none_or(|it| *at > it)
                    && *at <= until
                    && since(*by).is_some_and(|since| *at > since)
            }
        };
        let known = taken.iter().filter(is_known);
        let count = known.map(|(.., cost)| cost).sum::<u32>() + op.cost;
        let max = match has_heard {
            true => op.quota.limit,
            false => op.quota.limit / members,
        };
        // Approximate counters forget what peers took above the limit, so only the own hits are bounded.
        let (count, max) = if is_approximate(op) {
            let own = taken.iter().filter(|(by, ..)| *by == own);
            (
                own.map(|(.., cost)| cost).sum::<u32>() + op.cost,
                max_hits(op, op.quota.limit, 0),
            )
        } else {
            (count, max)
        };
        assert!(
            count + result.remaining <= max,
            "bound: {} knew of {count} of {max} in a window, and still allowed the request",
            id.name
        );
        taken.push((own, now, op.cost));
    }

    /// Checks a request that was allowed by local fallback.
    pub fn on_fallback_allowed(
        &mut self,
        id: &ProcessId,
        members: u32,
        (mode, ops): (DecisionMode, &[CounterOp]),
        now: Time,
    ) {
        if let DecisionMode::Commit(request) = mode {
            self.reservations.counted(request, ops);
        }
        for op in ops.iter().filter(|op| !op.is_shadow) {
            match op.on_partition {
                OnPartition::Allow => continue,
                OnPartition::Deny => {
                    panic!("onPartition: {} allowed a request despite Deny", id.name)
                }
                OnPartition::Local => {}
            }
            let key = (id.incarnation, op.key, members);
            let taken = self.fallback_usage.entry(key).or_default();
            if op.action == Action::Refund {
                refund(taken.iter_mut(), op.cost);
                continue;
            }
            taken.push((now, op.cost));
            let (count, limit) = (
                sum(taken.iter(), now, windows(op).0),
                op.quota.limit / members,
            );
            assert!(
                count <= max_hits(op, limit, 0),
                "bound: {} allowed {count} with a share of {limit}",
                id.name
            );
        }
    }
}
