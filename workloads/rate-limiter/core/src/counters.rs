//! The RateLimiter's table of counters, in bounded memory. A live counter is never evicted, because its client would get a fresh
//! limit. When the table is full, requests that need a new counter are refused.

mod bit_set;
mod handover;
mod lease_table;
mod leases;
mod operation;
mod overflow;
#[cfg(test)]
mod replication_tests;
mod reservations;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod withheld_tests;

use hashbrown::HashTable;

use crate::planted::planted;
use crate::ring::is_replicated_key;
use crate::state::{SlidingLogCapacity, State};
use crate::{Micros, Quota};

use bit_set::BitSet;
use lease_table::Leases;
use overflow::Overflow;
use reservations::Reservations;

pub use lease_table::{LEASE_DURATION, LEASE_EXPIRY, LeaseGrant};
pub use operation::{
    Action, CounterOp, Decision, DecisionMode, OnPartition, OpResult, Sharing, Source, Usage,
};
pub use reservations::RESERVATION_TTL;

pub(crate) use lease_table::MAX_LEASES;

/// Entries probed for an expired one before the table grows.
const PROBES_WITH_SPACE: usize = 2;
/// Entries probed for an expired one when the table is full.
const PROBES_WHEN_FULL: usize = 64;
/// Entries visited per sweep.
const DEFAULT_SWEEP_BATCH: usize = 4096;

/// One counter. It occupies one CPU cache line.
#[derive(Debug)]
struct Entry {
    key: u128,
    /// Selects the owner. 0 for a counter that is local to this member.
    shard_key: u64,
    /// From this time on the entry may be reused.
    expires_at: Micros,
    state: State,
}

/// The index partition of a key. One preallocated table would cause a cache miss per lookup even with few keys, and one
/// growing table would stall a request while a million keys are rehashed.
fn index_partition(key: u128) -> usize {
    usize::from((key >> u64::BITS) as u8)
}

/// A bounded table of counters.
#[derive(Debug)]
pub struct Counters {
    entries: Vec<Entry>,
    /// Maps keys to positions in `entries`. See [`index_partition`].
    index: Vec<HashTable<u32>>,
    capacity: usize,
    /// The next entry to probe for expiry.
    clock_hand: usize,
    sweep_batch: usize,
    sliding_log_capacity: SlidingLogCapacity,
    leases: Leases,
    reservations: Reservations,
    /// Entries that changed since they were last replicated.
    unreplicated: BitSet,
    /// Long-window entries that have not changed since a handover sent them.
    handed_over: BitSet,
    overflow: Overflow,
    /// The latest time seen. It never goes back.
    now: Micros,
}

