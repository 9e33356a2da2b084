//! The faults of a seed, and those that only a KvStore has.

use fastrand::Rng;
use quorate_kv_store_core::{level, node};
use quorate_multi_raft_core::{Input, Request};

use super::parameters::Parameters;
use super::state::{Event, KvStore, World};
use crate::harness::{Config, FaultMix, FaultRates, GroupConfig, Nemesis, draw_run_length};
use crate::queue::ms;

impl Parameters {
    /// The harness's configuration without faults.
    pub(super) fn config(&self) -> Config<KvStore> {
        Config {
            nodes: self.max_members,
            group: Some(GroupConfig {
                metadata_voters: Some(self.metadata_voters()),
                feature_level: level::LATEST,
                max_apply_bytes: self.max_apply_bytes,
                ..GroupConfig::new(self.max_members, self.machine)
            }),
            recovery_timeout: ms(15_000),
            description: format!("{self:?}"),
            ..Config::default()
        }
    }

    pub(super) fn config_with_faults(&self, rng: &mut Rng) -> Config<KvStore> {
        let mut config = self.config();
        if self.slowness > 0 {
            config.nemesis.faults = vec![(1, true, World::transfer_range_leader)];
            config.recovery_timeout = ms(60_000);
            return config;
        }
        let mix = FaultMix::draw(rng);
        let [crashes, outages, partitions, pauses, disks, losses] =
            [(); 6].map(|()| self.has_failures && mix.enables(rng));
        // Only a partition leaves writes that no hint delivers.
        let partitions = partitions || (self.has_failures && !self.has_strong_requests);
        let is_replicated = self.replication_factor > 1;
        config.max_drift = 50_000;
        config.nemesis = Nemesis {
            faults: vec![
                (2, crashes, World::crash),
                (2, crashes, World::power_loss),
                (1, outages, World::outage),
                (3, partitions, World::partition),
                (1, partitions, World::cut_one_way),
                (2, partitions, World::delay_one_way),
                (2, pauses, World::pause),
                // It makes a run several times as long.
                (2, self.has_failures && rng.u8(..24) == 0, World::long_pause),
                (1, pauses, World::stall_group_leader),
                (1, disks, World::slow_disk),
                (1, disks, World::stall_disk),
                (1, disks, World::fill_disk),
                (
                    1,
                    is_replicated && self.replaces_members(),
                    World::lose_disk,
                ),
                (1, self.max_skew > 0, World::step_clock),
                (2, is_replicated && mix.enables(rng), World::restart),
                (2, rng.bool(), World::transfer_range_leader),
                (1, mix.enables(rng), World::transfer_leadership),
                (
                    3,
                    self.max_members > self.metadata_voters() && rng.bool(),
                    World::scale_randomly,
                ),
            ],
            start: ms(rng.u64(200..500)),
            duration: draw_run_length(rng, ms(700)),
            interval: ms(rng.u64(50..250)),
            max_downtime: ms(500),
            max_partition: ms(800),
            max_pause: ms(700),
            longest_timeout: self.longest_timeout(),
        };
        let group = config.group.as_mut().expect("it has a metadata group");
        group.crashes_in_tasks = crashes && rng.u8(..4) == 0;
        // Some seeds raise the feature level under load.
        group.upgrade_at = ms(rng.u64(..4).saturating_sub(1) * 400);
        group.slow_installs = disks;
        group.counts_snapshots = true;
        group.replays_replies = true;
        group.delays_commit_notices = true;
        if self.transfer_rate.is_some() && rng.bool() {
            group.max_snapshot_write = ms(100);
        }
        if losses {
            // The node's connections do not duplicate messages.
            config.network = FaultRates::draw(rng, 50, 0, 30);
            group.network = FaultRates::draw(rng, 50, 30, 30);
        }
        config
    }
}

impl World {
    /// Sets a wall clock forward or back.
    pub(super) fn step_clock(&mut self, at: usize) {
        self.kind.machines[at].clock_offset_ms = self
            .rng
            .i64(0..=(self.kind.parameters.max_skew / ms(1)) as i64);
    }

    fn scale_randomly(&mut self, _: usize) {
        let members = self
            .rng
            .usize(self.kind.parameters.metadata_voters()..=self.nodes.len());
        self.resize(members);
    }

    fn transfer_range_leader(&mut self, at: usize) {
        let led: Vec<_> = self.nodes[at]
            .member
            .iter()
            .flat_map(|it| it.groups.led_ids())
            .collect();
        if let Some(group) = self.rng.choice(led) {
            self.admin_request(at, group, Request::Transfer { to: None });
        }
    }

    fn fill_disk(&mut self, at: usize) {
        self.counters.add("full disks");
        self.kind.has_had_full_disk = true;
        self.set_disk_full(at, true);
        let delay = self.rng.u64(..self.nemesis.max_pause);
        self.after(delay, Event::FreeSpace(at));
    }

    pub(super) fn set_disk_full(&mut self, at: usize, is_full: bool) {
        self.kind.machines[at].is_disk_full = is_full;
        self.push_input(at, Input::ReadOnly(is_full));
        self.push_node_input(at, node::Input::ReadOnly(is_full));
    }

    /// A member returns with an empty volume and a new identity. Every group survives one such loss.
    fn lose_disk(&mut self, at: usize) {
        if self.kind.lost_member.is_some()
            || self.not_ready().is_some()
            || self.not_replicated().is_some()
            || !self.may_lose_member_volume(at)
        {
            return;
        }
        self.kind.lost_member = self.nodes[at].disk.raft.identity;
        self.counters.add("lost disks");
        self.lose_member_volume(at);
        self.kind.machines[at].pending = Default::default();
        self.kind.machines[at].released = self.kind.machines[at].synced.clone();
    }
}
