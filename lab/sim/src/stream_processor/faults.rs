//! The faults of a run, including those of volumes and brokers.

use fastrand::Rng;
use quorate_kafka::NewRecord;
use quorate_store::MapStore;
use quorate_stream_processor_core::connectors::SINK_SHARDS;

use super::brokers::{Brokers, MODEL_BROKERS};
use super::parameters::{JOB_NAME, NODES, Parameters};
use super::state::{Event, StreamProcessor, World};
use super::volumes::SHARED;
use crate::harness::{FaultMix, Nemesis, draw_run_length};
use crate::queue::{Time, micros, ms};

/// Longer than a failure takes to detect.
const MAX_FAULT: Time = ms(700);

/// A fault that may start a new attempt. It optionally sets a flag of the run.
macro_rules! failure {
    ($fault:ident $(, $flag:ident)?) => {
        failure!($fault for MAX_FAULT $(, $flag)?)
    };
    ($fault:ident for $duration:expr $(, $flag:ident)?) => {
        |world: &mut World, at: usize| {
            world.note_failure($duration);
            $(world.kind.$flag = true;)?
            world.$fault(at);
        }
    };
}

pub(super) fn nemesis(parameters: &Parameters, rng: &mut Rng) -> Nemesis<StreamProcessor> {
    let interval = ms(rng.u64(80..300));
    // The remaining member needs time for new bases.
    let typical = ms(if parameters.shrinks_and_returns {
        2000
    } else {
        1200
    });
    let duration = draw_run_length(rng, typical);
    let mix = FaultMix::draw(rng);
    // A long pause makes a run several times as long.
    let has_long_pause = parameters.has_silence && rng.u8(..8) == 0;
    let mut draw = |is_allowed: bool| is_allowed && mix.enables(rng);
    let Parameters {
        has_failures,
        has_silence,
        ..
    } = *parameters;
    // The first events of a new partition could be late.
    let can_grow = parameters.script.event_time_queries().next().is_none();
    // On the members' volumes, the survivor would lack files of the checkpoint.
    let can_rebuild = parameters.has_lost_volumes && parameters.shared_checkpoints;
    Nemesis {
        faults: vec![
            (
                5,
                !has_failures || draw(true) || draw(true),
                World::scale_job,
            ),
            (
                3,
                !parameters.shrinks_and_returns && (!has_failures || draw(true)),
                World::drain_member,
            ),
            (1, draw(true), World::transfer_leadership),
            (1, draw(true), World::rebalance_job),
            (1, draw(can_grow), World::add_partition),
            (
                3,
                parameters.restores_savepoint || draw(true),
                World::request_savepoint,
            ),
            (2, draw(has_failures), failure!(edit_script for 0)),
            (
                4,
                draw(has_failures) || draw(has_failures),
                failure!(crash for 0),
            ),
            (4, draw(has_failures), World::fail_next_barrier),
            (1, draw(has_failures), failure!(outage for 0)),
            (4, draw(has_silence), failure!(pause, has_been_silent)),
            (4, has_long_pause, World::pause_once_for_long),
            (4, parameters.has_busy_workers, World::keep_worker_busy),
            (2, draw(has_silence), World::hang_worker),
            (2, draw(has_silence), failure!(partition, has_been_silent)),
            (1, draw(has_silence), failure!(cut_one_way, has_been_silent)),
            (
                2,
                draw(has_silence),
                failure!(delay_one_way, has_been_silent),
            ),
            (1, draw(has_failures), failure!(slow_disk)),
            (1, draw(has_failures), failure!(fill_volume)),
            (1, draw(has_failures), failure!(hide_checkpoints)),
            (
                2,
                parameters.faulty_volume.is_some(),
                failure!(damage_volume),
            ),
            (6, parameters.has_lost_volumes, World::lose_any_volume),
            (6, can_rebuild, World::lose_quorum),
            (3, draw(has_failures), failure!(fail_broker)),
            (3, draw(has_failures), failure!(delay_calls)),
            (2, draw(has_failures), failure!(expire_transactions)),
            (1, draw(has_failures), failure!(outlast_producers)),
        ],
        start: ms(300),
        duration,
        interval,
        max_downtime: MAX_FAULT,
        max_partition: MAX_FAULT,
        max_pause: MAX_FAULT,
        longest_timeout: micros(parameters.longest_timeout()),
    }
}

impl World {
    /// The next member that finishes a task during a barrier fails before it can report that.
    fn fail_next_barrier(&mut self, _: usize) {
        self.kind.fails_next_barrier = true;
    }

    /// Either way, the member is replaced.
    pub(super) fn crash_or_freeze(&mut self, at: usize) {
        if self.kind.parameters.has_silence && self.rng.bool() {
            self.kind.has_been_silent = true;
            self.note_failure(MAX_FAULT);
            self.pause_for(MAX_FAULT, at);
        } else {
            self.note_failure(0);
            self.crash(at);
        }
    }

