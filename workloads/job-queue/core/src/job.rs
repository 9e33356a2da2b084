//! The stored record of a job.

use std::ops::Range;

use quorate_wire::job_queue::Policy;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::files::AttemptFiles;
use crate::job_message::{JobMessage, StopCause};
use crate::pods::{ExternalPod, PodState};
use crate::scheduler::{JobId, Millis, Requirements};
use crate::spec::{JobSpec, Predecessor, is_default};
pub use crate::task::Task;

/// Workflows take their IDs from the sequence of job IDs.
pub type WorkflowId = u64;

const MAX_MESSAGE_BYTES: usize = 512;
/// Fewer are what unrelated failures of nodes cause.
const CRASHES_BEFORE_RUNNING_APART: u32 = 3;

/// Shortens a node's message, and removes its control characters.
pub(crate) fn printable(message: &str) -> String {
    message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)].replace(char::is_control, " ")
}

/// The state of a job, a task or a workflow.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::EnumString,
    strum::VariantNames,
    ToSchema,
)]
#[strum(ascii_case_insensitive)]
pub enum JobState {
    /// Its dependencies have not finished.
    Waiting,
    /// It waits for resources, or for a retry.
    #[default]
    Pending,
    /// It would be waiting or pending. This state is only shown, never stored.
    Suspended,
    /// An attempt holds its lease.
    Running,
    /// All ranks of an attempt exited with 0.
    Succeeded,
    /// Its retries or its deadline ran out.
    Failed,
    /// A user cancelled it.
    Cancelled,
    /// Its condition did not hold.
    Skipped,
    /// It did not run because a dependency failed.
    UpstreamFailed,
}

impl JobState {
    /// Whether only a rerun can change the state.
    pub fn is_finished(self) -> bool {
        self > Self::Running
    }

    /// Whether dependents see it as a failure.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Cancelled | Self::UpstreamFailed)
    }
}

/// How an attempt ended.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    ToSchema,
)]
pub enum Outcome {
    /// All ranks exited with 0.
    Succeeded,
    /// A rank failed. It uses up a retry.
    Failed,
    /// It ran past its timeout. It uses up a retry.
    TimedOut,
    /// It made way for another job.
    Preempted,
    /// Its node failed, shut down or rejected it.
    Lost,
    /// A user suspended the job.
    Suspended,
    /// The job ran past its deadline.
    DeadlineExceeded,
    /// A user cancelled the job.
    Cancelled,
}

impl Outcome {
    /// Whether a stop for this reason ends the job.
    pub(crate) fn is_final(self) -> bool {
        matches!(self, Self::DeadlineExceeded | Self::Cancelled)
    }
}

/// One process or Pod of an attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Rank {
    /// The node's name.
    pub node: String,
    /// A bit for each of the worker's GPUs that it uses.
    #[serde(skip_serializing_if = "is_default")]
    pub gpus: u16,
    /// The only Pod that may be bound for it.
    #[serde(skip_serializing_if = "is_default")]
    pub pod_uid: Option<String>,
    /// How much of its output was received.
    #[serde(skip_serializing_if = "is_default")]
    pub log_offset: u64,
    /// Set when it has ended: succeeded, failed or lost.
    #[serde(skip_serializing_if = "is_default")]
    pub outcome: Option<Outcome>,
}

/// The running attempt's right to its resources. It ends only when every rank is known to have stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Lease {
    /// When the attempt was placed.
    pub started_at: Millis,
    /// Its processes.
    pub ranks: Vec<Rank>,
    /// Why they were told to stop.
    pub stop: Option<Outcome>,
}

/// A finished attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct PastAttempt {
    pub attempt: u32,
    /// The node of the first rank.
    pub node: String,
    /// The node of a later rank that failed first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failed_node: Option<String>,
    pub started_at: Millis,
    pub finished_at: Millis,
    pub outcome: Outcome,
    pub message: JobMessage,
}

/// An idempotency key, and a digest of the request that used it.
pub(crate) type Idempotency = (String, String);

