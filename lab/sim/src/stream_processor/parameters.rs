//! The random configuration of a run.

use std::time::Duration;

use fastrand::Rng;
use quorate_stream_processor_core::{Config, FEATURE_LEVEL, WriteBackLimits};

use super::queries::Query;
use super::script::{Script, Start};
use crate::harness::{DataShape, draw_size};

pub const NODES: usize = 5;
const VOTERS: usize = 3;
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
/// The longest wait, in failure timeouts: until a silent holder's files are replaced, and until an
/// unused copy is deleted.
const LONGEST_TIMEOUTS: u32 = 20;
pub const JOB_NAME: &str = "sim.job";

/// What stays slow for a whole run. The job must still make progress.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Slow {
    /// The network, and with it the commits of the metadata group.
    Links,
    Volumes,
    Brokers,
    /// Checkpoint files and Raft snapshots travel at this many bytes per second.
    Transfers(u64),
    /// Each load of checkpoint files outlasts the checkpoint interval, however small they are.
    Loads,
}

#[derive(Clone, Debug)]
pub struct Parameters {
    pub script: Script,
    /// Without failures there are only planned changes, which must not start a new attempt.
    pub has_failures: bool,
    /// Whether a member that runs can be silent: paused, or cut off.
    pub has_silence: bool,
    /// Whether a poll can outlast the failure timeout, which is no failure while it makes progress.
    pub has_busy_workers: bool,
    pub slow: Option<Slow>,
    /// Whether the job is scaled in once, and out again after the faults. The members that return
    /// then load newer bases over copies whose last writes they still hold back.
    pub shrinks_and_returns: bool,
    pub is_exactly_once: bool,
    /// Whether the broker is CommitLog instead of the model.
    pub is_on_commit_log: bool,
    /// When the feature level rises, in milliseconds, unless the job starts at the highest.
    pub upgrade_at_ms: Option<u64>,
    pub shared_checkpoints: bool,
    /// The only node whose files are damaged, so that another copy of each remains.
    pub faulty_volume: Option<usize>,
    /// Whether any member can lose its volume, one after the other.
    pub has_lost_volumes: bool,
    /// Whether single reads and writes of files time out.
    pub has_file_errors: bool,
    /// Whether a second job continues from a savepoint at the end.
    pub restores_savepoint: bool,
    pub has_late_events: bool,
    /// Without a dead-letter topic, no record is undecodable, and late rows have their own topic.
    pub has_dead_letter_topic: bool,
    /// The size of the metadata group.
    pub voters: usize,
    min_replicas: u32,
    max_replicas: u32,
    pub partitions: i32,
    pub output_partitions: i32,
    /// The events that are in the topic before the job starts.
    pub backlog: i64,
    pub keys: usize,
    /// The longest that a task usually waits, before and after its work.
    pub task_ms: u64,
    failure_heartbeats: u32,
    file_bytes: usize,
    pub output_bytes: usize,
    state_buffer_bytes: usize,
    batch_rows: usize,
    batch_writes: usize,
    min_chain_length: usize,
    pub write_back: WriteBackLimits,
    pub has_small_raft_limits: bool,
}

