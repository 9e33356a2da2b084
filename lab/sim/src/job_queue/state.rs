//! The state of a JobQueue simulation, and its events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_job_queue_core::agent::Agent;
use quorate_job_queue_core::controller::{Call, JobController};
use quorate_job_queue_core::delivery::DeliveryResult;
use quorate_job_queue_core::file_copies::Listing;
use quorate_job_queue_core::files::{FileReply, Upload};
use quorate_job_queue_core::pods::PodAssignment;
use quorate_job_queue_core::proto::{ProcessId, SyncRequest, SyncResponse, Version};
use quorate_job_queue_core::state::State;
use quorate_multi_raft_core::Request;
use quorate_multi_raft_core::metadata::Driver;
use quorate_wire::job_queue::Policy;
use serde_json::Value;

use super::oracle::{LeaderClock, Oracle};
use super::pods::Kubernetes;
use crate::queue::Time;

/// Tenants that have one job at a time, always within their quota.
pub(super) const SINGLE_TENANT: &str = "single";
pub(super) const GANG_TENANT: &str = "gang";

pub(super) const TAKEOVER: &str = "faults aimed at a takeover";
pub(super) const PARTIAL_BATCH: &str = "faults aimed between the parts of a batch";
pub(super) const START: &str = "faults aimed at the start of an attempt";
pub(super) const STOP: &str = "faults aimed at an attempt that stops";

pub(super) type World = crate::harness::World<JobQueue>;

/// The simulation of a JobQueue.
pub struct JobQueue {
    pub(super) schedulers: usize,
    /// The initial policy.
    pub(super) policy: Arc<Policy>,
    pub(super) latest_policy: Arc<Policy>,
    /// By scheduler: its policy, and the attempts that it did not start under that.
    pub(super) loaded_policies: BTreeMap<usize, (Arc<Policy>, Attempts)>,
    pub(super) cron: Option<CronClient>,
    pub(super) files: Option<Files>,
    pub(super) kubernetes: Option<Kubernetes>,
    /// The bytes of snapshots and files that a link carries per second, if that is limited.
    pub(super) transfer_rate: Option<u64>,
    /// The document of each job that was read as finished, and the number of its reruns before that.
    pub(super) returned_results: BTreeMap<u64, (usize, Value)>,
    pub(super) removal: Option<RemovalStep>,
    pub(super) submissions: Vec<Submission>,
    pub(super) oracle: Oracle,
    pub(super) load: Load,
    /// The tenants submit nothing while this many jobs are unfinished.
    pub(super) max_backlog: usize,
    /// `None` leaves the production value.
    pub(super) max_part_bytes: Option<usize>,
    /// The memory of a leader's finished jobs, beyond which it archives them.
    pub(super) max_recent_bytes: usize,
    /// How long a takeover's load may take.
    pub(super) max_load_time: Time,
    pub(super) draws_raft_limits: bool,
    /// The leader's next write reaches the group only after a change of leadership.
    pub(super) delays_next_write: bool,
    /// Agents often miss the response to a failed attempt's report, and repeat it during the retry.
    pub(super) drops_exit_responses: bool,
    /// By scheduler: its controller's clock, and the epoch of its latest takeover.
    pub(super) clocks: BTreeMap<usize, LeaderClock>,
    pub(super) epochs: BTreeMap<usize, u64>,
    /// The latest submission of each tenant that has one job at a time.
    pub(super) probes: BTreeMap<&'static str, usize>,
    /// By scheduler, then by job and the time at which it became the oldest of its queue.
    pub(super) waits: BTreeMap<usize, BTreeMap<(u64, u64), GuaranteedWait>>,
}

/// The steps of `removals`, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RemovalStep {
    Submit,
    Remove,
    FailOver,
    Restore,
    Prune,
}

/// Pairs of a job and an attempt.
pub(super) type Attempts = BTreeSet<(u64, u32)>;

/// The owner of a cron job, and the sender of its webhook calls.
#[derive(Default)]
pub(super) struct CronClient {
    pub runs_during_faults: usize,
    /// The negated `timeOffset`.
    pub offset_seconds: u64,
    /// The jobs that the webhook has accepted.
    pub reported: BTreeSet<u64>,
    /// The results that the leader has not been sent yet.
    pub results: Vec<DeliveryResult>,
    /// As of the previous commit.
    pub progress: Option<CronProgress>,
}

/// How far a cron job's schedule has come.
#[derive(Clone, Copy, Debug)]
pub(super) struct CronProgress {
    /// The first scheduled time that has neither a run nor a record, in Unix seconds.
    pub next: u64,
    pub runs: u64,
    pub skipped: u64,
    pub has_unfinished_backfill: bool,
}

/// The files of a seed that uploads some.
pub(super) struct Files {
    pub uploads: Vec<StoredFile>,
    /// By scheduler: the names of its objects.
    pub volumes: Vec<BTreeSet<String>>,
    /// By scheduler: when its latest repair has ended or failed.
    pub repairing_until: Vec<Time>,
    /// Whether an object was deleted or an upload acknowledged since the last check.
    pub is_changed: bool,
}

