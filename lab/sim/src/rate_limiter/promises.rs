//! Checks after every event that an owner still withholds the quota that it has lent.

use quorate_rate_limiter_core::{LEASE_DURATION, Usage};

use super::state::{LentQuota, World};

impl World {
    /// Records a lease's first grant. A holder accepts no later one.
    pub(super) fn promise_lease(&mut self, owner: usize, number: u64, usage: Usage) {
        self.kind.lent_quota.push(LentQuota {
            owner,
            generation: self.nodes[owner].generation,
            number,
            usage,
            until: self.now() + LEASE_DURATION,
        });
    }

    /// A promise ends with the lease, its return, its handover or the owner's exit.
    pub(super) fn check_lent_quota(&mut self) {
        let (now, nodes) = (self.now(), &self.nodes);
        self.kind.lent_quota.retain(|lent| {
            let node = &nodes[lent.owner];
            let is_open = now < lent.until && node.generation == lent.generation;
            let Some(owner) = node.process.as_ref().filter(|_| is_open) else {
                return false;
            };
            assert_eq!(
                owner.counters.lent(lent.number),
                Some(lent.usage.count),
                "promise: {} does not withhold a lease that may still be spent",
                node.name
            );
            true
        });
    }
}
