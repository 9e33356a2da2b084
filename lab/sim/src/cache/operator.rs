//! A model of the operator: starts nodes, sets the layout, and removes nodes that are no longer needed. It acts on a stale view
//! of the leader's map, and its requests may be delayed.

use std::sync::Arc;

use quorate_cache_core::cluster::ClusterMap;
use quorate_cache_core::cluster::control::{self, Input};

use super::world::{Event, World};
use crate::queue::ms;

impl World {
    /// Picks new numbers of shards and replicas.
    pub(super) fn scale(&mut self) {
        let (min, max) = self.swarm.replicas;
        let replicas = self.rng.u32(min..=max);
        let (min, max) = self.swarm.shards(replicas);
        self.layout.generation += 1;
        (self.layout.shards, self.layout.replicas) = (self.rng.u32(min..=max), replicas);
        let (now, layout) = (self.now(), self.layout);
        let numbers = [9, layout.generation, layout.nodes().into()];
        self.trace
            .event(now, &numbers, || format!("-- desired {layout:?}"));
    }

    /// Starts missing nodes and observes the map, periodically.
    pub(super) fn reconcile(&mut self) {
        self.queue.after(ms(40), Event::Reconcile);
        let needed = self.layout.nodes() as usize;
        if self.nodes < needed {
            for at in self.nodes..needed {
                let delay = ms(self.rng.u64(..50));
                self.queue.after(delay, Event::Start { at });
            }
            self.nodes = needed;
        }
        let leader = self.group.leader;
        let process = leader.and_then(|at| self.hosts[at].process.as_ref());
        let Some(map) = process.map(|process| process.node.map().clone()) else {
            return;
        };
        let delay = self.random_delay();
        self.queue.after(delay, Event::Observed { map });
    }

    fn random_delay(&mut self) -> u64 {
        match self.rng.u8(..8) {
            0 => ms(self.rng.u64(..600)),
            _ => ms(self.rng.u64(..10)),
        }
    }

    /// Acts on an observed map, which may be stale.
    pub(super) fn on_observed(&mut self, map: &Arc<ClusterMap>) {
        let (layout, needed) = (self.layout, self.layout.nodes() as usize);
        if map.layout.generation != layout.generation {
            let all_run = self.hosts[..needed].iter().all(|it| it.process.is_some());
            let Some(at) = self.group.leader.filter(|_| all_run) else {
                return;
            };
            let (delay, generation) = (self.random_delay(), self.hosts[at].generation);
            let input = Input::Event(control::Event::SetLayout(layout));
            return self.queue.after(
                delay,
                Event::Control {
                    at,
                    generation,
                    input,
                },
            );
        }
        let needed = needed.max(map.needed_nodes() as usize);
        for at in needed..self.nodes {
            self.check_removal(at);
            self.counters.add("nodes scaled in");
            self.kill(at);
        }
        self.nodes = self.nodes.min(needed);
    }
}
