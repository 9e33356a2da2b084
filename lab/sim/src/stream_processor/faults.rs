//! The faults of a run, including those of volumes and brokers.

use fastrand::Rng;
use quorate_store::MapStore;

use super::parameters::{NODES, Parameters};
use super::state::{BROKERS, Event, StreamProcessor, World};
use super::volumes::SHARED;
use crate::harness::Nemesis;
use crate::queue::ms;

pub(super) fn nemesis(parameters: &Parameters, rng: &mut Rng) -> Nemesis<StreamProcessor> {
    let interval = ms(rng.u64(80..400));
    let (is_planned, has_faulty_volume) =
        (!parameters.has_failures, parameters.faulty_volume.is_some());
    let mut draw = || parameters.has_failures && rng.bool();
    Nemesis {
        faults: vec![
            (5, is_planned || draw(), World::scale_job),
            (3, is_planned || draw(), World::drain_member),
            (1, is_planned || draw(), World::transfer_leadership),
            (1, draw(), World::edit_script),
            (4, draw(), World::crash),
            (1, draw(), World::outage),
            (3, draw(), World::pause),
            (2, draw(), World::partition),
            (1, draw(), World::cut_one_way),
            (2, draw(), World::delay_one_way),
            (1, draw(), World::slow_disk),
            (1, draw(), World::fill_volume),
            (1, draw(), World::hide_checkpoints),
            (2, has_faulty_volume, World::damage_volume),
            (2, draw(), World::fail_broker),
        ],
        duration: ms(4000),
        interval,
        max_downtime: ms(1200),
        max_pause: ms(1500),
        ..Nemesis::default()
    }
}

impl World {
    pub(super) fn erase_volume(&mut self, at: usize) {
        self.kind.volumes.state[at] = MapStore::default();
        let files = std::mem::take(&mut *self.kind.volumes.files[at].files());
        self.kind.lost_copies.extend(files.into_keys());
    }

    /// A member loses its local state, and its files are lost or corrupt.
    fn damage_volume(&mut self, _: usize) {
        let at = self
            .kind
            .parameters
            .faulty_volume
            .expect("the fault is enabled");
        self.crash(at);
        if self.rng.bool() {
            self.counters.add("lost volumes");
            return self.erase_volume(at);
        }
        self.kind.volumes.state[at] = MapStore::default();
        for content in self.kind.volumes.files[at].files().values_mut() {
            self.counters.add("corrupt checkpoint files");
            let mut bytes = content.to_vec();
            bytes[self.rng.usize(..content.len())] ^= 1 << self.rng.u8(..8);
            *content = bytes.into();
        }
    }

    /// A member loses its local state while no copy of any file can be read. The files return later.
    fn hide_checkpoints(&mut self, at: usize) {
        self.crash(at);
        self.kind.volumes.state[at] = MapStore::default();
        self.kind.volumes.is_hidden = true;
        self.heal_later(Event::HealVolumes);
    }

    fn fill_volume(&mut self, at: usize) {
        self.counters.add("full volumes");
        self.kind.volumes.full = Some(if self.kind.parameters.shared_checkpoints {
            SHARED
        } else {
            at
        });
        self.heal_later(Event::HealVolumes);
    }

    fn fail_broker(&mut self, _: usize) {
        self.counters.add("broker failovers");
        self.heal_brokers();
        let broker = self.rng.i32(0..BROKERS);
        match self.rng.u8(..4) {
            0 => self.kind.kafka.isolate_broker(broker),
            1 => {
                // As if the job had been down for a week.
                self.counters
                    .add("outages that outlast transactions and producer IDs");
                (0..NODES).for_each(|at| self.crash(at));
                self.kind.kafka.expire_producers();
            }
            _ => self.kind.kafka.stop_broker(broker),
        }
        self.heal_later(Event::HealBrokers);
    }

    pub(super) fn heal_brokers(&mut self) {
        (0..BROKERS).for_each(|broker| self.kind.kafka.start_broker(broker));
    }

    fn heal_later(&mut self, event: Event) {
        let delay = self.rng.u64(..ms(1200));
        self.after(delay, event);
    }
}
