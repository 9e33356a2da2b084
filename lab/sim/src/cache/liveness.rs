//! Liveness checks of the Cache simulation: after the faults end, every shard accepts writes again, and its nodes converge.

use std::collections::BTreeSet;

use quorate_cache_core::slot::SLOTS;

use super::state::World;
use super::store::{KEYS, Store, expires, is_hash, keys_in, slot_of};

impl World {
    pub(super) fn not_healed(&self) -> Option<String> {
        let silent = self.silent_shard();
        silent.map(|number| format!("shard {number} acknowledges no writes"))
    }

    /// The first shard that has acknowledged no write since the faults ended.
    pub(super) fn silent_shard(&self) -> Option<u32> {
        let silent = (0..self.kind.layout.shards).find(|it| !self.kind.oracle.served.contains(it));
        // A shard that owns none of the test keys gets no writes.
        silent.filter(|number| {
            let state = self.kind.map.shard(*number);
            state.is_none_or(|state| keys_in(&state.slots).next().is_some())
        })
    }

    /// Describes a migration or a resync that has not finished.
    pub(super) fn not_replicated(&self) -> Option<String> {
        let map = &self.kind.map;
        let sizes = map.shards.iter().map(|state| state.slots.len());
        let even = sizes.clone().max().unwrap_or(0) - sizes.clone().min().unwrap_or(0) <= 1;
        if map.layout != self.kind.layout || !map.is_settled() || !even {
            return Some(format!(
                "slots are spread as {:?}",
                sizes.collect::<Vec<_>>()
            ));
        }
        if map.shards.iter().any(|state| state.migration.is_some()) {
            return Some("a slot migration is still running".into());
        }
        let nodes = (
            self.kind.layout.nodes() as usize,
            self.wanted_nodes(),
            map.nodes.len(),
        );
        if nodes.0 != nodes.1 || nodes.1 != nodes.2 {
            return Some(format!(
                "the needed, running and registered node counts differ: {nodes:?}"
            ));
        }
        for (number, state) in (0..).zip(&map.shards) {
            let whole = state.in_sync.len() == 1 + self.kind.layout.replicas as usize;
            if !whole || state.members.len() != state.in_sync.len() {
                return Some(format!("shard {number} has {:?} in sync", state.in_sync));
            }
        }
        None
    }

    /// Describes a node that still tells clients or the operator of a failure.
    fn not_healthy(&self) -> Option<String> {
        (0..self.nodes.len()).find_map(|at| {
            let (node, clock) = (&self.nodes[at].process.as_ref()?.node, self.clock(at));
            let is_healthy = node.slots_ok(clock) == usize::from(SLOTS)
                && !node.is_failing_over(clock)
                && !node.is_only_copy(clock);
            (!is_healthy).then(|| format!("n-{at} reports a failure in a healthy cluster"))
        })
    }

    pub(super) fn not_converged(&mut self) -> Option<String> {
        if let Some(missing) = self.not_replicated().or_else(|| self.not_healthy()) {
            return Some(missing);
        }
        let (now, map) = (self.now(), self.kind.map.clone());
        for (number, state) in (0..).zip(&map.shards) {
            let members = self
                .nodes
                .iter_mut()
                .filter_map(|other| other.process.as_mut());
            let members = members.filter(|process| state.has_in_sync(process.node.id()));
            let mut offsets: Vec<_> = members
                .map(|process| (process.node.offset(), process))
                .collect();
            let offset = offsets.first()?.0;
            let behind = offsets.iter().any(|(other, process)| {
                let node = &process.node;
                *other != offset || !node.is_complete() || node.map().version != map.version
            });
            if behind {
                return Some(format!("the members of shard {number} have not converged"));
            }
            for key in keys_in(&state.slots).filter(|key| is_hash(*key)) {
                let is_overdue =
                    |store: &mut Store| store.contains(key) && store.peek(key, now).write == 0;
                if offsets.iter_mut().all(|(_, it)| is_overdue(&mut it.store)) {
                    return Some(format!("shard {number} keeps an expired field"));
                }
            }
            let results: BTreeSet<_> = offsets
                .iter_mut()
                .map(|(_, it)| it.store.large_result(now))
                .collect();
            assert!(
                results.len() == 1,
                "divergence: the members of shard {number} have different large results"
            );
            // A read may have deleted an expired key on the primary alone, but never a field.
            for slot in (0..KEYS)
                .filter(|key| !expires(*key) || is_hash(*key))
                .map(slot_of)
            {
                let mut counts: BTreeSet<_> = offsets
                    .iter()
                    .map(|(_, it)| it.store.engine.count_in_slot(slot))
                    .collect();
                counts.extend((!state.slots.contains(slot)).then_some(0));
                assert!(
                    counts.len() == 1,
                    "divergence: shard {number} has or should have {counts:?} keys in slot {slot}"
                );
            }
        }
        None
    }
}
