//! The state of a JobQueue simulation, and its events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_job_queue_core::agent::Agent;
use quorate_job_queue_core::controller::{Call, JobController};
use quorate_job_queue_core::proto::{ProcessId, SyncRequest, SyncResponse};
use quorate_multi_raft_core::metadata::Driver;
use quorate_wire::job_queue::Policy;

use super::oracle::Oracle;

pub(super) const TAKEOVER: &str = "faults aimed at a takeover";
pub(super) const START: &str = "faults aimed at the start of an attempt";
pub(super) const STOP: &str = "faults aimed at an attempt that stops";

pub(super) type World = crate::harness::World<JobQueue>;

/// The simulation of a JobQueue.
pub struct JobQueue {
    pub(super) schedulers: usize,
    pub(super) policy: Arc<Policy>,
    pub(super) submissions: Vec<Submission>,
    pub(super) oracle: Oracle,
}

pub(crate) enum Process {
    Scheduler(Box<Driver<JobController<ReplyTo>>>),
    Worker(Box<Worker>),
}

/// Identifies an agent's call: its process's generation and its sequence number.
type CallId = (u64, u64);

#[derive(Debug)]
pub(crate) enum ReplyTo {
    Agent(usize, CallId),
    Submission(usize),
    Ignored,
}

#[derive(Clone, Debug)]
pub(crate) enum Message {
    Request(CallId, SyncRequest),
    Response(CallId, Option<SyncResponse>),
}

pub(crate) enum Event {
    ClientStep,
    Submit(usize),
    Call(usize, ReplyTo, Call),
    CallTimeout(usize, u64),
    Exit(usize, ProcessId, i32),
    DrainTimeout(usize),
}

pub(super) struct Submission {
    pub(super) call: Call,
    pub is_acknowledged: bool,
}

pub(crate) struct Worker {
    pub(super) agent: Agent,
    /// The scheduler that it calls, and the sequence number of the open call.
    pub(super) scheduler: usize,
    pub(super) open_call: Option<u64>,
    pub(super) lease_until: Duration,
    /// The millicores of each running process.
    pub(super) processes: BTreeMap<ProcessId, u64>,
}
