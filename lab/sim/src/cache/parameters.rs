//! The random configuration of one Cache simulation run: cluster size, settings and enabled faults. Each seed enables only a
//! subset of the faults, a technique known as swarm testing.

use std::time::Duration;

use fastrand::Rng;
use quorate_cache_core::aof::AppendFsync;
use quorate_cache_core::cluster::{Acknowledge, Layout, Settings};

use super::commands::TYPES;
use crate::harness::{DataShape, FaultMix, FaultRates, draw_run_length, draw_size};
use crate::queue::{Time, ms};

/// How much faster than the slowest clock the fastest may run, in percent.
const DRIFT_PERCENT: u32 = 5;
/// How far one clock may be off, in millionths. Two clocks differ by twice this, which must stay below the bound.
pub const MAX_DRIFT: u64 = DRIFT_PERCENT as u64 * 10_000 / 2 - 700;

/// A node's memory budget in a random seed.
const MEMORY: u64 = 4 << 20;
/// The lease of the runs that time failovers. Other seeds draw a shorter one.
pub const MAX_LEASE: Duration = Duration::from_millis(300);

/// The smallest backlog that a single write does not overrun, if it is half full. In production
/// every backlog is like that.
const MIN_REALISTIC_BACKLOG: u64 = 4 << 10;
/// The longest that a write stays unsynced with `EverySecond`.
pub const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// A node that is blocked for longer counts as hung.
pub const MAX_STALL: Time = ms(700);

/// The data that a seed stores besides its numbered keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dataset {
    /// Companions.
    Mixed,
    /// Companions, and one slot with thousands of keys and a long list.
    HugeSlot,
    /// Companions, and a set that exceeds one replication frame, with the results of commands on it.
    LargeValues,
    /// More strings than fit in memory.
    Evicting,
}

impl Dataset {
    /// The typical size of a message of a snapshot. It has at least one whole frame.
    fn chunk_bytes(self, settings: &Settings) -> u64 {
        let frame = match self {
            Self::Mixed => 64,
            Self::HugeSlot => 4 << 10,
            Self::LargeValues => 16 << 10,
            Self::Evicting => 128 << 10,
        };
        settings.snapshot_chunk_bytes as u64 + frame
    }

    /// The typical size of a snapshot.
    fn bytes(self) -> u64 {
        match self {
            Self::Mixed => 4 << 10,
            Self::HugeSlot => 128 << 10,
            Self::LargeValues => 640 << 10,
            Self::Evicting => MEMORY,
        }
    }
}

