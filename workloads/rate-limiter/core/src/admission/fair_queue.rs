//! The queue of one priority: self-clocked weighted fair queueing (Golestani, 1994) between
//! tenants, and FIFO within a tenant. A tenant is charged only for requests that are served.

use std::collections::{BTreeMap, BTreeSet};

/// The virtual time that one request costs at weight 1.
const COST: u128 = 1 << 40;

/// Queued request IDs, which increase with arrival.
#[derive(Debug, Default)]
pub(super) struct FairQueue {
    /// The tenant of each request.
    requests: BTreeMap<u64, u64>,
    /// Only the tenants that have requests.
    tenants: BTreeMap<u64, Tenant>,
    /// Finish time, oldest request and tenant.
    by_finish: BTreeSet<(u128, u64, u64)>,
    /// Length divided by weight, and newest request.
    by_backlog: BTreeSet<(u128, u64)>,
    virtual_time: u128,
}

#[derive(Debug)]
struct Tenant {
    requests: BTreeSet<u64>,
    cost: u128,
    /// The virtual finish time of its oldest request.
    finish: u128,
}

impl FairQueue {
    pub fn len(&self) -> usize {
        self.requests.len()
    }

    pub fn oldest(&self) -> Option<u64> {
        self.requests.keys().next().copied()
    }

    /// The request to shed first: the newest of the tenant with the largest weighted backlog.
    pub fn victim(&self) -> Option<u64> {
        self.by_backlog.last().map(|(_, id)| *id)
    }

    pub fn push(&mut self, id: u64, key: u64, weight: u32) {
        let cost = COST / u128::from(weight);
        let finish = self.virtual_time + cost;
        let mut tenant = self.take(key).unwrap_or(Tenant {
            requests: BTreeSet::new(),
            cost,
            finish,
        });
        tenant.cost = cost;
        tenant.requests.insert(id);
        self.requests.insert(id, key);
        self.put(key, tenant);
    }

    /// Takes the next request to serve.
    pub fn pop(&mut self) -> Option<u64> {
        let &(finish, id, _) = self.by_finish.first()?;
        self.virtual_time = finish;
        self.unlink(id, 1);
        Some(id)
    }

    /// Removes a request that is not served.
    pub fn remove(&mut self, id: u64) {
        self.unlink(id, 0);
    }

    fn unlink(&mut self, id: u64, served: u128) {
        let key = self.requests.remove(&id).expect("the request is queued");
        let mut tenant = self.take(key).expect("a queued request has a tenant");
        tenant.requests.remove(&id);
        tenant.finish += served * tenant.cost;
        self.put(key, tenant);
    }

    fn take(&mut self, key: u64) -> Option<Tenant> {
        let tenant = self.tenants.remove(&key)?;
        let (oldest, newest) = tenant.ends().expect("a stored tenant has requests");
        self.by_finish.remove(&(tenant.finish, oldest, key));
        self.by_backlog.remove(&(tenant.backlog(), newest));
        Some(tenant)
    }

    fn put(&mut self, key: u64, tenant: Tenant) {
        if let Some((oldest, newest)) = tenant.ends() {
            self.by_finish.insert((tenant.finish, oldest, key));
            self.by_backlog.insert((tenant.backlog(), newest));
            self.tenants.insert(key, tenant);
        }
    }
}

impl Tenant {
    fn ends(&self) -> Option<(u64, u64)> {
        Some((*self.requests.first()?, *self.requests.last()?))
    }

    fn backlog(&self) -> u128 {
        self.requests.len() as u128 * self.cost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_are_served_by_weight_whatever_was_shed() {
        let mut queue = FairQueue::default();
        (0..1000).for_each(|id| queue.push(id, 1, 1));
        (1000..1100).for_each(|id| queue.push(id, 2, 3));
        assert_eq!(queue.victim(), Some(999));
        (0..500).for_each(|id| queue.remove(id));
        let served = (0..40).filter_map(|_| queue.pop());
        assert!(served.filter(|id| *id < 1000).eq(500..510));
        while queue.pop().is_some() {}
        assert!(queue.tenants.is_empty() && queue.by_backlog.is_empty());
    }
}
