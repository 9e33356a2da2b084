//! A model of the Kubernetes operator for the Cache simulation: starts nodes, sets the numbers of shards and replicas (the
//! layout), and removes nodes that are no longer needed. It acts on a stale view of the cluster map, and its requests may be
//! delayed.

use std::sync::Arc;

use quorate_cache_core::cluster::ClusterMap;

use super::state::{Event, World};
use crate::harness::Phase;
use crate::queue::ms;

impl World {
    /// Picks new numbers of shards and replicas.
    pub(super) fn scale(&mut self) {
        let (min, max) = self.kind.parameters.replicas;
        let replicas = self.rng.u32(min..=max);
        let (min, max) = self.kind.parameters.shards(replicas);
        let shards = self.rng.u32(min..=max);
        self.set_layout(shards, replicas);
    }

    pub(super) fn scale_in(&mut self) {
        let replicas = self.kind.parameters.replicas.0;
        self.set_layout(self.kind.parameters.shards(replicas).0, replicas);
    }

    fn scale_out(&mut self) {
        let (min, max) = self.kind.parameters.replicas;
        let replicas = self.rng.u32(min..=max);
        self.set_layout(self.kind.parameters.shards(replicas).1, replicas);
    }

    fn set_layout(&mut self, shards: u32, replicas: u32) {
        self.kind.layout.generation += 1;
        self.kind.layout.shards = shards;
        self.kind.layout.replicas = replicas;
        let (now, layout) = (self.now(), self.kind.layout);
        let numbers = [9, layout.generation, layout.nodes().into()];
        self.trace
            .event(now, &numbers, || format!("-- desired {layout:?}"));
    }

    /// Starts missing nodes and observes the map, periodically.
    pub(super) fn reconcile(&mut self) {
        self.after(ms(40), Event::Reconcile);
        self.check_leases_need_quorum();
        let needed = self.kind.layout.nodes() as usize;
        for at in self.wanted_nodes()..needed {
            self.nodes[at].is_wanted = true;
            let delay = ms(self.rng.u64(..50));
            self.start_after(delay, at);
        }
        let leader = self.group_leader();
        let process = leader.and_then(|at| self.nodes[at].process.as_ref());
        let Some(map) = process.map(|process| process.node.map().clone()) else {
            return;
        };
        let delay = self.random_delay();
        self.after(delay, Event::Observed { map });
    }

    fn random_delay(&mut self) -> u64 {
        match self.rng.u8(..8) {
            0 => ms(self.rng.u64(..600)),
            _ => ms(self.rng.u64(..10)),
        }
    }

    /// Acts on an observed map, which may be stale.
    pub(super) fn on_observed(&mut self, map: &Arc<ClusterMap>) {
        let (layout, needed) = (self.kind.layout, self.kind.layout.nodes() as usize);
        if map.layout.generation != layout.generation {
            let all_run = self.nodes[..needed].iter().all(|it| it.process.is_some());
            let Some(at) = self.group_leader().filter(|_| all_run) else {
                return;
            };
            let delay = self.random_delay();
            return self.after_on(delay, at, Event::SetLayout { at, layout });
        }
        let needed = needed.max(map.needed_nodes() as usize);
        let removed = needed..self.wanted_nodes();
        for at in removed.clone() {
            self.check_removal(at);
            self.counters.add("nodes scaled in");
            self.nodes[at].is_wanted = false;
            self.kill(at);
        }
        if self.kind.parameters.scales_back && !removed.is_empty() && self.phase == Phase::Faults {
            self.scale_out();
            let returns = self.kind.layout.nodes() as usize > needed;
            self.counters
                .add_if("nodes that return after a scale-in", returns);
        }
    }

    /// The number of nodes in use, from the first.
    pub(super) fn wanted_nodes(&self) -> usize {
        self.nodes.iter().filter(|node| node.is_wanted).count()
    }
}