/// The randomly drawn faults and sizes of one simulation run.
#[derive(Clone, Debug)]
pub struct Parameters {
    /// The settings of every node.
    pub settings: Settings,
    pub dataset: Dataset,
    /// The key that gets most requests. It selects the data type that the seed tests most.
    pub hot_key: u8,
    /// A larger hash has an index of its fields.
    pub small_hash_bytes: usize,
    /// Some scripts exceed their memory limit.
    pub aborts_scripts: bool,
    /// Clients load and delete function libraries.
    pub has_functions: bool,
    /// A client writes as fast as it may whenever a copy begins.
    pub has_pipelines: bool,
    /// The nodes evict only keys with a TTL.
    pub is_volatile: bool,
    /// Clients send `FLUSHALL`.
    pub flushes: bool,
    /// Unless it is 0, all links and disks are this slow, and nothing fails.
    pub latency: Time,
    /// The bytes of snapshots that a link carries per second, if that is limited.
    pub transfer_rate: Option<u64>,
    /// The size of a segment of the log.
    pub segment_bytes: u64,
    /// One in this many writes of the log starts a snapshot.
    pub save_odds: u32,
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
    /// The cluster also shrinks to its smallest layout, and grows again once nodes are removed.
    /// They return with their volumes, often to another shard.
    pub scales_back: bool,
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
    /// Nodes lose their snapshots, logs and Raft data.
    pub loses_volumes: bool,
    /// A bit flips in the logs of persistent nodes.
    pub damages_logs: bool,
    /// Many processes die at once.
    pub outages: bool,
    /// Processes are paused without noticing.
    pub pauses: bool,
    /// Some pauses outlast every timeout.
    pub long_pauses: bool,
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
        let shards = [1, 1, 1, 2, 2, 3][rng.usize(..6)];
        let replicas = [0, 1, 1, 2, 2][rng.usize(..5)];
        let nodes = shards * (1 + replicas);
        let voters = if nodes < 3 || rng.bool() { 1 } else { 3 };
        let acknowledge = match replicas > 0 && rng.u8(..3) > 0 {
            true => Acknowledge::Replica,
            false => Acknowledge::Primary,
        };
        let mut settings = Settings {
            lease: MAX_LEASE,
            drift_percent: DRIFT_PERCENT,
            renew_interval: Duration::from_millis(60),
            replication_timeout: Duration::from_millis(rng.u64(130..250)),
            resync_timeout: Duration::from_millis(700),
            acknowledge,
            is_persistent: false,
            backlog: 1 << rng.u32(6..16).min(rng.u32(6..20)),
            snapshot_chunk_bytes: 1 << rng.u32(0..10).min(rng.u32(0..12)),
            chunks_per_report: draw_size(rng, 16) as u32,
            send_window: 16,
            group: (0..voters).map(|at| format!("n-{at}").into()).collect(),
            bootstrap_wait: Duration::from_millis(500),
        };
        // A large seed takes as long as many small ones.
        let dataset = match rng.u8(..8) {
            0 if shape.is_large => Dataset::HugeSlot,
            1 | 2 if shape.is_large => Dataset::Evicting,
            3 if shape.is_large => Dataset::LargeValues,
            _ => Dataset::Mixed,
        };
        // As in production, the backlog is about 1/16 of a large dataset.
        match dataset {
            Dataset::Mixed => {}
            Dataset::HugeSlot => settings.backlog = 8 << 10,
            Dataset::LargeValues | Dataset::Evicting => settings.backlog = MEMORY / 16,
        }
        let fsync = match rng.u8(..6) {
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
        let one_crash = acknowledge == Acknowledge::Replica && rng.u8(..12) == 0;
        let is_slow = !one_crash && dataset == Dataset::Mixed && rng.u8(..20) == 0;
        let mut mix = FaultMix::NONE;
        let mut network = FaultRates::draw(rng, 0, 60, 0);
        let mut transfer_rate = None;
        if !one_crash && !is_slow {
            mix = FaultMix::draw(rng);
            network = FaultRates::draw(rng, 10, 60, 30);
            settings.lease = MAX_LEASE * rng.u32(60..=100) / 100;
            if dataset == Dataset::Mixed && rng.u8(..4) == 0 {
                settings.send_window = draw_size(rng, 15);
            }
            if rng.u8(..4) == 0 {
                // Lease renewals wait behind a window of chunks. As in production, it takes less than a lease to drain.
                let window = settings.send_window as u64 * dataset.chunk_bytes(&settings);
                transfer_rate = Some(window * 1000 / rng.u64(20..80));
                settings.backlog = settings.backlog.max(MIN_REALISTIC_BACKLOG);
            }
        }
        let has_pipelines = dataset == Dataset::Mixed && !one_crash && rng.u8(..8) == 0;
        if has_pipelines {
            settings.backlog = MIN_REALISTIC_BACKLOG;
        }
        let scales = if one_crash || rng.bool() {
            0
        } else {
            rng.u32(1..4)
        };
        let scales_back = fsync.is_some() && scales > 0 && shards > 1 && rng.bool();
        let typical_duration = ms(if one_crash || scales_back || dataset != Dataset::Mixed {
            1500
        } else {
            900
        });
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
            hot_key: rng.u8(..TYPES.len() as u8),
            small_hash_bytes: draw_size(rng, 4096),
            aborts_scripts: dataset == Dataset::Mixed && rng.u8(..4) == 0,
            has_functions: dataset == Dataset::Mixed && rng.u8(..6) == 0,
            has_pipelines,
            is_volatile: dataset == Dataset::Evicting && rng.bool(),
            flushes: dataset == Dataset::Mixed && mix.enables(rng) && rng.bool(),
            latency: if is_slow { ms(rng.u64(4..15)) } else { 0 },
            transfer_rate,
            segment_bytes: 256 * draw_size(rng, 64) as u64,
            save_odds: 4 * draw_size(rng, 64) as u32,
            layout,
            scales: scales - u32::from(scales_back),
            scales_back,
            // A layout with fewer replicas would need more shards for its voters.
            is_unsharded: max_shards == 1 && voters <= 1 + replicas.0,
            max_shards,
            replicas,
            clients: rng.usize(2..=4),
            fault_duration: if one_crash {
                typical_duration
            } else {
                draw_run_length(rng, typical_duration)
            },
            fault_interval: ms(rng.u64(40..320)),
            think_time: ms(rng.u64(1..if dataset == Dataset::Mixed { 40 } else { 10 })),
            network,
            partitions: mix.enables(rng),
            one_way: mix.enables(rng),
            crashes: mix.enables(rng),
            restarts: mix.enables(rng),
            outages: mix.enables(rng) && rng.bool(),
            pauses: mix.enables(rng),
            long_pauses: mix.enables(rng) && rng.bool(),
            leader_changes: mix.enables(rng),
            slow_disks: mix.enables(rng),
            skew: rng.u8(..4) > 0,
            loses_volumes: mix.enables(rng) && rng.bool(),
            damages_logs: fsync.is_some() && mix.enables(rng),
            one_crash,
        }
    }

    /// The think time at which writes leave room in the send window for a resync.
    pub(super) fn sustainable_think_time(&self) -> Time {
        let round_trips = ms(12) + 8 * self.latency;
        round_trips * self.clients as u64 / self.settings.send_window as u64
    }

    /// The longest time for which a node, a controller or a log waits.
    pub(super) fn longest_timeout(&self) -> Time {
        let settings = &self.settings;
        let timeouts = [
            settings.lease * 2,
            settings.resync_timeout,
            settings.bootstrap_wait,
            settings.forget_timeout(),
            Duration::from_micros(MAX_STALL),
            self.fsync.map_or(Duration::ZERO, |_| SYNC_INTERVAL),
        ];
        timeouts
            .into_iter()
            .fold(0, |max, it| max.max(it.as_micros() as Time))
    }

    /// Whether one write can push a replica out of the backlog, so that throttling cannot protect it.
    pub(super) fn has_tiny_backlog(&self) -> bool {
        self.settings.backlog < MIN_REALISTIC_BACKLOG
    }

    /// The typical size of the unacknowledged part of a snapshot.
    pub(super) fn window_bytes(&self) -> u64 {
        self.settings.send_window as u64 * self.dataset.chunk_bytes(&self.settings)
    }

    /// The time that the limited rate adds to a copy of all data.
    pub(super) fn transfer_time(&self) -> Time {
        self.transfer_rate
            .map_or(0, |rate| ms(1000) * self.dataset.bytes() / rate)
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
