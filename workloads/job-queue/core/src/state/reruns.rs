//! Reruns of workflows: which jobs run again, and what they keep.

use std::collections::BTreeSet;

use super::State;
use super::task_release::{set_task, task_of};
use super::workflow_rows::Workflow;
use crate::error::{Error, Result, require};
use crate::job::{JobState, WorkflowId};
use crate::scheduler::JobId;

impl State {
    /// Runs the failed jobs again, the task `from`, and all tasks downstream of either. With `from`,
    /// tolerated failures stand.
    pub(super) fn rerun_workflow(&mut self, id: WorkflowId, from: Option<&str>) -> Result<()> {
        self.recall(id)?;
        let (graph, state) = (&self.graphs[&id], self.workflow_state(id));
        let from = from.map(str::to_owned);
        if let Some(name) = &from {
            require(
                graph.tasks.contains_key(name),
                "from",
                format_args!("there is no task {name:?}"),
            )?;
        }
        let mut failed = graph.failed_tasks.clone();
        if from.is_none() {
            let tasks = graph
                .tasks
                .iter()
                .filter(|(_, task)| task.states.summary().is_failure());
            failed.extend(tasks.map(|(name, _)| name.clone()));
        }
        if !state.is_finished() || (failed.is_empty() && from.is_none()) {
            return Err(Error::Conflict(format!(
                "cannot rerun workflow {id}: its state is {state}"
            )));
        }
        let workflow = Workflow {
            finished_at: None,
            is_cancelled: false,
            ..self.rows.workflows[&id].clone()
        };
        self.check_outcomes_are_known(id, &workflow.after)?;
        self.check_limits(&workflow.tenant, graph.size)?;
        // A follower repeats only the items that its source repeats.
        let partial: BTreeSet<_> = graph
            .walk(&failed, |task| Some(&task.followers))
            .cloned()
            .collect();
        let dependents = partial.iter().flat_map(|name| {
            let task = &graph.tasks[name];
            task.dependents.difference(&task.followers)
        });
        let restarted: BTreeSet<_> = graph
            .walk(dependents.chain(&from), |task| Some(&task.dependents))
            .cloned()
            .collect();
        self.set_workflow(id, Some(workflow));
        for name in failed.difference(&restarted) {
            self.reset_failed_jobs(id, name);
        }
        for name in &restarted {
            self.restart_task(id, name);
        }
        self.advance(id, &partial | &restarted);
        self.release_successor(id);
        Ok(())
    }

    /// Makes the failed jobs of a task wait again, and restarts the items that follow them.
    fn reset_failed_jobs(&mut self, id: WorkflowId, name: &str) {
        let graph = &self.graphs[&id];
        let task = &graph.tasks[name];
        let followers = graph.walk(&task.followers, |task| Some(&task.followers));
        let followers: Vec<_> = followers.cloned().collect();
        for job in task.jobs.clone() {
            if !self.job(job).state.is_failure() {
                continue;
            }
            self.block_again(job);
            for follower in &followers {
                if let Some(next) = self.counterpart(self.job(job), follower).map(|it| it.id) {
                    self.restart_job(next);
                }
            }
        }
    }

    fn restart_task(&mut self, id: WorkflowId, name: &str) {
        let jobs = self.graphs[&id].tasks[name].jobs.clone();
        for (position, job) in jobs.into_iter().enumerate() {
            if !task_of(self.job(job)).derives_items() {
                self.restart_job(job);
            } else if position == 0 {
                self.restart_job(job);
                self.update(job, |job| set_task(job, |task| task.item = None));
            } else {
                self.delete_job(job);
            }
        }
    }

    /// Its inputs may change, so its progress and results no longer count. It may end without an
    /// attempt that replaces them, as an empty fan-out does.
    fn restart_job(&mut self, id: JobId) {
        self.block_again(id);
        self.update(id, |job| {
            job.checkpoint = None;
            job.files.clear();
        });
    }

    fn block_again(&mut self, id: JobId) {
        self.reset(id, JobState::Waiting);
        self.update(id, |job| set_task(job, |task| task.is_throttled = false));
    }
}
