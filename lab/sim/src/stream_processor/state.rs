//! The state of a run, and its events.

use std::collections::{BTreeMap, BTreeSet};

use quorate_kafka_client::Call;
use quorate_kafka_client::fake::FakeCluster;
use quorate_multi_raft_core::metadata::Driver;
use quorate_stream_processor_core::{Coordinator, Input, Metadata, Task, Worker};
use quorate_wire::stream_processor::{Job, JobStatus};

use super::oracle::Oracle;
use super::parameters::Parameters;
use super::volumes::Volumes;

pub(super) const CHECKPOINT: &str = "faults aimed at a checkpoint";
pub(super) const COMMIT: &str = "faults aimed at a commit of output";
pub(super) const MOVE: &str = "faults aimed at a move";
pub(super) const RESTORE: &str = "faults aimed at a restore";
pub(super) const BROKERS: i32 = 3;

pub(super) type World = crate::harness::World<StreamProcessor>;

/// The simulation of a StreamProcessor.
pub struct StreamProcessor {
    pub(super) parameters: Parameters,
    /// The job in the resource.
    pub(super) job: Job,
    /// The committed metadata.
    pub(super) metadata: Metadata,
    /// The last checkpoint when the faults ended.
    pub(super) healed_epoch: u64,
    pub(super) volumes: Volumes,
    /// The files of which a fault has destroyed a copy.
    pub(super) lost_copies: BTreeSet<String>,
    pub(super) kafka: FakeCluster,
    /// The node, its generation and its own ID of each call that the brokers have not answered.
    pub(super) calls: BTreeMap<u64, (usize, u64, u64)>,
    pub(super) last_call: u64,
    /// The share of calls and of replies that are lost, in thousandths.
    pub(super) call_loss: u32,
    pub(super) oracle: Oracle,
}

pub(crate) struct Process {
    pub(super) worker: Worker,
    pub(super) coordinator: Option<Driver<Coordinator>>,
    /// The status of the active coordinator.
    pub(super) status: Option<Box<JobStatus>>,
    pub(super) is_draining: bool,
}

pub(crate) enum Event {
    Produce,
    Reconcile,
    Input(usize, Input),
    Task(usize, Task),
    /// A call reaches the brokers, even if its sender has died.
    Call(Call),
    HealBrokers,
    HealVolumes,
}
