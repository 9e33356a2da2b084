//! The committed rows of a JobQueue, as the checks read them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_job_queue_core::job::{Job, Outcome};
use quorate_job_queue_core::proto::ProcessId;
use serde_json::Value;

pub(super) type Jobs = BTreeMap<u64, Box<Job>>;

/// What one batch has done to one job. The rows have the fields that `Job` keeps private. A new job
/// was a default one before.
pub(super) struct JobChange<'a> {
    pub old: &'a Job,
    pub old_row: &'a Value,
    pub new: &'a Job,
    pub row: &'a Value,
    /// The jobs and workflows that a user has rerun in this batch, which hides how they had ended.
    pub reruns: &'a BTreeSet<u64>,
    /// The leader's wall clock at the commit, in Unix milliseconds.
    pub clock: u64,
}

impl JobChange<'_> {
    /// Whether the attempt's number is free again, as after the refusal of a Pod.
    pub fn is_withdrawal(&self) -> bool {
        self.new.attempt + 1 == self.old.attempt
    }

    pub fn is_rerun(&self) -> bool {
        self.reruns.contains(&submission_id(self.new))
    }
}

/// The ID of the job's workflow, or its own.
pub(super) fn submission_id(job: &Job) -> u64 {
    job.task.as_ref().map_or(job.id, |task| task.workflow)
}

/// The jobs of a workflow, or a single job.
pub(super) fn jobs_of(jobs: &Jobs, id: u64) -> Vec<&Job> {
    let later = jobs.range(id..).map(|(_, job)| &**job);
    later.filter(|job| submission_id(job) == id).collect()
}

/// The ranks that have not ended, with their nodes.
pub(super) fn live_ranks(job: &Job) -> impl Iterator<Item = (ProcessId, &str)> {
    let ranks = (0u32..).zip(job.lease.iter().flat_map(|lease| &lease.ranks));
    ranks
        .filter(|(_, it)| it.outcome.is_none())
        .map(move |(rank, it)| {
            let id = ProcessId {
                job: job.id,
                attempt: job.attempt,
                rank,
            };
            (id, it.node.as_str())
        })
}

pub(super) fn stop_reason(job: &Job) -> Option<Outcome> {
    job.lease.as_ref()?.stop
}

/// Whether the job has finished, or will with its current attempt.
pub(super) fn is_ending(job: &Job) -> bool {
    job.state.is_finished()
        || matches!(
            stop_reason(job),
            Some(Outcome::Cancelled | Outcome::DeadlineExceeded)
        )
}

/// A number in a row. Rows omit zeros.
pub(super) fn number(row: &Value, field: &str) -> u64 {
    row[field].as_u64().unwrap_or(0)
}
