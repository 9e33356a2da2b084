//! Releases tasks when their dependencies finish, and enforces parallelism limits.

use std::collections::BTreeSet;

use super::State;
use super::graph::TaskIndex;
use super::workflow_rows::Workflow;
use crate::job::{Job, JobState, Task, WorkflowId};
use crate::scheduler::JobId;
use crate::spec::Condition;

/// The final state and the message of a task that does not run.
pub(super) type NotRun = (JobState, String);

pub(super) fn task_of(job: &Job) -> &Task {
    job.task.as_ref().expect("the job is in a workflow")
}

pub(super) fn set_task(job: &mut Job, change: impl FnOnce(&mut Task)) {
    change(job.task.as_mut().expect("the job is in a workflow"));
}

/// A copy of a task's job for one item.
pub(super) fn with_item(job: &Job, item: &str) -> Job {
    let mut job = job.clone();
    set_task(&mut job, |task| task.item = Some(item.into()));
    job
}

impl State {
    /// Continues the workflow of a job that has just finished.
    pub(super) fn advance_workflow_of(&mut self, id: JobId) {
        let job = self.job(id);
        let Some(workflow) = job.task.as_ref().map(|task| task.workflow) else {
            return;
        };
        match &mut self.cancelled_tasks {
            Some(deferred) => deferred.entry(workflow).or_default().push(id),
            None => self.advance_after(workflow, vec![id]),
        }
    }

    /// Continues a workflow once for all of these jobs, which have finished.
    pub(super) fn advance_after(&mut self, workflow: WorkflowId, finished: Vec<JobId>) {
        if self.rows.workflows[&workflow].is_cancelled {
            self.finish_workflow_if_done(workflow);
        } else {
            let names = self.advance_items(workflow, finished);
            self.advance(workflow, names);
        }
    }

    /// Releases those of the tasks whose dependencies have finished, and the throttled jobs that
    /// the limits now allow.
    pub(super) fn advance(&mut self, id: WorkflowId, mut names: BTreeSet<String>) {
        let has_started = self.rows.workflows[&id].after.is_empty();
        while has_started && let Some(name) = names.pop_first() {
            let graph = &self.graphs[&id];
            names.extend(graph.tasks[&name].followers.iter().cloned());
            let Some(&first) = graph.tasks[&name].blocked.first() else {
                continue;
            };
            if self.follows_known_items(first) {
                self.release_follower(first);
            } else if graph.blockers(&name).next().is_none() {
                self.release_task(id, first, &name);
            }
            names.extend(self.graphs[&id].unblocked_by([&name]));
        }
        let limit = self.rows.workflows[&id].parallelism.unwrap_or(usize::MAX);
        while self.graphs[&id].active < limit
            && let Some(&job) = self.graphs[&id].next_throttled.first()
        {
            self.update(job, |job| {
                job.state = JobState::Pending;
                set_task(job, |task| task.is_throttled = false);
            });
        }
        self.finish_workflow_if_done(id);
    }

    pub(super) fn finish_workflow_if_done(&mut self, id: WorkflowId) {
        if self.graphs[&id].states.summary().is_finished() {
            let workflow = Workflow {
                finished_at: Some(self.now),
                is_suspended: false,
                ..self.rows.workflows[&id].clone()
            };
            self.set_workflow(id, Some(workflow));
            self.notify_workflow(id);
        }
    }

    /// Releases the blocked jobs of a task whose dependencies have finished.
    fn release_task(&mut self, id: WorkflowId, first: JobId, name: &str) {
        let result = self
            .check_runnable(self.job(first))
            .and_then(|()| self.fan_out(first));
        for job in self.graphs[&id].tasks[name].blocked.clone() {
            self.release_job(job, result.clone());
        }
    }

    /// Makes a blocked job pending or throttled, or ends it.
    pub(super) fn release_job(&mut self, id: JobId, result: Result<(), NotRun>) {
        let task = task_of(self.job(id));
        let workflow = &self.rows.workflows[&task.workflow];
        let is_limited = task.parallelism.or(workflow.parallelism).is_some();
        match result {
            Err((state, message)) => self.finish(id, state, message),
            Ok(()) if is_limited => {
                self.update(id, |job| set_task(job, |task| task.is_throttled = true))
            }
            Ok(()) => self.update(id, |job| job.state = JobState::Pending),
        }
    }

    pub(super) fn check_runnable(&self, job: &Job) -> Result<(), NotRun> {
        self.check_condition(job)?;
        self.check_text_inputs(job)
            .map_err(|message| (JobState::Failed, message))
    }

    fn check_condition(&self, job: &Job) -> Result<(), NotRun> {
        let task = task_of(job);
        let tasks = &self.graphs[&task.workflow].tasks;
        let item = self.followed_item(job);
        let dependency = |test: fn(&TaskIndex) -> bool| {
            let mut names = task.depends_on.iter();
            names.find(|name| item.is_none_or(|it| it.spec.name != **name) && test(&tasks[*name]))
        };
        match task.when {
            Condition::Succeeded => {
                if let Some(name) = dependency(TaskIndex::fails_workflow) {
                    Err((
                        JobState::UpstreamFailed,
                        format!("task {name} did not succeed"),
                    ))
                } else if let Some(name) = dependency(|it| it.state() == JobState::Skipped) {
                    Err((JobState::Skipped, format!("task {name} was skipped")))
                } else {
                    item.map_or(Ok(()), |item| {
                        require_success(item, &tasks[&item.spec.name])
                    })
                }
            }
            Condition::Failed if item.is_some_and(|it| it.state.is_failure()) => Ok(()),
            Condition::Failed if dependency(|it| it.state().is_failure()).is_none() => {
                Err((JobState::Skipped, "no dependency failed".into()))
            }
            Condition::Failed | Condition::Always => Ok(()),
        }
    }
}

/// The default condition of a job on the item that it follows.
fn require_success(item: &Job, task: &TaskIndex) -> Result<(), NotRun> {
    let state = match item.state {
        JobState::Succeeded => return Ok(()),
        JobState::Skipped => JobState::Skipped,
        // If the task fails after all, the follower of the first excess failure passes that on.
        JobState::Failed if task.tolerates_failed_items() => JobState::Skipped,
        _ => JobState::UpstreamFailed,
    };
    Err((
        state,
        format!("its item did not succeed in task {}", item.spec.name),
    ))
}
