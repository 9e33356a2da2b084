//! The least that any pending job of a queue needs. If that cannot start, a round skips the queue,
//! however many different requests it holds.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::class::{Class, Millis, NEVER};
use super::node::{Node, Requirements};
use crate::resources::Resources;

/// With more different node filters than this, every node counts as usable.
const MAX_FILTERS: usize = 16;

#[derive(Clone, Debug, Default)]
struct Multiset<T> {
    counts: BTreeMap<T, isize>,
    len: isize,
}

impl<T: Ord> Multiset<T> {
    fn change(&mut self, item: T, by: isize) {
        self.len += by;
        match self.counts.entry(item) {
            Entry::Occupied(count) if count.get() + by == 0 => _ = count.remove(),
            entry => *entry.or_default() += by,
        }
    }

    fn first(&self) -> Option<&T> {
        self.counts.keys().next()
    }
}

/// Minimums over a set of classes. The first rank stands for a gang.
#[derive(Clone, Debug, Default)]
pub(super) struct LowerBound {
    amounts: BTreeMap<String, Multiset<u64>>,
    timeouts: Multiset<Millis>,
    filters: Multiset<Requirements>,
    pub gangs: isize,
    pub delegated: isize,
}

impl LowerBound {
    /// Adds a class (1) or removes it (-1).
    pub fn change(&mut self, class: &Class, by: isize) {
        let rank = class.first_rank();
        for (name, amount) in rank.resources.iter() {
            let amounts = self.amounts.entry(name.into()).or_default();
            amounts.change(amount, by);
            if amounts.len == 0 {
                self.amounts.remove(name);
            }
        }
        self.timeouts.change(class.timeout.unwrap_or(NEVER), by);
        let filter = Requirements {
            resources: Resources::default(),
            affinity: None,
            anti_affinity: None,
            ..rank.clone()
        };
        self.filters.change(filter, by);
        self.gangs += by * isize::from(class.is_gang());
        self.delegated += by * isize::from(class.is_delegated());
    }

    /// The smallest amount of each resource that all classes request.
    pub fn request(&self) -> Resources {
        let mut request = Resources::default();
        for (name, amounts) in &self.amounts {
            if let Some(least) = amounts.first().filter(|_| amounts.len == self.timeouts.len) {
                request.set(name, *least);
            }
        }
        request
    }

    pub fn timeout(&self) -> Option<Millis> {
        self.timeouts.first().copied()
    }

    /// False only if no class may use the node.
    pub fn allows(&self, tenant: &str, node: &Node) -> bool {
        let mut filters = self.filters.counts.keys();
        filters.len() > MAX_FILTERS || filters.any(|filter| filter.allows(tenant, node))
    }
}
