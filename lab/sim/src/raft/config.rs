//! Derives the harness's configuration and the weighted faults from a seed's parameters.

use super::machine::WithoutHistory;
use super::parameters::{CATCH_UP_MS, MAX_CLOCK_SPEED, Parameters};
use super::state::{Raft, World};
use crate::harness::{Config, GroupConfig, Nemesis};
use crate::queue::ms;

impl Parameters {
    /// The harness's parameters.
    pub(super) fn config(&self) -> Config<Raft> {
        let nemesis = Nemesis {
            faults: vec![
                (2, self.crashes, World::crash_member),
                (1, self.crashes && self.power_losses, World::tear_writes),
                (1, self.outages, World::outage),
                (2, self.partitions, World::partition_and_reconfigure),
                (1, self.one_way, World::cut_one_way),
                (1, self.one_way, World::delay_one_way),
                (2, self.write_bursts, World::write_burst),
                (1, self.partitions, World::isolate_leader),
                (1, true, World::replay_write),
                (1, self.pauses, World::pause),
                (1, self.long_pauses, World::long_pause),
                (
                    1,
                    self.write_bursts && self.even_values,
                    World::write_steadily,
                ),
                (4, self.slow_snapshots.is_some(), World::lose_volume),
                (1, self.slow_disks, World::slow_disk),
                (2, self.frozen_disks, World::freeze),
                (1, self.failing_syncs, World::fail_next_sync),
                (1, self.damage, World::damage),
                (1, self.membership, |world, _| world.change_wanted()),
                (3, self.transfers, World::transfer),
                (1, self.skew, World::jump_clock),
                (1, true, World::minor_fault),
            ],
            start: ms(30 * self.members as u64),
            duration: self.faults_for,
            interval: self.fault_interval,
            max_downtime: ms(300),
            max_partition: ms(500),
            max_pause: ms(500),
            longest_timeout: ms(self.request_timeout_ms.max(CATCH_UP_MS)),
        };
        let max_drift = (MAX_CLOCK_SPEED - 1001) * 1000;
        Config {
            nodes: self.nodes,
            max_drift: if self.skew { max_drift } else { 0 },
            nemesis,
            group: Some(GroupConfig {
                network: self.network,
                is_managed: false,
                crashes_in_tasks: self.crashes,
                slow_installs: self.slow_installs,
                max_snapshot_write: self.slow_snapshots.map_or(0, |it| it.max_write),
                counts_snapshots: true,
                replays_replies: true,
                batch_delay: self.batch_delay,
                delays_commit_notices: true,
                max_apply_bytes: self.max_apply_bytes,
                snapshot_damage: self.snapshot_damage,
                ..GroupConfig::new(self.nodes, WithoutHistory)
            }),
            recovery_timeout: ms(15_000),
            description: format!("{self:?}"),
            ..Config::default()
        }
    }
}
