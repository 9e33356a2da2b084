//! Maps a request's descriptor to its priority and tenant, with the matchers of the rate rules.

use quorate_wire::rate_limiter::{self as spec, DEFAULT_PRIORITY, ProtectedService};
use siphasher::sip::SipHasher13;

use crate::Condition;

/// A request's place in the queues.
#[derive(Clone, Copy, Debug)]
pub(super) struct Class {
    pub priority: usize,
    /// A keyed hash of the tenant's name.
    pub tenant: u64,
    pub weight: u32,
}

#[derive(Debug)]
pub(super) struct Classifier {
    /// The priorities, highest first.
    pub names: Vec<String>,
    /// The priority of unmatched requests.
    pub fallback: usize,
    conditions: Vec<Vec<Condition>>,
    tenant_key: Option<String>,
    weights: Vec<(Vec<Condition>, u32)>,
    hasher: SipHasher13,
}

impl Classifier {
    pub fn new(service: &ProtectedService, secret: u64) -> Self {
        let compile =
            |when: &[spec::Condition]| when.iter().filter_map(Condition::from_spec).collect();
        let priorities = &service.priorities;
        let mut names: Vec<_> = priorities.iter().map(|it| it.name.clone()).collect();
        let fallback = priorities.iter().position(|it| it.when.is_empty());
        if fallback.is_none() {
            names.push(DEFAULT_PRIORITY.to_owned());
        }
        let weights = service.tenants.iter().flat_map(|it| &it.weights);
        Self {
            names,
            fallback: fallback.unwrap_or(priorities.len()),
            conditions: priorities.iter().map(|it| compile(&it.when)).collect(),
            tenant_key: service.tenants.as_ref().map(|it| it.key.clone()),
            weights: weights.map(|it| (compile(&it.when), it.weight)).collect(),
            hasher: SipHasher13::new_with_keys(secret, 0),
        }
    }

    pub fn classify(&self, entries: &[(&str, &str)]) -> Class {
        let matches = |when: &[Condition]| when.iter().all(|it| it.is_met(entries));
        let priority = self
            .conditions
            .iter()
            .position(|when| !when.is_empty() && matches(when));
        let tenant = entries
            .iter()
            .find(|(key, _)| Some(*key) == self.tenant_key.as_deref());
        let weight = self.weights.iter().find(|(when, _)| matches(when));
        Class {
            priority: priority.unwrap_or(self.fallback),
            tenant: tenant.map_or(0, |(_, name)| self.hasher.hash(name.as_bytes())),
            weight: weight.map_or(1, |(_, weight)| *weight),
        }
    }
}
