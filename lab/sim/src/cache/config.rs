//! Derives the harness's configuration and the weighted faults from a seed's parameters.

use quorate_cache_core::cluster::MapStateMachine;

use super::parameters::{MAX_DRIFT, Parameters};
use super::state::{Cache, Event, World};
use super::store::WALL_SKEW;
use crate::harness::{Config, GroupConfig, Nemesis};
use crate::queue::ms;

impl Parameters {
    /// The parameters of the simulation harness.
    pub(super) fn config(&self) -> Config<Cache> {
        let mut nemesis = Nemesis {
            faults: vec![
                (2, self.crashes, World::crash),
                (2, self.partitions, World::partition),
                (2, self.partitions, |world, _| {
                    world.kind.isolates_after_grant = true
                }),
                (1, self.one_way, World::cut_one_way),
                (2, self.one_way, World::delay_one_way),
                (2, self.pauses, World::pause),
                (1, self.pauses, World::stall),
                (1, self.long_pauses, World::long_pause),
                (1, self.leader_changes, World::transfer_leadership),
                (2, self.leader_changes, World::stall_group_leader),
                (1, self.restarts, World::restart),
                (1, self.restarts || self.latency > 0, World::step_down),
                (1, self.flushes, |world, at| {
                    world.after_on(0, at, Event::Flush { at })
                }),
                (1, self.outages, World::outage),
                (1, self.loses_volumes, World::lose_volume),
                (1, self.slow_disks, World::slow_disk),
                (1, self.slow_disks, World::stall_disk),
            ],
            duration: self.fault_duration,
            interval: self.fault_interval,
            start: ms(400) + 40 * self.latency,
            max_downtime: ms(600),
            max_partition: ms(800),
            max_pause: ms(600),
            longest_timeout: self.longest_timeout(),
        };
        if self.one_crash {
            nemesis.faults = vec![
                (1, true, World::crash_once),
                (1, true, World::stall_primary),
            ];
            // By then the shards have their replicas.
            nemesis.start = ms(1000);
        } else if self.fsync.is_some() && self.latency == 0 {
            nemesis
                .faults
                .push((1, self.crashes || self.restarts, World::outage));
            nemesis.faults.push((1, self.crashes, World::power_loss));
            nemesis
                .faults
                .push((1, self.damages_logs, World::damage_log));
            nemesis
                .faults
                .push((2, self.damages_logs, World::damage_logs_in_full_stop));
        }
        Config {
            nodes: self.nodes(),
            network: self.network,
            max_drift: if self.skew { MAX_DRIFT } else { 0 },
            max_wall_offset: ms(WALL_SKEW),
            nemesis,
            group: Some(GroupConfig {
                feature_level: quorate_cache_core::cluster::FEATURE_LEVEL,
                network: self.network,
                counts_snapshots: true,
                max_snapshot_write: self.transfer_rate.map_or(0, |_| ms(300)),
                replays_replies: true,
                delays_commit_notices: true,
                ..GroupConfig::new(self.settings.group.len(), MapStateMachine)
            }),
            recovery_timeout: ms(4000)
                + ms(8000) / self.settings.send_window as u64
                + 1000 * self.latency
                + 4 * self.transfer_time(),
            description: format!("{self:?}"),
        }
    }
}