impl Parameters {
    pub fn draw(shape: DataShape, rng: &mut Rng) -> Self {
        // A move needs a new owner to load one checkpoint's deltas within two failure timeouts.
        let transfers = Slow::Transfers(12_000 * draw_size(rng, 4) as u64);
        let slow = rng
            .choice([
                Slow::Links,
                Slow::Volumes,
                Slow::Brokers,
                transfers,
                transfers,
            ])
            .filter(|_| rng.u8(..8) == 0)
            .or_else(|| (rng.u8(..14) == 0).then_some(Slow::Loads));
        let shrinks_and_returns = slow.is_none() && rng.u8(..10) == 0;
        let upgrade_at_ms = (rng.u8(..5) == 0).then(|| rng.u64(400..1200));
        let script = Script::draw(rng);
        // A seed with failures has a failure timeout in which no such load ends.
        let has_failures = slow != Some(Slow::Loads)
            && !shrinks_and_returns
            && rng.u8(..if slow.is_some() { 2 } else { 6 }) > 0;
        let is_exactly_once = rng.u8(..5) > 0;
        let shared_checkpoints = rng.u8(..4) == 0;
        let faulty_volume =
            (has_failures && !shared_checkpoints && rng.u8(..3) == 0).then(|| rng.usize(..2));
        let has_lost_volumes = has_failures && faulty_volume.is_none() && rng.u8(..4) == 0;
        let needs_copies = faulty_volume.is_some() || has_lost_volumes;
        let restores_savepoint =
            is_exactly_once && script.start == Start::Earliest && rng.u8(..4) == 0;
        // A replay of published output could open the window again.
        let has_late_events = is_exactly_once
            && !restores_savepoint
            && script.event_time_queries().eq([Query::Tumble]);
        // A group of one is cheaper to simulate, and allows files with one copy.
        let voters = if has_failures && !needs_copies && rng.bool() {
            1
        } else {
            VOTERS
        };
        // Small buffers take a checkpoint for every few rows.
        let scale = if shape.is_large || slow.is_some() {
            8
        } else {
            1
        };
        let mut drawn = Self {
            has_failures,
            shrinks_and_returns,
            has_silence: has_failures && rng.bool(),
            has_busy_workers: rng.u8(..5) == 0,
            slow,
            is_exactly_once,
            is_on_commit_log: rng.u8(..3) == 0,
            upgrade_at_ms,
            shared_checkpoints,
            faulty_volume,
            has_lost_volumes,
            has_file_errors: has_failures && rng.u8(..4) == 0,
            restores_savepoint,
            has_late_events,
            has_dead_letter_topic: !has_late_events || upgrade_at_ms.is_some() || rng.bool(),
            voters,
            min_replicas: 1 + u32::from(needs_copies || rng.bool()),
            max_replicas: if rng.u8(..3) == 0 { NODES } else { VOTERS } as u32,
            partitions: rng.i32(1..=4),
            output_partitions: rng.i32(1..=3),
            backlog: if script.start != Start::BeforeTopic && rng.bool() {
                rng.i64(1..100)
            } else {
                0
            },
            keys: if shape.is_large {
                500
            } else {
                1 + draw_size(rng, 24)
            },
            task_ms: draw_size(rng, 24) as u64,
            // Without failures, no election may outlast the timeout.
            failure_heartbeats: if has_failures { rng.u32(5..=8) } else { 15 },
            file_bytes: 1024 * draw_size(rng, 32),
            output_bytes: 128 * scale * draw_size(rng, 256),
            state_buffer_bytes: 1024 * scale * draw_size(rng, 256),
            batch_rows: draw_size(rng, 256),
            batch_writes: draw_size(&mut Rng::with_seed(!rng.get_seed()), 8192),
            // Frequent bases would replace lost copies without a repair.
            min_chain_length: if rng.u8(..3) == 0 {
                256
            } else {
                draw_size(rng, 16)
            },
            write_back: draw_write_back_limits(rng),
            has_small_raft_limits: slow.is_none() && rng.bool(),
            script,
        };
        if shrinks_and_returns {
            (drawn.min_replicas, drawn.max_replicas) = (VOTERS as u32, VOTERS as u32);
            drawn.min_chain_length = draw_size(rng, 3);
            // An outbox then has many pages, and a later one often has fewer.
            drawn.file_bytes = 1024;
            drawn.write_back = WriteBackLimits {
                min_bytes: 0,
                ..WriteBackLimits::default()
            };
        } else if slow == Some(Slow::Loads) {
            // Most scalings then move key groups.
            drawn.max_replicas = NODES as u32;
        }
        drawn
    }

    pub fn draw_replicas(&self, rng: &mut Rng) -> u32 {
        // Most races need three workers.
        let [first, second] = [(); 2].map(|()| rng.u32(self.min_replicas..=self.max_replicas));
        first.max(second.min(3))
    }

    /// Whether the first member always holds a savepoint. Frequent bases soon replace its files.
    pub fn holds_savepoint(&self) -> bool {
        self.min_chain_length < 4 && !self.has_silence
    }

    /// The topic with the output of a query.
    pub fn topic(&self, query: Query) -> String {
        if query == Query::DeadLetters && !self.has_dead_letter_topic {
            format!("{JOB_NAME}.late")
        } else {
            query.topic()
        }
    }

    pub fn failure_timeout(&self) -> Duration {
        HEARTBEAT_INTERVAL * self.failure_heartbeats
    }

    pub fn longest_timeout(&self) -> Duration {
        self.failure_timeout() * LONGEST_TIMEOUTS
    }

    pub fn member_config(&self, name: &str, incarnation: u64) -> Config {
        Config {
            shared_checkpoints: self.shared_checkpoints,
            state_buffer_bytes: self.state_buffer_bytes,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            failure_heartbeats: self.failure_heartbeats,
            file_bytes: self.file_bytes,
            output_bytes: self.output_bytes,
            batch_rows: self.batch_rows,
            batch_writes: self.batch_writes,
            min_chain_length: self.min_chain_length,
            initial_level: FEATURE_LEVEL - u32::from(self.upgrade_at_ms.is_some()),
            ..Config::new(name.into(), JOB_NAME.into(), incarnation)
        }
    }
}

/// The snapshots of a run have between a few bytes and a few kilobytes.
fn draw_write_back_limits(rng: &mut Rng) -> WriteBackLimits {
    let min_bytes = draw_size(rng, 4096);
    WriteBackLimits {
        min_bytes,
        max_bytes: min_bytes + 256 * draw_size(rng, 256),
        max_checkpoints: 1 + draw_size(rng, 32),
    }
}
