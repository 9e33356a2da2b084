//! The counter table, in bounded memory. A live counter is never evicted, because its client would get a fresh limit. When
//! the table is full, requests that need a new counter are refused.

mod handover;
mod holds;
mod loans;
mod marks;
#[cfg(test)]
mod tests;
mod unplaced;

use hashbrown::HashTable;
use serde::Serialize;

use crate::planted::planted;
use crate::ring::outlives_its_owner;
use crate::state::{Room, State};
use crate::{Micros, Quota};

use holds::Holds;
use loans::Loans;
use marks::Marks;
use unplaced::Unplaced;

pub use holds::HOLD;
pub use loans::{LOAN, LOAN_ENDS, Lent};

pub(crate) use loans::MOST_LOANS;

/// Entries probed for an expired one before the table grows.
const FEW: usize = 2;
/// Entries probed for an expired one when the table is full.
const MANY: usize = 64;
/// Entries visited per sweep.
const TIDIED: usize = 4096;

/// One request's demand on one counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The index of the descriptor. A request's claims are sorted by it.
    pub ask: usize,
    /// The index of the rule. `None` for a limit override.
    pub rule: Option<usize>,
    /// The counter's key: a keyed hash, so clients cannot construct collisions.
    pub key: u128,
    /// Selects the owner. Counters with the same shard key have one owner, which decides them atomically.
    pub root: u64,
    /// The counter's limit.
    pub quota: Quota,
    /// The number of hits.
    pub cost: u32,
    /// Whether the hits are consumed, refunded or charged.
    pub act: Act,
    /// Shadow mode: the claim is counted but never refuses the request.
    pub is_shadow: bool,
    /// How members share the limit.
    pub sharing: Sharing,
    /// Hits held back for members that are unreachable.
    pub reserved: u32,
    /// The behaviour while the owner is unreachable.
    pub on_partition: OnPartition,
}

/// A number of hits on one counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Amount {
    /// The counter's key.
    pub key: u128,
    /// Selects the counter's owner.
    pub root: u64,
    /// The counter's limit.
    pub quota: Quota,
    /// The number of hits.
    pub count: u32,
}

/// How members share a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Sharing {
    /// Each counter has one owner, which decides every request.
    #[default]
    Owner,
    /// The owner leases quota to busy members, which decide locally until it is spent.
    Lease,
    /// Each member decides locally and reports its usage to the others afterwards.
    Gossip,
}

/// The behaviour while a counter's owner is unreachable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum OnPartition {
    /// Local fallback: each member allows its share of the limit.
    #[default]
    Local,
    /// Refuses every request.
    Deny,
    /// Allows every request.
    Allow,
}

/// What a claim does to its counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Act {
    /// Consumes the hits. A cost of 0 checks whether one hit would be allowed, and consumes nothing.
    #[default]
    Take,
    /// Returns hits that were consumed earlier (Envoy's negative hits).
    GiveBack,
    /// Consumes unconditionally, even beyond the limit. See [`crate::Overdraft`].
    Charge,
}

/// Whether a decision consumes quota, reserves it or only reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Consumes the hits if the request is allowed.
    Decide,
    /// A dry run: consumes nothing.
    Explain,
    /// Phase one of a two-phase reservation: reserves the hits under this number.
    Reserve(u64),
    /// Phase two: consumes the hits reserved under this number.
    Commit(u64),
}

impl Purpose {
    /// Whether an allowed request consumes quota.
    #[must_use]
    pub fn counts(self) -> bool {
        matches!(self, Self::Decide | Self::Commit(_))
    }
}

/// The result of one claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Whether the counter allows the claim.
    pub fits: bool,
    /// The hits left after this request.
    pub remaining: u32,
    /// Time until the full quota is available again.
    pub fresh_in: Micros,
    /// Time until the counter allows the claim. `None` if the cost exceeds the counter's capacity.
    pub wait: Option<Micros>,
    /// Leaky bucket: how long the caller should delay the request.
    pub delay: Micros,
    /// Whether the claim was refused because the counter table was full.
    pub is_crowded_out: bool,
    /// The state that the result is based on.
    pub source: Source,
}

/// The state that a claim was decided on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// The authoritative counter at its owner.
    #[default]
    Counter,
    /// A lease of this age.
    Loan(Micros),
    /// Gossip that includes all peers' usage up to this long ago.
    Hearsay(Micros),
    /// The rule's `onPartition`, because other members are unreachable.
    Alone,
    /// The rule's `onPartition` and a counter that may lack lost usage for this much longer.
    Doubt(Micros),
}

impl Finding {
    /// A local fallback result that no counter decided.
    #[must_use]
    pub fn without_counter(fits: bool, remaining: u32, wait: Micros) -> Self {
        Self {
            fits,
            remaining,
            fresh_in: 0,
            wait: Some(wait),
            delay: 0,
            is_crowded_out: false,
            source: Source::Alone,
        }
    }
}

/// The verdict on a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Whether every enforcing claim is within its limit. If not, nothing was consumed.
    pub is_allowed: bool,
    /// The result of each claim, in order.
    pub findings: Vec<Finding>,
}

