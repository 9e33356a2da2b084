//! The random configuration of one Cache simulation run: cluster size, settings and enabled faults. Each seed enables only a
//! subset of the faults, a technique known as swarm testing.

use std::time::Duration;

use fastrand::Rng;
use quorate_cache_core::aof::AppendFsync;
use quorate_cache_core::cluster::{Acknowledge, Layout, Settings};

use super::commands::Dataset;
use super::store::MEMORY;
use crate::harness::{DataShape, FaultRates};
use crate::queue::{Time, ms};

/// How much faster than the slowest clock the fastest may run, in percent.
const DRIFT_PERCENT: u32 = 5;
/// How far one clock may be off, in millionths. Two clocks differ by twice this, which must stay below the bound.
pub const MAX_DRIFT: u64 = DRIFT_PERCENT as u64 * 10_000 / 2 - 700;

/// The randomly drawn faults and sizes of one simulation run.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// The settings of every node.
    pub settings: Settings,
    pub dataset: Dataset,
    /// Set if the nodes are persistent.
    pub fsync: Option<AppendFsync>,
    /// A node's memory budget.
    pub memory: u64,
    /// The initial numbers of shards and replicas.
    pub layout: Layout,
    /// Mode Replicated: one shard, whose keys are in several databases.
    pub is_unsharded: bool,
    /// The number of layout changes.
    pub scales: u32,
    /// The maximum number of shards.
    pub max_shards: u32,
    /// The minimum and maximum replicas per shard.
    pub replicas: (u32, u32),
    /// How many clients there are.
    pub clients: usize,
    /// How long faults last.
    pub fault_duration: Time,
    /// The mean time between two faults.
    pub fault_interval: Time,
    /// The mean time that a client waits between two requests.
    pub think_time: Time,
    /// The rates of message loss, duplication and delay.
    pub network: FaultRates,
    /// Links between nodes are cut.
    pub partitions: bool,
    /// Links are also cut in one direction only.
    pub one_way: bool,
    /// Processes crash and lose their memory.
    pub crashes: bool,
    /// Processes restart gracefully.
    pub restarts: bool,
    /// Many processes die at once.
    pub outages: bool,
    /// Processes are paused without noticing.
    pub pauses: bool,
    /// The Raft leader transfers leadership or stalls.
    pub leader_changes: bool,
    /// The voters' disks are slow or stall, so proposals time out and are applied later.
    pub slow_disks: bool,
    /// Clocks run at different speeds.
    pub skew: bool,
    /// A single crash or stall is the only fault, so no acknowledged write may be lost.
    pub one_crash: bool,
}

impl Parameters {
    /// Draws a random configuration.
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        let shards = rng.u32(1..=3);
        let replicas = rng.u32(0..=2);
        let nodes = shards * (1 + replicas);
        let voters = if nodes < 3 || rng.u8(..4) == 0 { 1 } else { 3 };
        let acknowledge = match replicas > 0 && rng.u8(..3) > 0 {
            true => Acknowledge::Replica,
            false => Acknowledge::Primary,
        };
        let mut settings = Settings {
            lease: Duration::from_millis(300),
            drift_percent: DRIFT_PERCENT,
            renew_interval: Duration::from_millis(60),
            replication_timeout: Duration::from_millis(rng.u64(130..250)),
            acknowledge,
            is_persistent: false,
            backlog: 1 << rng.u32(6..16).min(rng.u32(6..20)),
            snapshot_chunk_bytes: 1 << rng.u32(0..10).min(rng.u32(0..12)),
            group: (0..voters).map(|at| format!("n-{at}").into()).collect(),
            bootstrap_wait: Duration::from_millis(500),
        };
        let dataset = match shape.is_large {
            false => Dataset::Mixed,
            true if rng.u8(..3) == 0 => Dataset::Evicting,
            true => Dataset::HugeSlot,
        };
        // As in production, the backlog is about 1/16 of a large dataset.
        match dataset {
            Dataset::Mixed => {}
            Dataset::HugeSlot => settings.backlog = 8 << 10,
            Dataset::Evicting => settings.backlog = MEMORY / 16,
        }
        // A draw from `rng` itself would change every seed in `planted.txt`.
        let fsync = match rng.clone().fork().u8(..6) {
            _ if dataset == Dataset::Evicting => None,
            0 => Some(AppendFsync::Always),
            1 => Some(AppendFsync::EverySecond),
            _ => None,
        };
        settings.is_persistent = fsync.is_some();
        let layout = Layout {
            generation: 1,
            shards,
            replicas,
        };
        let one_crash = acknowledge == Acknowledge::Replica && rng.u8(..5) == 0;
        let mut some = || !one_crash && rng.bool();
        let (partitions, one_way, pauses, leader_changes) = (some(), some(), some(), some());
        let (crashes, restarts, slow_disks, outages) = (some(), some(), some(), some() && some());
        let network = match one_crash {
            true => FaultRates::draw(rng, 0, 60, 0),
            false => FaultRates::draw(rng, 10, 60, 30),
        };
        let scales = if one_crash { 0 } else { rng.u32(..5) };
        let max_shards = if scales == 0 {
            shards
        } else {
            rng.u32(shards..=3)
        };
        let min = u32::from(acknowledge == Acknowledge::Replica);
        let replicas = match scales {
            0 => (replicas, replicas),
            _ => (min, rng.u32(replicas..=2)),
        };
        Parameters {
            settings,
            dataset,
            fsync,
            memory: MEMORY,
            layout,
            scales,
            // A layout with fewer replicas would need more shards for its voters.
            is_unsharded: max_shards == 1 && voters <= 1 + replicas.0,
            max_shards,
            replicas,
            clients: rng.usize(2..=4),
            fault_duration: ms(rng.u64(1500..4000)),
            fault_interval: ms(rng.u64(40..320)),
            think_time: ms(rng.u64(1..10)),
            network,
            partitions,
            one_way,
            crashes,
            restarts,
            outages,
            pauses,
            leader_changes,
            slow_disks,
            skew: rng.u8(..4) > 0,
            one_crash,
        }
    }

    /// The maximum number of nodes.
    pub(super) fn nodes(&self) -> usize {
        let nodes = |replicas| self.shards(replicas).1 * (1 + replicas);
        let max = (self.replicas.0..=self.replicas.1).map(nodes).max();
        max.unwrap_or(0) as usize
    }

    /// The minimum and maximum number of shards for a replica count. The Raft voters must always remain.
    pub fn shards(&self, replicas: u32) -> (u32, u32) {
        let voters = self.settings.group.len() as u32;
        let min = voters.div_ceil(1 + replicas);
        (min, self.max_shards.max(min))
    }
}
