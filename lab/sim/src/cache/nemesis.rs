//! Fault injection, limited to the fault types that the swarm enables.

use std::collections::BTreeSet;

use quorate_cache_core::cluster::Id;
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
        let pause = self.rng.u64(..2 * self.swarm.fault_every);
        self.queue.after(pause, Event::Fault);
        match self.rng.u8(..12) {
            0 | 1 if self.swarm.crashes => self.crash(at),
            2 | 3 if self.swarm.partitions => self.partition(at),
            4 if self.swarm.one_way => self.cut_one_way(at),
            5 | 6 if self.swarm.pauses => self.pause(at),
            7 if self.swarm.leaders => self.elect(),
            8 if self.swarm.restarts => self.restart(at),
            9 if self.swarm.outages => self.outage(),
            10 if self.swarm.restarts => self.give(at, Input::GiveWay),
            _ => {}
        }
    }

    /// Picks a host. Half of the time it is a primary or the Raft leader, because their failures matter most.
    fn victim(&mut self) -> usize {
        let map = self.group.map.clone();
        let primaries = map.shards.iter().filter_map(|place| place.primary.as_ref());
        let place = |id: &Id| self.places.iter().position(|place| place.name == id.name);
        let mut known: Vec<usize> = primaries.filter_map(place).collect();
        known.extend(self.group.leader);
        match known.is_empty() || (self.rng.bool() && !self.swarm.one_crash) {
            true => self.rng.usize(..self.places.len()),
            false => known[self.rng.usize(..known.len())],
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
        for at in 0..self.places.len() {
            if self.rng.u8(..4) > 0 {
                self.kill(at);
                let pause = ms(self.rng.u64(1..200));
                self.queue.after(pause, Event::Start { at });
            }
        }
    }

    fn partition(&mut self, at: usize) {
        self.counters.add("partitions");
        let mut side: BTreeSet<usize> = (0..self.places.len())
            .filter(|_| self.rng.u8(..3) == 0)
            .collect();
        side.insert(at);
        self.network.split(&side, true);
        self.mend_later();
    }

    fn cut_one_way(&mut self, at: usize) {
        self.counters.add("links cut in one direction only");
        let side = match self.rng.bool() {
            true => BTreeSet::from([at]),
            false => (0..self.places.len())
                .filter(|other| *other != at)
                .collect(),
        };
        self.network.split(&side, false);
        self.mend_later();
    }

    fn mend_later(&mut self) {
        let pause = ms(self.rng.u64(20..1500));
        self.queue.after(pause, Event::Mend);
    }

    fn pause(&mut self, at: usize) {
        self.counters.add("process pauses");
        let until = self.now() + ms(self.rng.u64(20..900));
        // Do not change a running pause: later events would overtake those queued for its end.
        if self.places[at].paused_until <= self.now() {
            self.places[at].paused_until = until;
        }
    }

    fn restart(&mut self, at: usize) {
        let life = self.places[at].life;
        self.give(at, Input::Leave);
        self.queue.after(ms(1500), Event::Kill { at, life });
    }

    /// Heals the network and restarts all stopped processes.
    pub(super) fn mend_all(&mut self) {
        self.network.heal();
        for at in 0..self.places.len() {
            self.queue.after(ms(1), Event::Start { at });
        }
    }
}
