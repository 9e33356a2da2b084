//! Accounts: the tenants and queues to which usage is charged, with their quotas and weights.

use quorate_wire::job_queue::{Amounts, Share};

use crate::resources::Resources;

/// An index into the snapshot's accounts.
pub type AccountId = usize;

/// A tenant or a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct Account {
    /// Its settings.
    pub share: Share,
    /// A queue's tenant.
    pub parent: Option<AccountId>,
    /// The quota plus the borrowing limit. Unlisted resources have no limit.
    pub limit: Amounts,
    /// False if the policy does not list it. Its jobs then stay pending.
    pub is_configured: bool,
    quota: Resources,
}

/// An account's weighted dominant share. The lowest is served first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WeightedShare {
    /// The share of what it uses beyond its quota.
    pub borrowed: u64,
    total: u64,
}

/// Which quotas cover a job, on top of what their accounts use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Guarantee {
    /// It holds against other tenants.
    pub by_tenant: bool,
    /// It holds against the tenant's other queues.
    pub by_queue: bool,
}

impl Guarantee {
    pub fn is_any(self) -> bool {
        self.by_tenant || self.by_queue
    }
}

impl Account {
    pub(super) fn new(share: Share, parent: Option<AccountId>, is_configured: bool) -> Self {
        let mut limit = share.quota.clone();
        for (name, amount) in &share.borrowing_limit.0 {
            *limit.0.entry(name.clone()).or_default() += amount;
        }
        Self {
            quota: share.quota.clone().into(),
            share,
            parent,
            limit,
            is_configured,
        }
    }

    /// A resource for which the request would exceed the limit.
    pub(super) fn exceeded(&self, used: &Resources, request: &Resources) -> Option<&str> {
        let mut limits = self.limit.0.iter();
        let exceeded =
            limits.find(|(name, limit)| request.get(name) > limit.saturating_sub(used.get(name)));
        exceeded.map(|(name, _)| name.as_str())
    }

    /// How many times the request fits within the limit.
    pub(super) fn count_within_limit(&self, used: &Resources, request: &Resources) -> u64 {
        let counts = self.limit.0.iter().filter_map(|(name, limit)| {
            limit
                .saturating_sub(used.get(name))
                .checked_div(request.get(name))
        });
        counts.min().unwrap_or(u64::MAX)
    }

    /// Lowers a request to what is left of the limit.
    pub(super) fn clamp_to_limit(&self, used: &Resources, request: &mut Resources) {
        for (name, limit) in &self.limit.0 {
            request.set(
                name,
                request.get(name).min(limit.saturating_sub(used.get(name))),
            );
        }
    }

    pub(super) fn has_quota(&self) -> bool {
        self.quota.iter().next().is_some()
    }

    /// False only if the quota guarantees no further request of at least this size.
    pub(super) fn may_guarantee(&self, used: &Resources, least: &Resources) -> bool {
        self.quota
            .iter()
            .any(|(name, quota)| least.get(name).max(1) <= quota.saturating_sub(used.get(name)))
    }

    /// Whether the quota covers the dominant resource of a request. `used` includes the request.
    pub(super) fn guarantees(
        &self,
        request: &Resources,
        used: &Resources,
        total: &Resources,
    ) -> bool {
        self.quota.iter().any(|(name, quota)| {
            used.get(name) <= quota
                && request.get(name) as f64 / total.get(name) as f64
                    >= request.dominant_share(total)
        })
    }

    pub(super) fn weighted_share(&self, used: &Resources, total: &Resources) -> WeightedShare {
        // Rounded, so that equal shares compare as equal.
        let weighted =
            |share: f64| (share * 1e12 / f64::from(self.share.weight.max(1))).round() as u64;
        let mut borrowed = used.clone();
        borrowed.subtract(&self.quota);
        WeightedShare {
            borrowed: weighted(borrowed.dominant_share(total)),
            total: weighted(used.dominant_share(total)),
        }
    }
}