/// A job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Job {
    /// Its ID.
    pub id: JobId,
    /// Its owner.
    pub tenant: String,
    /// The spec, with defaults.
    pub spec: JobSpec,
    /// Its state. A suspension is separate.
    pub state: JobState,
    /// The number of the latest attempt, from 1. It never repeats, so it serves as a fencing token.
    pub attempt: u32,
    /// Present exactly while the job is running.
    #[serde(skip_serializing_if = "is_default")]
    pub lease: Option<Lease>,
    /// Its place in a workflow.
    #[serde(skip_serializing_if = "is_default")]
    pub task: Option<Box<Task>>,
    /// The stored part of its log, which spans all attempts.
    #[serde(skip_serializing_if = "is_default")]
    pub log: Range<u64>,
    /// The namespace of its Pods.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) namespace: Option<String>,
    /// For a job that stands for Pods with our scheduler name: one for each rank.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) pods: Vec<ExternalPod>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) idempotency: Option<Idempotency>,
    pub(crate) priority: i32,
    /// Grows with each change of any job.
    pub(crate) revision: u64,
    /// The bytes that count against the tenant's limit.
    pub(crate) size: usize,
    pub(crate) submitted_at: Millis,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) finished_at: Option<Millis>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) retry_at: Option<Millis>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_suspended: bool,
    /// Where it starts once its victims have stopped.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) nomination: Vec<Rank>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) failures: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) losses: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) preemptions: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) past_attempts: Vec<PastAttempt>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) exit_code: Option<i32>,
    /// Why it stopped or ended.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) message: JobMessage,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) output: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) checkpoint: Option<String>,
    /// The rank whose failure stops the running attempt.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) failed_rank: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) files: Vec<AttemptFiles>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) pod_state: Option<Box<PodState>>,
    /// When its wait for `after` ended. The deadline counts from there, and not from the submission.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) deadline_from: Option<Millis>,
    /// The cron job whose backfill has submitted it. For a task, its workflow has the name.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) backfill_of: Option<String>,
}

impl Job {
    /// The state that users see.
    pub(crate) fn shown_state(&self) -> JobState {
        match self.state {
            JobState::Waiting | JobState::Pending if self.is_suspended => JobState::Suspended,
            state => state,
        }
    }

    pub(crate) fn finish(&mut self, state: JobState, message: JobMessage, now: Millis) {
        (self.state, self.message, self.finished_at) = (state, message, Some(now));
        (self.retry_at, self.nomination, self.is_suspended) = (None, Vec::new(), false);
    }

    pub(crate) fn is_schedulable(&self) -> bool {
        self.shown_state() == JobState::Pending && self.retry_at.is_none()
    }

    /// Its item, if it is part of a fan-out.
    pub(crate) fn item(&self) -> Option<&str> {
        self.task.as_ref()?.item.as_deref()
    }

    /// Its `after`, unless it has had an attempt.
    pub(crate) fn predecessors(&self) -> &[Predecessor] {
        if self.attempt == 0 {
            &self.spec.after
        } else {
            &[]
        }
    }

    pub(crate) fn is_external(&self) -> bool {
        !self.pods.is_empty()
    }

    /// The requirements of its ranks, as runs of equal ones.
    pub(crate) fn requirements(&self) -> Vec<(Requirements, u32)> {
        if self.is_external() || self.pod_state.is_some() {
            return self.pod_requirements();
        }
        vec![(self.spec.requirements(&self.tenant), self.spec.replicas())]
    }

    /// Whether so many of its workers have crashed that it shares none with another such job. One of
    /// them may be the cause, and the others must not fail with it. A gang and a job with an affinity
    /// keep their own placement.
    pub fn runs_apart(&self, policy: &Policy) -> bool {
        let before_last = policy.max_lost_attempts.saturating_sub(1);
        let spec = &self.spec;
        let limit = before_last.clamp(1, CRASHES_BEFORE_RUNNING_APART);
        let crashes = self
            .past_attempts
            .iter()
            .filter(|it| it.message.is(StopCause::LeaseExpired));
        self.losses >= limit
            && crashes.count() >= limit as usize
            && spec.image.is_none()
            && !self.is_external()
            && spec.replicas() == 1
            && spec.affinity.is_none()
            && spec.anti_affinity.is_none()
    }

    /// The ranks that have not ended, with their numbers.
    pub(crate) fn live_ranks(&self) -> impl Iterator<Item = (u32, &Rank)> {
        (0..)
            .zip(self.lease.iter().flat_map(|lease| &lease.ranks))
            .filter(|(_, rank)| rank.outcome.is_none())
    }

    pub(crate) fn stop_reason(&self) -> Option<Outcome> {
        self.lease.as_ref()?.stop
    }

    /// The deadline, while it can take effect. A waiting task fails only after its dependencies,
    /// so that its dependents keep their order.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let is_ending =
            self.state.is_finished() || self.stop_reason().is_some_and(Outcome::is_final);
        let has_dependencies = self.state == JobState::Waiting
            && !self.task.as_ref().is_some_and(|task| task.is_throttled);
        self.spec
            .deadline_seconds
            .filter(|_| !is_ending && !has_dependencies)
            .map(|seconds| self.deadline_from.unwrap_or(self.submitted_at) + seconds * 1000)
    }

    /// When the running attempt times out.
    pub(crate) fn timeout_at(&self) -> Option<Millis> {
        let lease = self.lease.as_ref().filter(|lease| lease.stop.is_none())?;
        Some(lease.started_at + self.spec.timeout_seconds? * 1000)
    }

    pub(crate) fn next_timer(&self) -> Option<Millis> {
        [self.deadline(), self.timeout_at(), self.retry_at]
            .into_iter()
            .flatten()
            .min()
    }
}
