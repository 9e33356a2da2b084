//! Fault injection, limited to the fault types that the swarm enables.

use std::collections::BTreeSet;

use quorate_cache_core::cluster::ProcessId;
use quorate_cache_core::cluster::member::Input;

use super::world::{Event, Phase, World};
use crate::queue::ms;

impl World {
    pub(super) fn fault(&mut self) {
        if self.phase != Phase::Faults {
            return;
        }
        let at = self.victim();
        if self.swarm.one_crash {
            return self.crash(at);
        }
        let pause = self.rng.u64(..2 * self.swarm.fault_interval);
        self.queue.after(pause, Event::Fault);
        match self.rng.u8(..12) {
            0 | 1 if self.swarm.crashes => self.crash(at),
            2 | 3 if self.swarm.partitions => self.partition(at),
            4 if self.swarm.one_way => self.cut_one_way(at),
            5 | 6 if self.swarm.pauses => self.pause(at),
            7 if self.swarm.leader_changes => self.elect(),
            8 if self.swarm.restarts => self.restart(at),
            9 if self.swarm.outages => self.outage(),
            10 if self.swarm.restarts => self.step_node(at, Input::StepDown),
            _ => {}
        }
    }

    /// Picks a host. Half of the time it is a primary or the Raft leader, because their failures matter most.
    fn victim(&mut self) -> usize {
        let map = self.group.map.clone();
        let primaries = map.shards.iter().filter_map(|item| item.primary.as_ref());
        let item = |id: &ProcessId| self.hosts.iter().position(|item| item.name == id.name);
        let mut targets: Vec<usize> = primaries.filter_map(item).collect();
        targets.extend(self.group.leader);
        match targets.is_empty() || (self.rng.bool() && !self.swarm.one_crash) {
            true => self.rng.usize(..self.hosts.len()),
            false => targets[self.rng.usize(..targets.len())],
        }
    }

    fn crash(&mut self, at: usize) {
        self.counters.add("crashes");
        self.kill(at);
        // Often the restart comes before the lease expires.
        let pause = match self.rng.bool() {
            true => ms(self.rng.u64(1..100)),
            false => ms(self.rng.u64(1..1000)),
        };
        self.queue.after(pause, Event::Start { at });
    }

    fn outage(&mut self) {
        self.counters.add("crashes of many at once");
        for at in 0..self.hosts.len() {
            if self.rng.u8(..4) > 0 {
                self.kill(at);
                let pause = ms(self.rng.u64(1..200));
                self.queue.after(pause, Event::Start { at });
            }
        }
    }

    fn partition(&mut self, at: usize) {
        self.counters.add("partitions");
        let mut side: BTreeSet<usize> = (0..self.hosts.len())
            .filter(|_| self.rng.u8(..3) == 0)
            .collect();
        side.insert(at);
        self.network.split(&side, true);
        self.heal_later();
    }

    fn cut_one_way(&mut self, at: usize) {
        self.counters.add("links cut in one direction only");
        let side = match self.rng.bool() {
            true => BTreeSet::from([at]),
            false => (0..self.hosts.len()).filter(|other| *other != at).collect(),
        };
        self.network.split(&side, false);
        self.heal_later();
    }

    fn heal_later(&mut self) {
        let pause = ms(self.rng.u64(20..1500));
        self.queue.after(pause, Event::Heal);
    }

    fn pause(&mut self, at: usize) {
        self.counters.add("process pauses");
        let until = self.now() + ms(self.rng.u64(20..900));
        // Do not change a running pause: later events would overtake those queued for its end.
        if self.hosts[at].paused_until <= self.now() {
            self.hosts[at].paused_until = until;
        }
    }

    fn restart(&mut self, at: usize) {
        let generation = self.hosts[at].generation;
        self.step_node(at, Input::Shutdown);
        self.queue.after(ms(1500), Event::Kill { at, generation });
    }

    /// Heals the network and restarts all stopped processes.
    pub(super) fn heal_all(&mut self) {
        self.network.heal();
        for at in 0..self.hosts.len() {
            self.queue.after(ms(1), Event::Start { at });
        }
    }
}
