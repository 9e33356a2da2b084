//! What the owner of a counter lends ahead to members that are asked often, so that these decide alone.
//!
//! What is lent is nobody else's, and counts as taken when it comes back or ends: at its end all of it, since nobody knows. So
//! it never counts for a shorter time than if it had been taken here when it was spent, and together no more go on than the
//! algorithm allows.
//!
//! Who has a loan goes on spending it when the counter changes hands, and may not even hear of that. So it is handed over too, and
//! counts when it ends: counted only at the hand-over it left the window too soon (seed 7348). It does count then as well, for the
//! disk and for an heir of an older build, which know of no loans.

use std::collections::VecDeque;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::{Amount, Counters};
use crate::Micros;
use crate::planted::planted;

/// For how long a member spends what it was lent, from when it asked.
pub const LOAN: Micros = 800_000;
/// How long the owner leaves it to him, on a clock that runs up to 5 % faster: what is left must have come back by then.
pub const LOAN_ENDS: Micros = 1_050_000;
/// Loans at a time. Beyond these the owner decides on each request.
pub(crate) const MOST_LOANS: usize = 1 << 16;
/// Such a part of what is left, shared out among the members, is lent at once: so no more than half is ever refused early.
const PART: u32 = 4;

/// What is lent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lent {
    /// How many requests.
    pub count: u32,
    /// How many more the counter has left.
    pub remaining: u32,
    /// How long until it is as if nothing had ever been taken.
    pub fresh_in: Micros,
}

/// All that is lent. Keys and numbers are drawn by members, so that nobody can make the maps slow.
#[derive(Debug, Default)]
pub struct Loans {
    by_number: HashMap<u64, Amount, FixedState>,
    by_key: HashMap<u128, u32, FixedState>,
    /// When they end, the first in front; some are back by then.
    ends: VecDeque<(Micros, u64)>,
    /// Those that are to be handed over, each behind its number.
    pub leaving: Vec<(u64, Amount)>,
}

impl Loans {
    /// How many requests of a counter are lent.
    pub fn of(&self, key: u128) -> u32 {
        match self.by_key.is_empty() {
            true => 0,
            false => self.by_key.get(&key).copied().unwrap_or(0),
        }
    }

    fn add(&mut self, number: u64, mut amount: Amount, now: Micros) {
        let lent = self.by_key.entry(amount.key).or_default();
        // Of what another hands over nobody has checked the sum.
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
    /// Lends so many, or as many as one of so many members can have; none where that is nothing. No number is used twice.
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
        // It is nobody else's before the loan has ended.
        entry.fresh_at = entry.fresh_at.max(now + LOAN_ENDS + 1);
        let fresh_in = count.fresh_at(quota).saturating_sub(now);
        self.loans.add(number, lends, now);
        Some(Lent {
            count: lends.count,
            remaining: free - lends.count,
            fresh_in,
        })
    }

    /// A loan is back, of which so many were spent. One that has ended was counted, and nothing changes.
    pub fn returned(&mut self, number: u64, spent: u32, now: Micros) {
        self.go_on(now);
        self.end_loan(number, spent);
    }

    /// Takes over what another had lent. As many as it can lend itself have room beside its own.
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

    /// All that is lent of some counters counts as spent, and is to be handed over.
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
