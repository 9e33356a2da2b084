//! The owner's side of quota leases: hits granted in advance to busy members, which then decide locally.
//!
//! Leased hits are unavailable to others. The spent part is counted when the lease is returned, and all of it if the lease
//! expires. A hit is thus never counted earlier than it was spent, and the total never exceeds what the algorithm allows.
//!
//! A holder keeps spending when the counter moves, and may not even learn of the move. So the lease is handed over too, and
//! counted when it ends: counted only at the handover, it would leave the window too soon. It is also counted at the
//! handover, for checkpoints and for recipients of older builds, which know no leases.

use std::collections::VecDeque;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::{Amount, Counters};
use crate::Micros;
use crate::planted::planted;

/// How long the holder may spend a lease, from the time it requested it.
pub const LOAN: Micros = 800_000;
/// When the owner expires a lease. This allows for a clock that runs 5 % faster, and for the return message.
pub const LOAN_ENDS: Micros = 1_050_000;
/// Leases at a time. Beyond this the owner decides every request itself.
pub(crate) const MOST_LOANS: usize = 1 << 16;
/// A lease is at most `remaining / (GRANT_DIVISOR * members)`, so that at most half the limit is ever refused early.
const PART: u32 = 4;

/// A granted lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lent {
    /// The leased hits.
    pub count: u32,
    /// The hits that the counter has left besides these.
    pub remaining: u32,
    /// Time until the full quota is available again.
    pub fresh_in: Micros,
}

/// All granted leases. Clients cannot choose keys or numbers, so a fixed hash seed is safe.
#[derive(Debug, Default)]
pub struct Loans {
    by_number: HashMap<u64, Amount, FixedState>,
    by_key: HashMap<u128, u32, FixedState>,
    /// Expiry times, earliest first. May include leases that were returned.
    ends: VecDeque<(Micros, u64)>,
    /// Leases queued for handover, with their numbers.
    pub leaving: Vec<(u64, Amount)>,
}

impl Loans {
    /// The leased hits of a counter.
    pub fn of(&self, key: u128) -> u32 {
        match self.by_key.is_empty() {
            true => 0,
            false => self.by_key.get(&key).copied().unwrap_or(0),
        }
    }

    fn add(&mut self, number: u64, mut amount: Amount, now: Micros) {
        let lent = self.by_key.entry(amount.key).or_default();
        // Counts that arrive in a handover are unchecked, and their sum could overflow.
        amount.count = amount.count.min(u32::MAX - *lent);
        *lent += amount.count;
        self.by_number.insert(number, amount);
        self.ends.push_back((now + LOAN_ENDS, number));
    }

    fn remove(&mut self, number: u64) -> Option<Amount> {
        let loan = self.by_number.remove(&number)?;
        if let Some(lent) = self.by_key.get_mut(&loan.key) {
            *lent -= loan.count;
            if *lent == 0 {
                self.by_key.remove(&loan.key);
            }
        }
        Some(loan)
    }
}

impl Counters {
    /// Grants the wanted hits, capped at one member's share. Returns `None` if that is 0, or if `number` is in use.
    pub fn lend(
        &mut self,
        number: u64,
        wanted: &Amount,
        members: u32,
        now: Micros,
    ) -> Option<Lent> {
        self.go_on(now);
        let (key, quota) = (wanted.key, &wanted.quota);
        let is_asked_again = self.loans.by_number.contains_key(&number);
        if is_asked_again || self.loans.ends.len() >= MOST_LOANS {
            return None;
        }
        let (slot, others) = (self.slot(key, wanted.root, quota)?, self.withheld(key));
        let (entry, now) = (&mut self.entries[slot], self.now);
        entry.state.count_mut().advance(quota, now, &mut self.room);
        let count = entry.state.count();
        let free = count.free(quota, now).saturating_sub(others);
        let part = free / PART.saturating_mul(members.max(1));
        let lends = Amount {
            count: wanted.count.min(part),
            ..*wanted
        };
        if lends.count == 0 {
            return None;
        }
        // The entry must outlive the lease.
        entry.fresh_at = entry.fresh_at.max(now + LOAN_ENDS + 1);
        let fresh_in = count.fresh_at(quota).saturating_sub(now);
        self.loans.add(number, lends, now);
        Some(Lent {
            count: lends.count,
            remaining: free - lends.count,
            fresh_in,
        })
    }

    /// Ends a lease and counts its `spent` hits. Does nothing if the lease has already expired.
    pub fn returned(&mut self, number: u64, spent: u32, now: Micros) {
        self.go_on(now);
        self.end_loan(number, spent);
    }

    /// Takes over a lease that the previous owner granted. Up to `MAX_LEASES` fit in addition to this member's own.
    pub(super) fn inherit_loan(&mut self, number: u64, loan: Amount) {
        if self.loans.by_number.contains_key(&number) || self.loans.ends.len() >= 2 * MOST_LOANS {
            return;
        }
        let ends = self.now + LOAN_ENDS + 1;
        let Some(slot) = self.slot(loan.key, loan.root, &loan.quota) else {
            return self
                .unplaced
                .add(loan.key, ends.saturating_add(loan.quota.length()));
        };
        self.entries[slot].fresh_at = self.entries[slot].fresh_at.max(ends);
        self.loans.add(number, loan, self.now);
    }

    /// Counts the selected leases as fully spent, and queues them for handover.
    pub(super) fn end_loans_of(&mut self, is_one: impl Fn(&Amount) -> bool) {
        if planted!(LoansStayBehind) {
            return;
        }
        let loans = self.loans.by_number.iter();
        let ending = loans.filter(|(_, amount)| is_one(amount));
        let mut ending: Vec<_> = ending.map(|(number, loan)| (*number, *loan)).collect();
        ending.sort_unstable_by_key(|(number, _)| *number);
        for (number, _) in &ending {
            self.end_loan(*number, u32::MAX);
        }
        self.loans.leaving = ending;
    }

    pub(super) fn end_loans(&mut self) {
        while let Some((ends, number)) = self.loans.ends.front().copied()
            && ends <= self.now
        {
            self.loans.ends.pop_front();
            let spent = if planted!(SilentLoansAreFree) {
                0
            } else {
                u32::MAX
            };
            self.end_loan(number, spent);
        }
    }

    fn end_loan(&mut self, number: u64, spent: u32) {
        let Some(loan) = self.loans.remove(number) else {
            return;
        };
        if let Some(slot) = self.find(loan.key) {
            self.take(slot, &loan.quota, spent.min(loan.count));
        }
    }
}
