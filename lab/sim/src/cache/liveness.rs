//! Liveness checks after the faults end: every shard accepts writes again, and its members converge.

use std::collections::BTreeSet;

use super::store::expires;
use super::world::{Event, Phase, World};
use crate::queue::{Time, ms};

/// The time allowed for each recovery phase.
const RECOVERY_TIMEOUT: Time = ms(4000);

impl World {
    pub(super) fn end_faults(&mut self) {
        self.enter(Phase::Healing);
        self.heal_all();
        self.oracle.served.clear();
        self.queue.after(ms(20), Event::Check);
    }

    fn enter(&mut self, phase: Phase) {
        let now = self.now();
        self.trace
            .event(now, &[8, phase as u64], || format!("-- {phase:?}"));
        self.phase = phase;
        self.phase_since = now;
    }

    pub(super) fn check(&mut self) {
        let late = self.now() - self.phase_since > RECOVERY_TIMEOUT;
        let missing = match self.phase {
            Phase::Healing => self.not_healed(),
            _ => self.not_converged(),
        };
        match missing {
            Some(missing) => assert!(!late, "liveness: {missing}"),
            None if self.phase == Phase::Healing => self.enter(Phase::Draining),
            None => self.enter(Phase::Over),
        }
        self.queue.after(ms(20), Event::Check);
    }

    fn not_healed(&self) -> Option<String> {
        let silent = (0..self.layout.shards).find(|it| !self.oracle.served.contains(it));
        // A shard that owns none of the test keys gets no writes.
        let silent = silent.filter(|number| {
            let state = self.group.map.shard(*number);
            state.is_none_or(|state| super::oracle::keys_of(state).next().is_some())
        });
        silent.map(|number| format!("shard {number} acknowledges nothing"))
    }

    fn not_converged(&mut self) -> Option<String> {
        let now = self.now();
        let map = self.group.map.clone();
        let sizes = map.shards.iter().map(|state| state.slots.len());
        let even = sizes.clone().max().unwrap_or(0) - sizes.clone().min().unwrap_or(0) <= 1;
        if map.layout != self.layout || !map.is_settled() || !even {
            return Some(format!(
                "slots are spread as {:?}",
                sizes.collect::<Vec<_>>()
            ));
        }
        if map.shards.iter().any(|state| state.migration.is_some()) {
            return Some("a slot migration is still running".into());
        }
        let nodes = (self.layout.nodes() as usize, self.nodes, map.nodes.len());
        if nodes.0 != nodes.1 || nodes.1 != nodes.2 {
            return Some(format!(
                "the needed, running and registered node counts differ: {nodes:?}"
            ));
        }
        for (number, state) in (0..).zip(&map.shards) {
            let whole = state.in_sync.len() == 1 + self.layout.replicas as usize;
            if !whole || state.members.len() != state.in_sync.len() {
                return Some(format!("shard {number} has {:?} in sync", state.in_sync));
            }
            let members = self
                .hosts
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
            for key in super::oracle::keys_of(state) {
                let held = offsets
                    .iter_mut()
                    .map(|(_, process)| process.store.read(key, now));
                let held: BTreeSet<_> = held.collect();
                assert!(
                    held.len() == 1 || expires(key),
                    "divergence: the members of shard {number} hold {held:?} for key {key}"
                );
            }
        }
        None
    }
}
