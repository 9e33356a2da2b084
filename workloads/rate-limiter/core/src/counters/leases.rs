//! Grants the RateLimiter's quota leases. The member that owns a counter lends part of the remaining quota to a busy member for a
//! short time, so that it can allow requests without a round trip.
//!
//! Leased hits are unavailable to others. The spent part is counted when the lease is returned, and all of it if the lease
//! expires. A hit is thus never counted earlier than it was spent, and the total never exceeds what the algorithm allows.
//!
//! A holder keeps spending when the counter moves, and may not even learn of the move. So the lease is handed over too, and
//! counted when it ends: counted only at the handover, it would leave the window too soon. It is also counted at the
//! handover, for checkpoints.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::lease_table::{LEASE_EXPIRY, LeaseGrant, MAX_LEASES};
use super::{Counters, Usage};
use crate::Micros;
use crate::planted::planted;

/// A lease is at most `remaining / (GRANT_DIVISOR * members)`, so that at most half the limit is ever refused early.
const GRANT_DIVISOR: u32 = 4;

impl Counters {
    /// Grants the wanted hits, capped by `GRANT_DIVISOR`. Returns `None` if that is 0, or if `number` is in use.
    pub fn grant_lease(
        &mut self,
        number: u64,
        wanted: &Usage,
        members: u32,
        now: Micros,
    ) -> Option<LeaseGrant> {
        self.advance(now);
        let (key, quota) = (wanted.key, &wanted.quota);
        let is_duplicate = self.leases.by_number.contains_key(&number);
        if is_duplicate || self.leases.expiries.len() >= MAX_LEASES {
            return None;
        }
        let (slot, others) = (
            self.find_or_insert(key, wanted.shard_key, quota)?,
            self.withheld(key),
        );
        let (entry, now) = (&mut self.entries[slot], self.now);
        entry
            .state
            .as_dyn_mut()
            .advance(quota, now, &mut self.sliding_log_capacity);
        let count = entry.state.as_dyn();
        let remaining = count.remaining(quota, now);
        let free = remaining.saturating_sub(others);
        let part = free / GRANT_DIVISOR.saturating_mul(members.max(1));
        let granted = Usage {
            count: wanted.count.min(part),
            ..*wanted
        };
        if granted.count == 0 {
            return None;
        }
        // The entry must outlive the lease.
        entry.expires_at = entry.expires_at.max(now + LEASE_EXPIRY + 1);
        let fresh_in = count.reset_at(quota).saturating_sub(now);
        self.leases.add(number, granted, now);
        assert!(
            self.withheld(key) <= remaining,
            "an owner lends only hits that the counter has left"
        );
        Some(LeaseGrant {
            count: granted.count,
            remaining: free - granted.count,
            reset_after: fresh_in,
        })
    }

    /// Ends a lease and counts its `spent` hits. Does nothing if the lease has already expired.
    pub fn return_lease(&mut self, number: u64, spent: u32, now: Micros) {
        self.advance(now);
        self.end_lease(number, spent);
    }

    /// The hits that are withheld for an open lease, for simulations.
    #[must_use]
    pub fn lent(&self, number: u64) -> Option<u32> {
        let lease = self.leases.by_number.get(&number)?;
        self.find(lease.key).map(|_| lease.count)
    }

    /// Takes over a lease that the previous owner granted. Up to `MAX_LEASES` fit in addition to this member's own.
    pub(super) fn inherit_lease(&mut self, number: u64, lease: Usage) {
        if self.leases.by_number.contains_key(&number)
            || self.leases.expiries.len() >= 2 * MAX_LEASES
        {
            return;
        }
        let ends = self.now + LEASE_EXPIRY + 1;
        let Some(slot) = self.find_or_insert(lease.key, lease.shard_key, &lease.quota) else {
            return self
                .overflow
                .add(lease.key, ends.saturating_add(lease.quota.length()));
        };
        self.entries[slot].expires_at = self.entries[slot].expires_at.max(ends);
        self.leases.add(number, lease, self.now);
    }

    /// Counts the selected leases as fully spent, and queues them for handover.
    pub(super) fn end_leases_of(&mut self, is_one: impl Fn(&Usage) -> bool) {
        if planted!(LeasesNotHandedOver) {
            return;
        }
        let leases = self.leases.by_number.iter();
        let ending = leases.filter(|(_, amount)| is_one(amount));
        let mut ending: Vec<_> = ending.map(|(number, lease)| (*number, *lease)).collect();
        ending.sort_unstable_by_key(|(number, _)| *number);
        for (number, _) in &ending {
            self.end_lease(*number, u32::MAX);
        }
        self.leases.to_hand_over.extend(ending);
    }

    pub(super) fn audit_leases(&self) {
        let mut by_key = HashMap::<_, u32, FixedState>::default();
        for (number, lease) in &self.leases.by_number {
            *by_key.entry(lease.key).or_default() += lease.count;
            assert!(
                self.find(lease.key).is_some(),
                "lease {number} has no counter"
            );
            assert!(
                self.leases.expiries.iter().any(|(_, it)| it == number),
                "lease {number} never expires"
            );
        }
        assert_eq!(by_key, self.leases.by_key, "the leased hits");
    }

    pub(super) fn expire_leases(&mut self) {
        while let Some((ends, number)) = self.leases.expiries.front().copied()
            && ends <= self.now
        {
            self.leases.expiries.pop_front();
            let spent = if planted!(ExpiredLeaseNotCounted) {
                0
            } else {
                u32::MAX
            };
            self.end_lease(number, spent);
        }
    }

    fn end_lease(&mut self, number: u64, spent: u32) {
        let Some(lease) = self.leases.remove(number) else {
            return;
        };
        if let Some(slot) = self.find(lease.key) {
            self.consume(slot, &lease.quota, spent.min(lease.count));
        }
    }
}