/// One counter. It occupies one CPU cache line.
#[derive(Debug)]
struct Entry {
    key: u128,
    /// Selects the owner. 0 for a counter that is local to this member.
    root: u64,
    /// From this time on the entry may be reused.
    fresh_at: Micros,
    state: State,
}

/// The index partition of a key. One preallocated table would cause a cache miss per lookup even with few keys, and one
/// growing table would stall a request while a million keys are rehashed.
fn part(key: u128) -> usize {
    usize::from((key >> u64::BITS) as u8)
}

/// A bounded table of counters.
#[derive(Debug)]
pub struct Counters {
    entries: Vec<Entry>,
    /// Maps keys to positions in `entries`. See [`index_partition`].
    index: Vec<HashTable<u32>>,
    most: usize,
    /// The next entry to probe for expiry.
    hand: usize,
    room: Room,
    loans: Loans,
    holds: Holds,
    /// Entries that changed since they were last replicated.
    untold: Marks,
    unplaced: Unplaced,
    /// The latest time seen. It never goes back.
    now: Micros,
}

impl Counters {
    /// A table of up to `capacity` counters. All sliding logs together may hold as many entries. The memory is reserved up
    /// front and touched on demand, so entries never move.
    #[must_use]
    pub fn new(most: usize) -> Self {
        let most = most.min(u32::MAX as usize);
        Self {
            entries: Vec::with_capacity(most),
            index: vec![HashTable::new(); 1 << u8::BITS],
            most,
            hand: 0,
            room: Room::new(most),
            loans: Loans::default(),
            holds: Holds::default(),
            untold: Marks::default(),
            unplaced: Unplaced::default(),
            now: 0,
        }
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

    /// Decides all claims of a request atomically.
    pub fn decide(&mut self, claims: &[Claim], purpose: Purpose, now: Micros) -> Decision {
        self.go_on(now);
        if let Purpose::Commit(request) = purpose {
            let is_one = |key| claims.iter().any(|claim| claim.key == key);
            self.holds.remove(request, is_one);
        }
        let mut findings = Vec::<Finding>::with_capacity(claims.len());
        let mut slots = Vec::with_capacity(claims.len());
        for claim in claims {
            let slot = self.slot(claim.key, claim.root, &claim.quota);
            // Claims of one descriptor never share a counter.
            let others = claims.partition_point(|other| other.ask < claim.ask);
            let earlier = claims[..others].iter().zip(&findings).zip(&slots);
            let same = earlier.filter(|((_, finding), other)| **other == slot && finding.fits);
            let promised = same.fold(0_u32, |sum, ((claim, _), _)| match claim.act {
                Act::Take | Act::Charge => sum.saturating_add(claim.cost),
                Act::GiveBack => sum,
            });
            findings.push(match slot {
                Some(slot) => self.look(slot, claim, promised),
                None => Finding {
                    is_crowded_out: true,
                    source: Source::Counter,
                    ..Finding::without_counter(false, 0, 0)
                },
            });
            slots.push(slot);
        }
        let mut judged = claims.iter().zip(&findings);
        let is_allowed = judged
            .all(|(claim, finding)| finding.fits || claim.is_shadow && !planted!(ShadowRefuses));
        let takes = is_allowed || planted!(TakesInPart);
        if let Purpose::Reserve(request) = purpose
            && is_allowed
        {
            self.hold(request, claims, &findings);
        } else if takes && purpose.counts() {
            let claims = claims.iter().zip(&mut findings).zip(slots);
            claims.for_each(|((claim, finding), slot)| self.settle(slot, claim, finding));
        }
        Decision {
            is_allowed,
            findings,
        }
    }

    /// Frees the memory of expired sliding logs, one batch per call. Call it periodically.
    pub fn tidy(&mut self, now: Micros) {
        self.go_on(now);
        for _ in 0..TIDIED.min(self.entries.len()) {
            if self.room.is_empty() {
                return;
            }
            let at = self.turn();
            let entry = &mut self.entries[at];
            if entry.fresh_at <= self.now {
                entry.state.release(&mut self.room);
            }
        }
    }

    /// Adds hits that other members allowed, even beyond the limit.
    pub fn count(&mut self, amount: &Amount, now: Micros) {
        self.go_on(now);
        // If the table is full, this key is refused here anyway.
        if let Some(slot) = self.slot(amount.key, amount.root, &amount.quota) {
            self.take(slot, &amount.quota, amount.count);
        }
    }

    fn go_on(&mut self, now: Micros) {
        self.now = self.now.max(now);
        self.end_loans();
        self.holds.end(self.now);
    }

    /// The hits of a counter that are leased or reserved.
    fn withheld(&self, key: u128) -> u32 {
        self.loans.of(key).saturating_add(self.holds.of(key))
    }

    fn take(&mut self, slot: usize, quota: &Quota, cost: u32) {
        let (entry, now) = (&mut self.entries[slot], self.now);
        let count = entry.state.count_mut();
        count.advance(quota, now, &mut self.room);
        count.take(quota, now, cost, &mut self.room);
        entry.fresh_at = entry.fresh_at.max(count.fresh_at(quota));
        self.changed(slot);
    }

    fn changed(&mut self, slot: usize) {
        let entry = &self.entries[slot];
        let is_long = outlives_its_owner(entry.key) && entry.root != 0;
        if is_long && !planted!(DiesWithItsOwner) {
            self.untold.add(slot);
        }
    }

    /// Evaluates a claim without consuming. `promised` hits belong to earlier descriptors of the same request.
    fn look(&mut self, slot: usize, claim: &Claim, promised: u32) -> Finding {
        let (now, others) = (self.now, self.withheld(claim.key));
        let (entry, quota) = (&mut self.entries[slot], &claim.quota);
        entry.state.count_mut().advance(quota, now, &mut self.room);
        let count = entry.state.count();
        let others = others.saturating_add(claim.reserved);
        let remaining = count.free(quota, now);
        let remaining = remaining.saturating_sub(promised).saturating_sub(others);
        let cost = claim.cost.max(1);
        let fits = claim.act != Act::Take || cost <= remaining;
        let needed = cost.saturating_add(promised);
        let wait = match fits {
            true => Some(0),
            false => count
                .wait(quota, now, needed.saturating_add(others))
                // Leased and reserved hits may be back by then.
                .or_else(|| Some(count.wait(quota, now, needed)?.max(LOAN_ENDS))),
        };
        Finding {
            fits,
            remaining,
            fresh_in: count.fresh_at(quota).saturating_sub(now),
            wait,
            delay: entry.state.delay(quota, now),
            is_crowded_out: false,
            source: Source::Counter,
        }
    }

    /// Applies a claim that is within its limit. A shadow counter thus counts only requests that it would have allowed.
    fn settle(&mut self, slot: Option<usize>, claim: &Claim, finding: &mut Finding) {
        let Some(slot) = slot.filter(|_| finding.fits) else {
            return;
        };
        let others = self.withheld(claim.key).saturating_add(claim.reserved);
        let (entry, quota, now) = (&mut self.entries[slot], &claim.quota, self.now);
        let count = entry.state.count_mut();
        match claim.act {
            Act::Take => count.take(quota, now, claim.cost, &mut self.room),
            Act::GiveBack => count.give_back(quota, claim.cost, &mut self.room),
            Act::Charge => {
                count.take(quota, now, claim.cost, &mut self.room);
                finding.wait = count.wait(quota, now, claim.cost.min(quota.most()).max(1));
            }
        }
        let fresh_at = count.fresh_at(quota);
        finding.remaining = count.free(quota, now).saturating_sub(others);
        finding.fresh_in = fresh_at.saturating_sub(now);
        entry.fresh_at = entry.fresh_at.max(fresh_at);
        self.changed(slot);
    }

    fn find(&self, key: u128) -> Option<usize> {
        let is_it = |at: &u32| self.entries[*at as usize].key == key;
        let found = self.index[part(key)].find(key as u64, is_it);
        found.map(|at| *at as usize)
    }

    /// The entry of a key, created if needed. `None` if the table is full or the key overflowed in a handover.
    fn slot(&mut self, key: u128, root: u64, quota: &Quota) -> Option<usize> {
        // Pin the entry until the request is decided, so that a later claim cannot reuse it.
        let fresh_at = self.now.saturating_add(1);
        if let Some(at) = self.find(key) {
            self.entries[at].fresh_at = self.entries[at].fresh_at.max(fresh_at);
            return Some(at);
        }
        if self.unplaced.has(key, self.now) {
            return None;
        }
        self.put(Entry {
            key,
            root,
            fresh_at,
            state: State::new(quota.algorithm),
        })
        .ok()
    }

    /// Inserts an entry for a new key, or returns it if the table is full.
    fn put(&mut self, entry: Entry) -> Result<usize, Entry> {
        let key = entry.key;
        let at = match self.used_again() {
            Some(at) => {
                self.entries[at] = entry;
                at
            }
            None if self.entries.len() < self.most => {
                self.entries.push(entry);
                self.entries.len() - 1
            }
            None => return Err(entry),
        };
        let entries = &self.entries;
        self.index[part(key)]
            .insert_unique(key as u64, at as u32, |at| entries[*at as usize].key as u64);
        Ok(at)
    }

    /// Finds an expired entry and removes it from the index.
    fn used_again(&mut self) -> Option<usize> {
        let tries = match self.entries.len() < self.most {
            true => FEW,
            false => MANY,
        };
        for _ in 0..tries.min(self.entries.len()) {
            let at = self.turn();
            let entry = &mut self.entries[at];
            if entry.fresh_at > self.now && !planted!(EvictsWhatCounts) {
                continue;
            }
            entry.state.release(&mut self.room);
            let is_it = |it: &u32| *it as usize == at;
            if let Ok(found) = self.index[part(entry.key)].find_entry(entry.key as u64, is_it) {
                found.remove();
            }
            return Some(at);
        }
        None
    }

    fn turn(&mut self) -> usize {
        let at = self.hand;
        self.hand = (at + 1) % self.entries.len();
        at
    }
}
