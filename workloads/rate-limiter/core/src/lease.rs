//! Requests and spends the RateLimiter's quota leases (`sharing: Lease`). A quota lease is part of a counter's remaining quota,
//! borrowed for a short time from the member that owns the counter. The borrower decides locally while the lease lasts, and
//! otherwise forwards requests to the owner.
//!
//! A member requests a lease when it forwards twice for one counter within the lease duration. It asks for twice the hits seen
//! since its last request. Unspent hits are returned at expiry.

#[cfg(test)]
mod cache_tests;
#[cfg(test)]
mod tests;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::counters::MAX_LEASES;
use crate::planted::planted;
use crate::{
    Action, CounterOp, DecisionMode, LEASE_DURATION, LeaseGrant, Micros, OpResult, Source, Usage,
};

/// A message to a counter's owner. Loss, delay or duplication can only cause early refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseRequest {
    /// Requests a quota lease.
    Acquire {
        /// The lease's unique number.
        number: u64,
        /// The counter and the hits wanted.
        wanted: Usage,
    },
    /// Returns the unspent part of a lease.
    Return {
        number: u64,
        /// Selects the owner.
        shard_key: u64,
        /// The hits that were spent.
        spent: u32,
    },
}

/// This member's lease state for one counter.
#[derive(Debug)]
struct HeldLease {
    shard_key: u64,
    number: u64,
    /// When the lease was requested. Its duration runs from here, however late the grant arrives.
    requested_at: Micros,
    /// `None` until a grant arrives.
    grant: Option<LeaseGrant>,
    is_pending: bool,
    spent: u32,
    /// Hits since `requested_at`, whether decided here or by the owner.
    used: u32,
}

/// The quota leases that a member holds on other members' counters.
#[derive(Debug)]
pub struct LeaseCache {
    /// By counter key. Clients cannot choose keys, so a fixed hash seed is safe.
    leases: HashMap<u128, HeldLease, FixedState>,
    last_number: u64,
}

impl HeldLease {
    /// Tracks a counter that has no lease yet.
    fn new(op: &CounterOp, now: Micros) -> Self {
        Self {
            shard_key: op.shard_key,
            number: 0,
            requested_at: now,
            grant: None,
            is_pending: false,
            spent: 0,
            used: op.cost,
        }
    }

    fn is_expired(&self, now: Micros) -> bool {
        if planted!(LeaseNeverExpires) {
            return false;
        }
        self.requested_at + LEASE_DURATION <= now
    }

    fn spend(&mut self, op: &CounterOp, now: Micros) -> Option<OpResult> {
        let grant = self.grant.filter(|_| !self.is_expired(now))?;
        let left = grant
            .count
            .checked_sub(self.spent)
            .expect("a holder spends at most its grant");
        if op.action != Action::Consume || op.cost.max(1) > left {
            return None;
        }
        self.spent += op.cost;
        self.used = self.used.saturating_add(op.cost);
        Some(OpResult {
            is_within_limit: true,
            remaining: grant.remaining.saturating_add(left - op.cost),
            reset_after: grant.reset_after,
            retry_after: Some(0),
            delay: 0,
            is_out_of_capacity: false,
            source: Source::Lease(now.saturating_sub(self.requested_at)),
        })
    }

    fn undo(&mut self, op: &CounterOp) {
        self.spent -= op.cost;
        self.used -= op.cost.min(self.used);
    }

    fn return_request(&mut self) -> Option<LeaseRequest> {
        self.grant.take().map(|_| LeaseRequest::Return {
            number: self.number,
            shard_key: self.shard_key,
            spent: self.spent,
        })
    }
}

impl LeaseCache {
    /// Creates an empty cache. Lease numbers count up from `random_start`.
    #[must_use]
    pub fn new(random_start: u64) -> Self {
        Self {
            leases: HashMap::default(),
            last_number: random_start,
        }
    }

    /// Decides operations from leases, all or nothing. Returns `None` unless the leases cover all of them.
    pub fn spend(
        &mut self,
        ops: &[CounterOp],
        mode: DecisionMode,
        now: Micros,
    ) -> Option<Vec<OpResult>> {
        let mut results = Vec::with_capacity(ops.len());
        for op in ops {
            let lease = self.leases.get_mut(&op.key);
            match lease.and_then(|lease| lease.spend(op, now)) {
                Some(result) => results.push(result),
                None => break,
            }
        }
        let is_whole = results.len() == ops.len();
        if !is_whole || !mode.consumes() {
            self.undo(&ops[..results.len()]);
        }
        is_whole.then_some(results)
    }

    fn undo(&mut self, ops: &[CounterOp]) {
        for op in ops {
            if let Some(lease) = self.leases.get_mut(&op.key) {
                lease.undo(op);
            }
        }
    }

    /// Records that an operation went to the owner. Returns the lease requests to send to it.
    pub fn on_miss(&mut self, op: &CounterOp, now: Micros) -> Vec<LeaseRequest> {
        let Some(lease) = self.leases.get_mut(&op.key) else {
            if self.leases.len() < MAX_LEASES {
                self.leases.insert(op.key, HeldLease::new(op, now));
            }
            return Vec::new();
        };
        lease.used = lease.used.saturating_add(op.cost);
        // Do not repeat a pending request: the owner may have nothing to grant.
        if lease.is_pending && !lease.is_expired(now) {
            return Vec::new();
        }
        self.last_number = self.last_number.wrapping_add(1);
        let back = lease.return_request();
        let next = HeldLease {
            number: self.last_number,
            is_pending: true,
            ..HeldLease::new(op, now)
        };
        let wanted = Usage {
            key: op.key,
            shard_key: op.shard_key,
            quota: op.quota,
            count: std::mem::replace(lease, next).used.saturating_mul(2),
        };
        let borrow = LeaseRequest::Acquire {
            number: self.last_number,
            wanted,
        };
        back.into_iter().chain([borrow]).collect()
    }

    /// Stores a grant, unless it is unexpected or late.
    pub fn on_grant(&mut self, number: u64, key: u128, grant: LeaseGrant, now: Micros) {
        let lease = self.leases.get_mut(&key);
        let lease = lease.filter(|it| it.is_pending && it.number == number && !it.is_expired(now));
        if let Some(lease) = lease {
            (lease.grant, lease.is_pending) = (Some(grant), false);
        }
    }

    /// Drops expired leases. Returns the `Return` messages for their owners.
    pub fn expire(&mut self, now: Micros) -> Vec<LeaseRequest> {
        let mut back = Vec::new();
        self.leases.retain(|_, lease| {
            let has_ended = lease.is_expired(now);
            if has_ended {
                back.extend(lease.return_request());
            }
            !has_ended
        });
        back
    }
}
