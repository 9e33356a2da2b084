//! The API's documents for workflows, waiting tasks and cron jobs.

use serde_json::{Value, json};

use super::State;
use super::describe::timestamp;
use super::graph::TaskIndex;
use super::workflow_rows::Cron;
use crate::job::{Job, JobState, WorkflowId};
use crate::scheduler::{Blocker, Explanation};

const MAX_LISTED_FAILURES: usize = 20;

pub(super) fn cron_document(cron: &Cron) -> Value {
    let mut document = json!({
        "tenant": cron.tenant,
        "name": cron.name,
        "spec": cron.spec,
        "nextAt": cron.next_at.and_then(timestamp),
        "lastJob": cron.last_job,
        "message": cron.message,
    });
    let optional = [
        ("lastWorkflow", cron.last_workflow.map(Value::from)),
        ("lastBackfill", cron.last_backfill.map(Value::from)),
        ("skipped", cron.skipped.document()),
    ];
    for (name, value) in optional {
        if let Some(value) = value {
            document[name] = value;
        }
    }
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
        let mut document = self.workflow_summary(id);
        document["parameters"] = json!(self.rows.workflows[&id].parameters);
        if let Some(waiting) = self.explain_predecessors(&self.rows.workflows[&id].after)
            && !self.workflow_state(id).is_finished()
        {
            document["message"] = waiting.message.into();
        }
        document["tasks"] = tasks
            .into_iter()
            .filter_map(|(_, index)| self.task_document(index))
            .collect();
        document
    }

    fn task_document(&self, index: &TaskIndex) -> Option<Value> {
        let job = self.job(index.jobs_in(index.states.summary()).next()?);
        let task = job.task.as_ref()?;
        let message = if job.state == JobState::Failed && !index.fails_workflow() {
            format!("tolerated: {}", job.message)
        } else {
            job.message.to_string()
        };
        let failed = index.jobs_in(JobState::Failed).take(MAX_LISTED_FAILURES);
        let failed_items = failed.map(|id| self.job(id)).filter_map(|job| {
            Some(json!({
                "job": job.id,
                "index": self.item_index(job)?,
                "item": job.task.as_ref()?.item,
                "message": job.message.to_string(),
            }))
        });
        Some(json!({
            "name": job.spec.name,
            "dependsOn": task.depends_on,
            "when": task.when,
            "allowFailure": task.allow_failure,
            "state": index.state(),
            "message": message,
            "jobs": index.jobs,
            "jobCounts": index.states.0,
            "failedItems": Value::from_iter(failed_items),
        }))
    }

    /// A start is expected only once all unfinished dependencies run.
    pub(super) fn explain_waiting(&self, job: &Job) -> Option<Explanation> {
        let Some(task) = &job.task else {
            return self.explain_predecessors(job.predecessors());
        };
        if let Some(waiting) = self.explain_predecessors(&self.rows.workflows[&task.workflow].after)
        {
            return Some(waiting);
        }
        if let Some(item) = self.followed_item(job).filter(|it| !it.state.is_finished()) {
            let name = &item.spec.name;
            let state = item.shown_state();
            return Some(Explanation {
                blocker: Some(Blocker::Dependency),
                message: format!("it waits for its item in {name}: job {} ({state})", item.id),
                ..Explanation::default()
            });
        }
        let graph = &self.graphs[&task.workflow];
        if task.is_throttled {
            let (scope, limit) = match graph.tasks[&job.spec.name].reached_limit() {
                Some(limit) => ("task", limit),
                None => ("workflow", self.rows.workflows[&task.workflow].parallelism?),
            };
            return Some(Explanation {
                blocker: Some(Blocker::Parallelism),
                message: format!("its {scope} has reached its parallelism of {limit}"),
                ..Explanation::default()
            });
        }
        let blockers = graph.blockers(&job.spec.name);
        let unfinished: Vec<_> = blockers.map(|name| (name, &graph.tasks[name])).collect();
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