pub(super) struct StoredFile {
    pub upload: Upload,
    /// Empty until the leader has admitted it.
    pub name: String,
    /// The schedulers that have stored it on their present volume.
    pub holders: BTreeSet<usize>,
    /// The copies that were confirmed to the uploading scheduler.
    pub votes: usize,
    pub is_acknowledged: bool,
}

/// Why a scheduler calls the leader about files.
#[derive(Debug)]
pub(crate) enum FileStep {
    /// With the index of the upload.
    Begin(usize),
    Commit(usize),
    /// With the listing of the caller's volume.
    Sweep(Vec<String>),
    Removal(Vec<String>, LeavingScheduler),
}

#[derive(Debug)]
pub(crate) struct LeavingScheduler {
    pub(super) at: usize,
    pub(super) listing: Listing,
    /// The acknowledged files that it really had then.
    pub(super) files: Vec<String>,
}

/// What the tenants of a seed submit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    /// Two tenants with small quotas submit all kinds of jobs.
    Mixed,
    /// Guaranteed jobs and gangs compete with those.
    Guaranteed,
    /// Guaranteed gangs compete with a stream of small jobs that are guaranteed too.
    Oversubscribed,
    /// A guaranteed gang needs all workers, where guaranteed jobs run for up to this long. Short
    /// ones keep overtaking it. Long ones leave idle capacity under its reservation.
    BlockedGang(Time),
}

/// How long a leader has left a guaranteed job pending although it fits.
pub(super) struct GuaranteedWait {
    pub waited: Time,
    pub sampled_at: Time,
    /// The schedulable nodes and the running attempts at that time.
    pub nodes: BTreeSet<String>,
    pub attempts: Attempts,
}

pub(crate) enum Process {
    Scheduler(Box<Driver<JobController<ReplyTo>>>),
    Worker(Box<Worker>),
}

impl Process {
    /// A leader's state, with its version if all of it is committed.
    pub(super) fn leader(&self) -> Option<(&State, Option<Version>)> {
        match self {
            Self::Scheduler(driver) => driver.controller().state(),
            Self::Worker(_) => None,
        }
    }
}

/// Identifies an agent's call: its process's generation and its sequence number.
pub(super) type CallId = (u64, u64);

#[derive(Debug)]
pub(crate) enum ReplyTo {
    /// With the latest committed epoch when the call arrived.
    Agent(usize, CallId, u64),
    Submission(usize),
    /// `reruns` counts those of the job's submission before the call.
    Read {
        job: u64,
        submission: u64,
        reruns: usize,
        /// Whether it was returned as finished before the call, and not rerun since.
        is_repeated: bool,
    },
    /// With the jobs and workflows, and the number of their reruns before the call.
    Cancellation(Vec<u64>, usize),
    /// With the calling scheduler and its generation.
    Files(usize, u64, FileStep),
    Plan(u64),
    Pods,
    Ignored,
    WebhookSender,
}

#[derive(Clone, Debug)]
pub(crate) enum Message {
    Request(CallId, SyncRequest),
    Response(CallId, Option<SyncResponse>),
    /// `uploader` is the generation of the sender, unless this is a repair.
    FileCopy {
        index: usize,
        bytes: u64,
        uploader: Option<u64>,
    },
    /// With the generation of the uploader, and the index of the upload.
    FileStored(u64, usize),
}

pub(crate) enum Event {
    ClientStep,
    Submit(usize),
    Call(usize, ReplyTo, Box<Call>),
    CallTimeout(usize, u64),
    Progress(usize, ProcessId),
    Exit(usize, ProcessId, i32),
    DrainTimeout(usize),
    FailStart(usize, ProcessId),
    Repair(usize),
    LoadPolicy(usize),
    Sweep(usize),
    SyncPods(usize),
    ReconcilePod(usize, Box<PodAssignment>),
    /// With the Pod's UID and its exit code.
    PodExit(usize, i32),
    FileReply(usize, FileStep, Box<FileReply>),
    /// The end of the load for an epoch.
    Loaded(usize, u64, Option<Box<State>>),
    Propose(usize, u64, Box<Request>),
}

pub(super) struct Submission {
    pub(super) call: Call,
    pub is_acknowledged: bool,
}

/// Whether a worker can start processes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    Healthy,
    /// It does not report that, like a worker of an older release.
    SilentlyBroken,
    /// It reports its problem after a start has failed.
    Broken,
}

pub(crate) struct Worker {
    pub(super) health: Health,
    /// The first of the calls that have all reported a problem.
    pub(super) problem_since: Option<u64>,
    pub(super) agent: Agent,
    /// The scheduler that it calls, and the sequence number of the open call.
    pub(super) scheduler: usize,
    pub(super) open_call: Option<u64>,
    pub(super) lease_until: Duration,
    /// The sequence number of the latest call, and when it was sent.
    pub(super) latest_call: (u64, Duration),
    /// Whether that call reports a process that did not succeed.
    pub(super) reports_failure: bool,
    pub(super) processes: BTreeMap<ProcessId, JobProcess>,
}

/// A running process of a job.
pub(super) struct JobProcess {
    pub cpu_millis: u64,
    /// When the leader's responses require its SIGKILL, on the worker's clock.
    pub kill_by: Duration,
    pub is_killed: bool,
}
