//! The API's documents for jobs, workflows and cron jobs.

use std::collections::BTreeMap;

use quorate_wire::job_queue::Amounts;
use serde_json::{Value, json};

use super::State;
use super::rows::Cron;
use crate::job::{Job, JobState, WorkflowId};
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
    json!({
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
        "message": job.message,
        "attempt": job.attempt,
        "exitCode": job.exit_code,
        "nodes": Value::from_iter(lease.iter().flat_map(|lease| &lease.ranks).map(|rank| rank.node.as_str())),
        "submittedAt": timestamp(job.submitted_at),
        "startedAt": lease.map(|lease| lease.started_at).or(last.map(|last| last.started_at)).and_then(timestamp),
        "finishedAt": job.finished_at.and_then(timestamp),
    })
}

pub(super) fn job_document(job: &Job) -> Value {
    let attempts = job.past_attempts.iter().map(|attempt| {
        let mut document = json!(attempt);
        document["startedAt"] = timestamp(attempt.started_at).into();
        document["finishedAt"] = timestamp(attempt.finished_at).into();
        document
    });
    let mut document = job_summary(job);
    document["spec"] = json!(job.spec);
    document["item"] = json!(job.task.as_ref().and_then(|task| task.item.as_ref()));
    document["output"] = json!(job.output);
    document["checkpoint"] = json!(job.checkpoint);
    document["pastAttempts"] = attempts.collect();
    document["logBytes"] = job.log.end.into();
    document
}

pub(super) fn cron_document(cron: &Cron) -> Value {
    let mut document = json!(cron);
    document["nextAt"] = cron.next_at.and_then(timestamp).into();
    document
}

impl State {
    pub(super) fn workflow_summary(&self, id: WorkflowId) -> Value {
        let workflow = &self.rows.workflows[&id];
        json!({
            "id": id,
            "name": workflow.name,
            "tenant": workflow.tenant,
            "state": self.workflow_state(id),
            "jobCounts": self.graphs[&id].states.0,
            "submittedAt": timestamp(workflow.submitted_at),
            "finishedAt": workflow.finished_at.and_then(timestamp),
        })
    }

    pub(super) fn workflow_document(&self, id: WorkflowId) -> Value {
        let mut tasks: Vec<_> = self.graphs[&id].tasks.iter().collect();
        tasks.sort_by_key(|(_, task)| task.jobs.first());
        let tasks = tasks.into_iter().filter_map(|(name, index)| {
            let job = index
                .jobs
                .iter()
                .map(|id| self.job(*id))
                .find(|job| job.shown_state() == index.state())?;
            let task = job.task.as_ref()?;
            Some(json!({
                "name": name,
                "dependsOn": task.depends_on,
                "when": task.when,
                "state": index.state(),
                "message": job.message,
                "jobs": index.jobs,
                "jobCounts": index.states.0,
            }))
        });
        let mut document = self.workflow_summary(id);
        document["tasks"] = tasks.collect();
        document
    }

    /// The job's own timeout, or else its queue's recent mean.
    fn run_time(&self, tenant: &str, queue: &str, timeout: Option<Millis>) -> Option<Millis> {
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
                job.retry_at,
            ),
            JobState::Pending => {
                let explanation = explain(&self.snapshot, self.now, job.id, |class| {
                    let [tenant, queue] = class
                        .accounts
                        .map(|id| &self.snapshot.accounts()[id].share.name);
                    self.run_time(tenant, queue, class.timeout)
                });
                explanation.unwrap_or_default()
            }
            _ => blocked(None, job.message.clone(), None),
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

    /// A start is expected only once all unfinished dependencies run.
    fn explain_waiting(&self, job: &Job) -> Option<Explanation> {
        let task = job.task.as_ref()?;
        let dependencies = task
            .depends_on
            .iter()
            .map(|name| (name, &self.graphs[&task.workflow].tasks[name]));
        let unfinished: Vec<_> = dependencies
            .filter(|(_, task)| !task.state().is_finished())
            .collect();
        let names: Vec<_> = unfinished
            .iter()
            .map(|(name, task)| format!("{name} ({})", task.state()))
            .collect();
        let jobs = unfinished
            .iter()
            .flat_map(|(_, task)| &task.jobs)
            .map(|id| self.job(*id));
        let expected_start =
            jobs.filter(|job| !job.state.is_finished())
                .try_fold(self.now, |latest, job| {
                    let run_time = self.run_time(
                        &job.tenant,
                        &job.spec.queue,
                        job.spec.timeout_seconds.map(|seconds| seconds * 1000),
                    )?;
                    Some(latest.max(job.lease.as_ref()?.started_at + run_time))
                });
        Some(Explanation {
            blocker: Some(Blocker::Dependency),
            message: format!("it waits for {}", names.join(", ")),
            position: None,
            expected_start,
        })
    }
}
