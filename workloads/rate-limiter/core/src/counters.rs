//! The counters, in bounded memory. One that still counts something never makes way for another: its owner would begin a
//! second budget. So when all are in use, who has none is refused.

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

/// So many counters are looked at for one that can be used again, while there is room for more.
const FEW: usize = 2;
/// The same, when there is none.
const MANY: usize = 64;
/// So many are tidied at a time.
const TIDIED: usize = 4096;

/// What a request would have of one counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Of which part of the request, in ascending order.
    pub ask: usize,
    /// By which rule; none where the request brought its own limit.
    pub rule: Option<usize>,
    /// Which counter: a number that no other has, whoever looks for one.
    pub key: u128,
    /// Counters of one root have one owner, who decides on them together.
    pub root: u64,
    /// What the counter allows.
    pub quota: Quota,
    /// How many requests it counts for.
    pub cost: u32,
    /// What is done with them.
    pub act: Act,
    /// Whether it only counts, and never refuses.
    pub is_shadow: bool,
    /// How the members that keep the limit together go about it.
    pub sharing: Sharing,
    /// So many are left to those who cannot be heard.
    pub reserved: u32,
    /// What is said while its owner cannot be asked.
    pub on_partition: OnPartition,
}

/// So many requests of one counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Amount {
    /// Which.
    pub key: u128,
    /// By which its owner is found.
    pub root: u64,
    /// What it allows.
    pub quota: Quota,
    /// How many.
    pub count: u32,
}

/// How members keep a limit together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Sharing {
    /// Each counter has an owner, who decides on every request.
    #[default]
    Owner,
    /// He lends some ahead to members that are asked often, and these decide alone as long as they have any.
    Lease,
    /// Each member decides alone, and tells the others afterwards.
    Gossip,
}

/// What is said while the owner of a counter cannot be asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum OnPartition {
    /// Each member lets its share of the limit through.
    #[default]
    Local,
    /// Nothing goes on.
    Deny,
    /// Everything does.
    Allow,
}

/// What is done with a counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Act {
    /// Takes; with a cost of 0 it asks whether one might go on, and takes nothing.
    #[default]
    Take,
    /// Gives back what was taken for nothing.
    GiveBack,
    /// Takes unconditionally, even beyond the limit. See [`crate::Overdraft`].
    Charge,
}

/// What is wanted of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// That it counts.
    Decide,
    /// To see what it would be.
    Explain,
    /// That what it needs is set aside for the request of this number, which others decide on as well.
    Reserve(u64),
    /// That it counts, and takes what was set aside for that one.
    Commit(u64),
}

impl Purpose {
    /// Whether what is allowed is taken.
    #[must_use]
    pub fn counts(self) -> bool {
        matches!(self, Self::Decide | Self::Commit(_))
    }
}

/// What became of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Whether the counter allows it.
    pub fits: bool,
    /// How many more may go on now, after this request.
    pub remaining: u32,
    /// How long until it is as if nothing had ever been taken.
    pub fresh_in: Micros,
    /// How long until the counter allows it; never, where it is more than it ever allows.
    pub wait: Option<Micros>,
    /// How long the request is to wait before it goes on.
    pub delay: Micros,
    /// Whether it was refused since all counters were in use.
    pub is_crowded_out: bool,
    /// What it was decided by.
    pub source: Source,
}

/// What a claim was decided by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// The one counter that there is.
    #[default]
    Counter,
    /// What the owner lent so long ago.
    Loan(Micros),
    /// What the others told: all that they let through until then, so long ago.
    Hearsay(Micros),
    /// What the rule says for when the others cannot be asked.
    Alone,
    /// The same, and a counter of which something was lost that may count for so long.
    Doubt(Micros),
}

impl Finding {
    /// Of a claim on which no counter decides.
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

/// Whether a request may go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// Whether all that can refuse allow it. If not, nothing was taken from any.
    pub is_allowed: bool,
    /// What became of each claim, in their order.
    pub findings: Vec<Finding>,
}

/// A line of a processor's cache.
#[derive(Debug)]
struct Entry {
    key: u128,
    /// By which its owner is found; 0, where it is only this member's affair.
    root: u64,
    /// From when on another may have it.
    fresh_at: Micros,
    state: State,
}

/// Which part of the index has a key. One table of the full size would miss the processor's cache for every key, however few there
/// are; one that grows would make a request wait until a million have moved.
fn part(key: u128) -> usize {
    usize::from((key >> u64::BITS) as u8)
}

/// The counters.
#[derive(Debug)]
pub struct Counters {
    entries: Vec<Entry>,
    /// By key, their places in `entries`: see [`part`].
    index: Vec<HashTable<u32>>,
    most: usize,
    /// The next that is looked at for one that can be used again.
    hand: usize,
    room: Room,
    loans: Loans,
    holds: Holds,
    /// Those that whoever has them next has not heard of.
    untold: Marks,
    unplaced: Unplaced,
    /// The latest time that was told.
    now: Micros,
}

impl Counters {
    /// At most so many. Logs may remember as many requests together. Their memory is asked for at once, and used when it is
    /// needed: none is ever moved.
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

    /// How many there are: in use, or not looked at since.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there was never a request.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Decides on all claims of a request at once.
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
            // Within one ask no two claims have one counter.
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

    /// Gives back what logs hold that nobody asks for any more: a few at a time, now and then.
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

    /// Counts what others let through, though it be more than the limit.
    pub fn count(&mut self, amount: &Amount, now: Micros) {
        self.go_on(now);
        // Who has no counter here while all are in use is refused here anyway.
        if let Some(slot) = self.slot(amount.key, amount.root, &amount.quota) {
            self.take(slot, &amount.quota, amount.count);
        }
    }

    fn go_on(&mut self, now: Micros) {
        self.now = self.now.max(now);
        self.end_loans();
        self.holds.end(self.now);
    }

    /// So many of a counter are lent or set aside.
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

    /// So many were promised to earlier parts of the request.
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
                // What others have may be back then.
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

    /// Takes what fits: a shadow's counter tells of those that would have gone on.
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

    /// The counter of a key: its own, or one that it has from now on.
    fn slot(&mut self, key: u128, root: u64, quota: &Quota) -> Option<usize> {
        // Whoever is looked at keeps it until the request is decided: a later claim must not get the same.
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

    /// Of a key that has none. It comes back when all are in use.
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

    /// A counter that is as new, and no longer in the index.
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
