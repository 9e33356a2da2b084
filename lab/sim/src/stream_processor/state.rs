//! The state of a run, and its events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_kafka_client::Call;
use quorate_multi_raft_core::metadata::Driver;
use quorate_store::MapStore;
use quorate_stream_processor_core::embedded::Cluster;
use quorate_stream_processor_core::savepoint::Savepoint;
use quorate_stream_processor_core::{
    Coordinator, Input, Keepalive, Metadata, Steps, Task, Worker, WriteBackStore,
};
use quorate_wire::stream_processor::{Job, JobStatus};

use super::brokers::Brokers;
use super::checkpoint::CheckpointState;
use super::oracle::Oracle;
use super::parameters::{NODES, Parameters};
use super::volumes::Volumes;
use crate::queue::Time;

pub(super) const CHECKPOINT: &str = "faults aimed at a checkpoint";
pub(super) const COMMIT: &str = "faults aimed at a commit of output";
pub(super) const MOVE: &str = "faults aimed at a move";
pub(super) const RESTORE: &str = "faults aimed at a restore";
pub(super) const COMPACTION: &str = "faults aimed at a new base";

pub(super) type World = crate::harness::World<StreamProcessor>;

/// The simulation of a StreamProcessor.
pub struct StreamProcessor {
    pub(super) parameters: Parameters,
    /// The job in the resource.
    pub(super) job: Job,
    /// The committed metadata.
    pub(super) metadata: Metadata,
    /// Each of its versions so far.
    pub(super) history: BTreeMap<u64, Metadata>,
    /// The state at its checkpoint.
    pub(super) state: CheckpointState,
    /// All that the metadata has ever had.
    pub(super) worker_ids: BTreeSet<u64>,
    /// The last checkpoint when the faults ended.
    pub(super) healed_epoch: u64,
    /// The size of the largest checkpoint until the faults ended, and of all segments since.
    pub(super) recovery_bytes: u64,
    /// The last checkpoint when a volume was last lost.
    pub(super) lost_volume_epoch: Option<u64>,
    /// The only voter with data, from a loss of the quorum until the rebuild has taken effect.
    pub(super) survivor: Option<usize>,
    /// The earliest end of the run's long pause.
    pub(super) long_pause_until: Option<Time>,
    pub(super) volumes: Volumes,
    pub(super) brokers: Brokers,
    /// Whether an [`Event::Flush`] is scheduled.
    pub(super) is_flushing: bool,
    /// The node, its generation and its own ID of each call that the brokers have not answered.
    pub(super) calls: BTreeMap<u64, (usize, u64, u64)>,
    pub(super) last_call: u64,
    /// The share of calls and of replies that are lost, in thousandths.
    pub(super) call_loss: u32,
    pub(super) calls_delayed_until: [Time; NODES],
    pub(super) fails_next_barrier: bool,
    /// Set from a failure until the job has recovered. Only then may a new attempt start.
    pub(super) recovery: Option<Recovery>,
    /// When cleanups will have met the first files that only a savepoint needs.
    pub(super) pin_tested_at: Option<Time>,
    /// Whether a member has been paused or cut off.
    pub(super) has_been_silent: bool,
    /// The smallest size that the job has had.
    pub(super) fewest_replicas: u32,
    /// When the last checkpoint completed.
    pub(super) checkpointed_at: Time,
    /// By request ID.
    pub(super) checkpoint_requests: Vec<CheckpointRequest>,
    /// Whether the producer has started.
    pub(super) is_producing: bool,
    /// How far the members' and the brokers' wall clocks have been set forward.
    pub(super) skipped_ms: i64,
    pub(super) brokers_skipped_ms: i64,
    /// A cluster with the last savepoint, and whether its job has a new `reset`.
    pub(super) restored: Option<(Cluster, bool)>,
    pub(super) oracle: Oracle,
}

/// The job's progress since its last failure.
#[derive(Default)]
pub(super) struct Recovery {
    /// When the last fault ends, at the latest.
    pub faults_end_at: Time,
    /// The consecutive checkpoints that a healthy job has completed since then.
    pub checkpoints: u32,
}

/// A request for a checkpoint or a savepoint, with the job's state at that time.
#[derive(Debug)]
pub(super) struct CheckpointRequest {
    pub sent_at: Time,
    /// The epoch of the last checkpoint.
    pub completed: u64,
    /// The attempt that the member knew, and the last checkpoint that it had seen begin.
    pub attempt: u64,
    pub begun: u64,
}

pub(crate) struct Process {
    pub(super) worker: Worker,
    /// The local state. What it holds back is lost with the process.
    pub(super) store: Arc<WriteBackStore<MapStore>>,
    pub(super) incarnation: u64,
    pub(super) keepalive: Keepalive,
    pub(super) steps: Steps,
    pub(super) long_poll: Option<LongPoll>,
    /// The version of the worker's metadata after the previous event.
    pub(super) checked_version: u64,
    /// The newest report whose directive the worker has followed.
    pub(super) directed_sequence: u64,
    pub(super) coordinator: Option<Driver<Coordinator>>,
    /// The status of the active coordinator.
    pub(super) status: Option<Box<JobStatus>>,
    /// A savepoint that is not exported yet, and the metadata at which it was taken.
    pub(super) savepoint: Option<(Savepoint, Arc<Metadata>)>,
    pub(super) is_draining: bool,
    /// By incarnation, the position and arrival of the newest report to its coordinator.
    pub(super) reports: BTreeMap<u64, ((u64, u64), Time)>,
}

/// A poll that keeps the worker's thread from taking inputs.
pub(super) struct LongPoll {
    /// Whether it makes no progress.
    pub hangs: bool,
    /// How often the keepalive has run since it began.
    pub ticks: u32,
    /// The inputs that wait for its end.
    pub inputs: Vec<Input>,
}

pub(crate) enum Event {
    Keepalive(usize),
    EndLongPoll(usize),
    Produce,
    Reconcile,
    Input(usize, Input),
    Task(usize, Task),
    /// A call reaches the brokers, even if its sender has died. It has the sender's attempt.
    Call(Call, u64),
    /// The brokers sync their logs.
    Flush,
    /// A member copies a savepoint.
    Export(usize),
    ExpireTransactions,
    HealBrokers,
    HealVolumes,
}