impl Counters {
    /// A table of up to `capacity` counters. All sliding logs together may hold as many entries. The memory is reserved up
    /// front and touched on demand, so entries never move.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        let capacity = capacity.min(u32::MAX as usize);
        Self {
            entries: Vec::with_capacity(capacity),
            index: vec![HashTable::new(); 1 << u8::BITS],
            capacity,
            clock_hand: 0,
            sweep_batch: DEFAULT_SWEEP_BATCH,
            sliding_log_capacity: SlidingLogCapacity::new(capacity),
            leases: Leases::default(),
            reservations: Reservations::default(),
            unreplicated: BitSet::default(),
            handed_over: BitSet::default(),
            overflow: Overflow::default(),
            now: 0,
        }
    }

    /// Sets the number of entries that [`Self::sweep`] visits.
    pub fn set_sweep_batch(&mut self, entries: usize) {
        self.sweep_batch = entries;
    }

    /// The number of entries, including expired ones that have not been reused.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no counter was ever created.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether the sliding logs are at their entry limit, where a hit postpones the one before it.
    #[must_use]
    pub fn has_full_logs(&self) -> bool {
        self.sliding_log_capacity.is_full()
    }

    /// Decides all operations of a request atomically.
    pub fn decide(&mut self, ops: &[CounterOp], mode: DecisionMode, now: Micros) -> Decision {
        self.advance(now);
        if let DecisionMode::Commit(request) = mode {
            let is_one = |key| ops.iter().any(|op| op.key == key);
            self.reservations.remove(request, is_one);
        }
        let mut results = Vec::<OpResult>::with_capacity(ops.len());
        let mut slots = Vec::with_capacity(ops.len());
        for op in ops {
            let slot = self.find_or_insert(op.key, op.shard_key, &op.quota);
            // Operations of one descriptor never share a counter.
            let others = ops.partition_point(|other| other.descriptor < op.descriptor);
            let earlier = ops[..others].iter().zip(&results).zip(&slots);
            let same =
                earlier.filter(|((_, result), other)| **other == slot && result.is_within_limit);
            let pending_cost = same.fold(0_u32, |sum, ((op, _), _)| match op.action {
                Action::Consume | Action::ForceConsume => sum.saturating_add(op.cost),
                Action::Refund => sum,
            });
            results.push(match slot {
                Some(slot) => self.evaluate(slot, op, pending_cost),
                None => OpResult {
                    is_out_of_capacity: true,
                    source: Source::Counter,
                    ..OpResult::without_counter(false, 0, 0)
                },
            });
            slots.push(slot);
        }
        let mut pairs = ops.iter().zip(&results);
        let is_allowed = pairs.all(|(op, result)| {
            if planted!(ShadowRefuses) {
                return result.is_within_limit;
            }
            result.is_within_limit || op.is_shadow
        });
        let mut takes = is_allowed;
        if planted!(PartialConsume) {
            takes = true;
        }
        if let DecisionMode::Reserve(request) = mode
            && is_allowed
        {
            self.reserve(request, ops, &results);
        } else if takes && mode.consumes() {
            let ops = ops.iter().zip(&mut results).zip(slots);
            ops.for_each(|((op, result), slot)| self.apply(slot, op, result));
        }
        Decision {
            is_allowed,
            results,
        }
    }

    /// Frees the memory of expired sliding logs, one batch per call. Call it periodically.
    pub fn sweep(&mut self, now: Micros) {
        self.advance(now);
        for _ in 0..self.sweep_batch.min(self.entries.len()) {
            if self.sliding_log_capacity.is_empty() {
                return;
            }
            let at = self.advance_hand();
            let entry = &mut self.entries[at];
            if entry.expires_at <= self.now {
                entry.state.release(&mut self.sliding_log_capacity);
            }
        }
    }

    /// Adds hits that other members allowed, even beyond the limit.
    pub fn add_usage(&mut self, usage: &Usage, now: Micros) {
        self.advance(now);
        // If the table is full, this key is refused here anyway.
        if let Some(slot) = self.find_or_insert(usage.key, usage.shard_key, &usage.quota) {
            self.consume(slot, &usage.quota, usage.count);
        }
    }

    /// Recomputes the index and the withheld hits, for simulations.
    ///
    /// # Panics
    /// They differ from the counters, the leases or the reservations.
    pub fn audit(&self) {
        assert_eq!(
            self.index.iter().map(HashTable::len).sum::<usize>(),
            self.entries.len(),
            "the size of the index"
        );
        for (at, entry) in self.entries.iter().enumerate() {
            assert_eq!(self.find(entry.key), Some(at), "the index of a counter");
        }
        self.audit_leases();
        self.reservations.audit();
    }

    fn advance(&mut self, now: Micros) {
        self.now = self.now.max(now);
        self.expire_leases();
        self.reservations.expire(self.now);
    }

    /// The hits of a counter that are leased or reserved.
    fn withheld(&self, key: u128) -> u32 {
        self.leases
            .leased(key)
            .saturating_add(self.reservations.reserved(key))
    }

    fn consume(&mut self, slot: usize, quota: &Quota, cost: u32) {
        let (entry, now) = (&mut self.entries[slot], self.now);
        let count = entry.state.as_dyn_mut();
        count.advance(quota, now, &mut self.sliding_log_capacity);
        count.consume(quota, now, cost, &mut self.sliding_log_capacity);
        entry.expires_at = entry.expires_at.max(count.reset_at(quota));
        self.mark_changed(slot);
    }

    fn mark_changed(&mut self, slot: usize) {
        let entry = &self.entries[slot];
        let is_long = is_replicated_key(entry.key) && entry.shard_key != 0;
        if is_long {
            self.handed_over.remove(slot);
            if planted!(NoReplication) {
                return;
            }
            self.unreplicated.insert(slot);
        }
    }

    /// Evaluates an operation without consuming. `pending_cost` hits belong to earlier descriptors of the same request.
    fn evaluate(&mut self, slot: usize, op: &CounterOp, pending_cost: u32) -> OpResult {
        let (now, others) = (self.now, self.withheld(op.key));
        let (entry, quota) = (&mut self.entries[slot], &op.quota);
        entry
            .state
            .as_dyn_mut()
            .advance(quota, now, &mut self.sliding_log_capacity);
        let count = entry.state.as_dyn();
        let others = others.saturating_add(op.reserved);
        let remaining = count.remaining(quota, now);
        let remaining = remaining
            .saturating_sub(pending_cost)
            .saturating_sub(others);
        let cost = op.cost.max(1);
        let fits = op.action != Action::Consume || cost <= remaining;
        let needed = cost.saturating_add(pending_cost);
        let wait = match fits {
            true => Some(0),
            false => count
                .retry_after(quota, now, needed.saturating_add(others))
                // Leased and reserved hits may be back by then.
                .or_else(|| Some(count.retry_after(quota, now, needed)?.max(LEASE_EXPIRY))),
        };
        OpResult {
            is_within_limit: fits,
            remaining,
            reset_after: count.reset_at(quota).saturating_sub(now),
            retry_after: wait,
            delay: entry.state.delay(quota, now),
            is_out_of_capacity: false,
            source: Source::Counter,
        }
    }

    /// Applies an operation that is within its limit. A shadow counter thus counts only requests that it would have allowed.
    fn apply(&mut self, slot: Option<usize>, op: &CounterOp, result: &mut OpResult) {
        let Some(slot) = slot.filter(|_| result.is_within_limit) else {
            return;
        };
        let others = self.withheld(op.key).saturating_add(op.reserved);
        let (entry, quota, now) = (&mut self.entries[slot], &op.quota, self.now);
        let count = entry.state.as_dyn_mut();
        match op.action {
            Action::Consume => count.consume(quota, now, op.cost, &mut self.sliding_log_capacity),
            Action::Refund => count.refund(quota, op.cost, &mut self.sliding_log_capacity),
            Action::ForceConsume => {
                count.consume(quota, now, op.cost, &mut self.sliding_log_capacity);
                result.retry_after =
                    count.retry_after(quota, now, op.cost.min(quota.capacity()).max(1));
            }
        }
        let expires_at = count.reset_at(quota);
        result.remaining = count.remaining(quota, now).saturating_sub(others);
        result.reset_after = expires_at.saturating_sub(now);
        entry.expires_at = entry.expires_at.max(expires_at);
        self.mark_changed(slot);
    }

    fn find(&self, key: u128) -> Option<usize> {
        let is_match = |at: &u32| self.entries[*at as usize].key == key;
        let found = self.index[index_partition(key)].find(key as u64, is_match);
        found.map(|at| *at as usize)
    }

    /// Reserves the hits of a request that is allowed here.
    fn reserve(&mut self, request: u64, ops: &[CounterOp], results: &[OpResult]) {
        let has_room = self.reservations.has_room(ops.len());
        let pairs = ops.iter().zip(results).filter(|_| has_room);
        let held = pairs.filter(|(op, result)| {
            result.is_within_limit && op.action == Action::Consume && op.cost > 0
        });
        let held: Vec<_> = held.map(|(op, _)| (op.key, op.cost)).collect();
        if held.is_empty() {
            return;
        }
        for (key, _) in &held {
            // The entry must outlive the reservation.
            if let Some(at) = self.find(*key) {
                let entry = &mut self.entries[at];
                entry.expires_at = entry.expires_at.max(self.now + RESERVATION_TTL + 1);
            }
        }
        self.reservations.add(request, held, self.now);
    }

    /// Releases the reservations of a request that another owner refused.
    pub fn release(&mut self, request: u64, now: Micros) {
        self.advance(now);
        self.reservations.remove(request, |_| true);
    }

    /// The entry of a key, created if needed. `None` if the table is full or the key overflowed in a handover.
    fn find_or_insert(&mut self, key: u128, shard_key: u64, quota: &Quota) -> Option<usize> {
        // Pin the entry until the request is decided, so that a later operation cannot reuse it.
        let expires_at = self.now.saturating_add(1);
        if let Some(at) = self.find(key) {
            self.entries[at].expires_at = self.entries[at].expires_at.max(expires_at);
            return Some(at);
        }
        if self.overflow.may_contain(key, self.now) {
            return None;
        }
        self.insert(Entry {
            key,
            shard_key,
            expires_at,
            state: State::new(quota.algorithm),
        })
        .ok()
    }

    /// Inserts an entry for a new key, or returns it if the table is full.
    fn insert(&mut self, entry: Entry) -> Result<usize, Entry> {
        let key = entry.key;
        let at = match self.reclaim_expired() {
            Some(at) => {
                self.entries[at] = entry;
                at
            }
            None if self.entries.len() < self.capacity => {
                self.entries.push(entry);
                self.entries.len() - 1
            }
            None => return Err(entry),
        };
        let entries = &self.entries;
        self.index[index_partition(key)]
            .insert_unique(key as u64, at as u32, |at| entries[*at as usize].key as u64);
        Ok(at)
    }

    /// Finds an expired entry and removes it from the index.
    fn reclaim_expired(&mut self) -> Option<usize> {
        let tries = match self.entries.len() < self.capacity {
            true => PROBES_WITH_SPACE,
            false => PROBES_WHEN_FULL,
        };
        for _ in 0..tries.min(self.entries.len()) {
            let at = self.advance_hand();
            let entry = &mut self.entries[at];
            let mut is_live = entry.expires_at > self.now;
            if planted!(EvictsLiveCounter) {
                is_live = false;
            }
            if is_live {
                continue;
            }
            entry.state.release(&mut self.sliding_log_capacity);
            let is_match = |it: &u32| *it as usize == at;
            if let Ok(found) =
                self.index[index_partition(entry.key)].find_entry(entry.key as u64, is_match)
            {
                found.remove();
            }
            return Some(at);
        }
        None
    }

    fn advance_hand(&mut self) -> usize {
        let at = self.clock_hand;
        self.clock_hand = (at + 1) % self.entries.len();
        at
    }
}