    /// The pause also outlasts the member's transactions.
    fn pause_once_for_long(&mut self, at: usize) {
        if self.kind.long_pause_until.is_none() && self.nodes[at].process.is_some() {
            let timeout = self.nemesis.longest_timeout;
            self.kind.long_pause_until = Some(self.now() + timeout * 11 / 10);
            self.kind.has_been_silent = true;
            self.note_failure(timeout * 3 / 2);
            self.long_pause(at);
            self.after(timeout, Event::ExpireTransactions);
        }
    }

    pub(super) fn is_in_long_pause(&self) -> bool {
        Some(self.now()) < self.kind.long_pause_until
    }

    /// Erases a volume once the copies on the previous one are replaced. Nothing may then be lost.
    fn lose_any_volume(&mut self, at: usize) {
        let kind = &self.kind;
        // Until then, a segment with an erased copy may still be added.
        let is_fenced = |epoch| kind.metadata.min_epoch > epoch + 1;
        let is_repaired = kind.lost_volume_epoch.is_none_or(is_fenced)
            && kind.volumes.missing(&kind.metadata.segments).is_empty();
        if kind.survivor.is_none() && (kind.parameters.shared_checkpoints || is_repaired) {
            self.note_failure(0);
            self.lose_whole_volume(at);
        }
    }

    fn lose_whole_volume(&mut self, at: usize) {
        self.counters.add("lost volumes");
        // While the metadata group is incomplete, it would not survive the loss of its data too.
        if !self.lose_member_volume(at) {
            self.crash(at);
        }
        self.kind.lost_volume_epoch = Some(self.kind.metadata.checkpoint.epoch);
        self.kind.volumes.erase(at);
    }

    /// A member loses its local state, and its files are lost or corrupt.
    fn damage_volume(&mut self, _: usize) {
        let at = self
            .kind
            .parameters
            .faulty_volume
            .expect("the fault is enabled");
        if self.rng.bool() {
            return self.lose_whole_volume(at);
        }
        self.crash(at);
        self.kind.volumes.needs_check.set(true);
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
        self.heal_brokers();
        let now = self.broker_time();
        match &mut self.kind.brokers {
            Brokers::CommitLog(log) => {
                self.counters.add("power losses of CommitLog");
                log.lose_power(now, &mut self.rng);
            }
            Brokers::Model(model) => {
                self.counters.add("broker failovers");
                let broker = self.rng.i32(0..MODEL_BROKERS);
                // The partitions of a stale leader would look idle.
                if self.rng.bool() && !self.kind.parameters.script.has_idle_partition {
                    model.isolate_broker(broker);
                } else {
                    model.stop_broker(broker);
                }
                self.heal_later(Event::HealBrokers);
            }
        }
    }

    /// A member's requests reach the brokers late, possibly after those of its successor.
    fn delay_calls(&mut self, at: usize) {
        self.counters.add("delayed links to the brokers");
        self.kind.calls_delayed_until[at] = self.now() + self.rng.u64(..MAX_FAULT);
    }

    /// The brokers' clock passes the timeout of every open transaction.
    pub(super) fn expire_transactions(&mut self, _: usize) {
        self.counters.add("transaction timeouts");
        self.kind.brokers_skipped_ms += 61_000;
        self.poll_brokers();
    }

    /// As if the job had been down for a week, while others wrote to a shard's progress partition.
    fn outlast_producers(&mut self, _: usize) {
        (0..NODES).for_each(|at| self.crash(at));
        if let Brokers::Model(model) = &mut self.kind.brokers {
            self.counters
                .add("outages that outlast transactions and producer IDs");
            model.expire_producers();
        }
        let now = self.broker_time();
        let topic = format!("{JOB_NAME}.progress");
        let shard = self.rng.i32(0..SINK_SHARDS as i32);
        if self.kind.brokers.read(&topic, shard, 0).is_some() {
            let record = NewRecord {
                timestamp: now,
                key: Some(b"other"),
                value: Some(b"1"),
            };
            self.kind.brokers.append(&topic, shard, &[record; 256], now);
        }
    }

    pub(super) fn heal_brokers(&mut self) {
        if let Brokers::Model(model) = &mut self.kind.brokers {
            (0..MODEL_BROKERS).for_each(|broker| model.start_broker(broker));
        }
    }

    pub(super) fn heal_volumes(&mut self) {
        self.kind.volumes.full = None;
        self.kind.volumes.is_hidden = false;
    }

    fn heal_later(&mut self, event: Event) {
        let delay = self.rng.u64(..MAX_FAULT);
        self.after(delay, event);
    }
}
