//! The API's documents for jobs.

use std::collections::BTreeMap;

use quorate_wire::job_queue::Amounts;
use serde_json::{Value, json};

use super::State;
use crate::job::{Job, JobState};
use crate::scheduler::{Blocker, Explanation, Millis, explain};

/// RFC 3339.
pub(super) fn timestamp(at: Millis) -> Option<String> {
    jiff::Timestamp::from_millisecond(at.try_into().ok()?)
        .ok()
        .map(|at| format!("{at:.3}"))
}

pub(super) fn resource_seconds(resource_time: &BTreeMap<String, u128>) -> Value {
    let seconds = |name, amount| (Amounts::units(name, amount) * 1e3).round() / 1e6;
    resource_time
        .iter()
        .map(|(name, amount)| (name.clone(), seconds(name, *amount)))
        .collect()
}

/// A job as lists and watches show it.
pub(super) fn job_summary(job: &Job) -> Value {
    let last = job.past_attempts.last();
    let lease = job.lease.as_ref();
    let mut summary = json!({
        "id": job.id,
        "revision": job.revision,
        "name": job.spec.name,
        "tenant": job.tenant,
        "queue": job.spec.queue,
        "workflow": job.task.as_ref().map(|task| task.workflow),
        "priority": job.priority,
        "resources": job.spec.resources,
        "replicas": job.spec.replicas(),
        "state": job.shown_state(),
        "stopping": job.stop_reason(),
        "message": job.message.to_string(),
        "attempt": job.attempt,
        "exitCode": job.exit_code,
        "nodes": Value::from_iter(lease.iter().flat_map(|lease| &lease.ranks).map(|rank| rank.node.as_str())),
        "submittedAt": timestamp(job.submitted_at),
        "startedAt": lease.map(|lease| lease.started_at).or(last.map(|last| last.started_at)).and_then(timestamp),
        "finishedAt": job.finished_at.and_then(timestamp),
    });
    if let Some(item) = job.task.as_ref().and_then(|task| task.item.as_deref()) {
        summary["item"] = item.into();
    }
    summary
}

pub(super) fn job_document(job: &Job) -> Value {
    let attempts = job.past_attempts.iter().map(|attempt| {
        json!({
            "attempt": attempt.attempt,
            "node": attempt.node,
            "startedAt": timestamp(attempt.started_at),
            "finishedAt": timestamp(attempt.finished_at),
            "outcome": attempt.outcome,
            "message": attempt.message.to_string(),
        })
    });
    let mut document = job_summary(job);
    document["spec"] = json!(job.spec);
    document["item"] = json!(job.task.as_ref().and_then(|task| task.item.as_ref()));
    document["output"] = json!(job.output);
    document["checkpoint"] = json!(job.checkpoint);
    document["pastAttempts"] = attempts.collect();
    document["logBytes"] = job.log.end.into();
    if !job.files.is_empty() {
        document["files"] = json!(job.files);
    }
    document
}

impl State {
    /// The job's own timeout, or else its queue's recent mean.
    pub(super) fn run_time(
        &self,
        tenant: &str,
        queue: &str,
        timeout: Option<Millis>,
    ) -> Option<Millis> {
        let mean = self
            .rows
            .tenants
            .get(tenant)
            .and_then(|row| row.queues.get(queue)?.run_time);
        let default = self
            .policy
            .max_timeout_seconds
            .map(|seconds| seconds * 1000);
        timeout.filter(|_| timeout != default).or(mean).or(default)
    }

    pub(super) fn explanation(&self, job: &Job) -> Value {
        let blocked = |blocker, message: String, expected_start| Explanation {
            blocker,
            message,
            position: None,
            expected_start,
        };
        let explanation = match job.shown_state() {
            JobState::Waiting => self.explain_waiting(job).unwrap_or_default(),
            JobState::Suspended => blocked(
                Some(Blocker::Suspended),
                "it is suspended until you resume it".into(),
                None,
            ),
            JobState::Pending if job.retry_at.is_some() => blocked(
                Some(Blocker::Backoff),
                format!("it waits for a retry: {}", job.message),
                job.retry_at.filter(|_| !job.waits_for_admission()),
            ),
            JobState::Pending => {
                let explanation = explain(&self.snapshot, self.now, job.id, |class| {
                    let [tenant, queue] = class
                        .accounts
                        .map(|id| &self.snapshot.accounts()[id].share.name);
                    self.run_time(tenant, queue, class.timeout)
                });
                let mut explanation = explanation.unwrap_or_default();
                if explanation.blocker == Some(Blocker::Affinity) && job.runs_apart(&self.policy) {
                    explanation.message =
                        "it has lost attempts, and every worker with room runs another such job, \
                                           which may be what brought their worker down"
                            .into();
                }
                explanation
            }
            _ => blocked(None, job.message.to_string(), None),
        };
        json!({
            "id": job.id,
            "state": job.shown_state(),
            "queue": job.spec.queue,
            "blockedBy": explanation.blocker,
            "message": explanation.message,
            "position": explanation.position,
            "expectedStart": explanation.expected_start.and_then(timestamp),
        })
    }
}
