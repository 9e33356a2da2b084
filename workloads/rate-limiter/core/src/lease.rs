//! The holder's side of quota leases. A member decides locally while its lease lasts, and otherwise forwards to the owner.
//!
//! A member requests a lease when it forwards twice for one counter within the lease duration. It asks for twice the hits seen
//! since its last request. Unspent hits are returned at expiry.

#[cfg(test)]
mod tests;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::counters::MOST_LOANS;
use crate::planted::planted;
use crate::{Act, Amount, Claim, Finding, LOAN, Lent, Micros, Purpose, Source};

/// A message to a counter's owner. Loss, delay or duplication can only cause early refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plea {
    /// Requests a lease.
    Borrow {
        /// The lease's unique number.
        number: u64,
        /// The counter and the hits wanted.
        wanted: Amount,
    },
    /// Returns the unspent part of a lease.
    Return {
        /// The lease's number.
        number: u64,
        /// Selects the owner.
        root: u64,
        /// The hits that were spent.
        spent: u32,
    },
}

/// This member's lease state for one counter.
#[derive(Debug)]
struct Purse {
    root: u64,
    number: u64,
    /// When the lease was requested. Its duration runs from here, however late the grant arrives.
    asked: Micros,
    /// `None` until a grant arrives.
    lent: Option<Lent>,
    is_awaited: bool,
    spent: u32,
    /// Hits since `requested_at`, whether decided here or by the owner.
    used: u32,
}

/// The leases that a member holds on other members' counters.
#[derive(Debug)]
pub struct Purses {
    /// By counter key. Clients cannot choose keys, so a fixed hash seed is safe.
    purses: HashMap<u128, Purse, FixedState>,
    last: u64,
}

impl Purse {
    /// Tracks a counter that has no lease yet.
    fn of(claim: &Claim, now: Micros) -> Self {
        Self {
            root: claim.root,
            number: 0,
            asked: now,
            lent: None,
            is_awaited: false,
            spent: 0,
            used: claim.cost,
        }
    }

    fn has_ended(&self, now: Micros) -> bool {
        self.asked + LOAN <= now && !planted!(LoansNeverEnd)
    }

    fn spend(&mut self, claim: &Claim, now: Micros) -> Option<Finding> {
        let lent = self.lent.filter(|_| !self.has_ended(now))?;
        let left = lent.count - self.spent;
        if claim.act != Act::Take || claim.cost.max(1) > left {
            return None;
        }
        self.spent += claim.cost;
        self.used = self.used.saturating_add(claim.cost);
        Some(Finding {
            fits: true,
            remaining: lent.remaining.saturating_add(left - claim.cost),
            fresh_in: lent.fresh_in,
            wait: Some(0),
            delay: 0,
            is_crowded_out: false,
            source: Source::Loan(now.saturating_sub(self.asked)),
        })
    }

    fn undo(&mut self, claim: &Claim) {
        self.spent -= claim.cost;
        self.used -= claim.cost.min(self.used);
    }

    fn back(&mut self) -> Option<Plea> {
        self.lent.take().map(|_| Plea::Return {
            number: self.number,
            root: self.root,
            spent: self.spent,
        })
    }
}

impl Purses {
    /// Creates an empty cache. Lease numbers count up from `random_start`.
    #[must_use]
    pub fn new(drawn: u64) -> Self {
        Self {
            purses: HashMap::default(),
            last: drawn,
        }
    }

    /// Decides claims from leases, all or nothing. Returns `None` unless the leases cover all of them.
    pub fn spend(
        &mut self,
        claims: &[Claim],
        purpose: Purpose,
        now: Micros,
    ) -> Option<Vec<Finding>> {
        let mut findings = Vec::with_capacity(claims.len());
        for claim in claims {
            let purse = self.purses.get_mut(&claim.key);
            match purse.and_then(|purse| purse.spend(claim, now)) {
                Some(finding) => findings.push(finding),
                None => break,
            }
        }
        let is_whole = findings.len() == claims.len();
        if !is_whole || !purpose.counts() {
            self.undo(&claims[..findings.len()]);
        }
        is_whole.then_some(findings)
    }

    fn undo(&mut self, claims: &[Claim]) {
        for claim in claims {
            if let Some(purse) = self.purses.get_mut(&claim.key) {
                purse.undo(claim);
            }
        }
    }

    /// Records that a claim went to the owner. Returns the lease requests to send to it.
    pub fn missed(&mut self, claim: &Claim, now: Micros) -> Vec<Plea> {
        let Some(purse) = self.purses.get_mut(&claim.key) else {
            if self.purses.len() < MOST_LOANS {
                self.purses.insert(claim.key, Purse::of(claim, now));
            }
            return Vec::new();
        };
        purse.used = purse.used.saturating_add(claim.cost);
        // Do not repeat a pending request: the owner may have nothing to grant.
        if purse.is_awaited && !purse.has_ended(now) {
            return Vec::new();
        }
        self.last = self.last.wrapping_add(1);
        let back = purse.back();
        let next = Purse {
            number: self.last,
            is_awaited: true,
            ..Purse::of(claim, now)
        };
        let wanted = Amount {
            key: claim.key,
            root: claim.root,
            quota: claim.quota,
            count: std::mem::replace(purse, next).used.saturating_mul(2),
        };
        let borrow = Plea::Borrow {
            number: self.last,
            wanted,
        };
        back.into_iter().chain([borrow]).collect()
    }

    /// Stores a grant, unless it is unexpected or late.
    pub fn lent(&mut self, number: u64, key: u128, lent: Lent, now: Micros) {
        let purse = self.purses.get_mut(&key);
        let purse = purse.filter(|it| it.is_awaited && it.number == number && !it.has_ended(now));
        if let Some(purse) = purse {
            (purse.lent, purse.is_awaited) = (Some(lent), false);
        }
    }

    /// Drops expired leases. Returns the `Return` messages for their owners.
    pub fn tidy(&mut self, now: Micros) -> Vec<Plea> {
        let mut back = Vec::new();
        self.purses.retain(|_, purse| {
            let has_ended = purse.has_ended(now);
            if has_ended {
                back.extend(purse.back());
            }
            !has_ended
        });
        back
    }
}
