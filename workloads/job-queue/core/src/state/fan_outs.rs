//! Fan-outs: creates a task's items, lets them follow those of another task, and fails fast.
//!
//! A follower has the items of its source in the same order, so jobs are paired by position. The
//! end of an item visits only the jobs that follow it.

use std::collections::BTreeSet;

use super::State;
use super::graph::Size;
use super::task_release::{NotRun, task_of, with_item};
use crate::job::{Job, JobState, Outcome, WorkflowId};
use crate::scheduler::JobId;
use crate::spec::item_list;

impl State {
    /// The job at the same position in another task. `None` if only one of them has its items.
    pub(super) fn counterpart(&self, job: &Job, task: &str) -> Option<&Job> {
        let tasks = &self.graphs[&task_of(job).workflow].tasks;
        let other = self.job(tasks[task].job_at(tasks[&job.spec.name].position(job.id))?);
        (other.item() == job.item()).then_some(other)
    }

    /// The job with the same item in the task that this job's task follows.
    pub(super) fn followed_item(&self, job: &Job) -> Option<&Job> {
        let task = job.task.as_ref().filter(|task| task.item.is_some())?;
        self.counterpart(job, task.follows.as_ref()?)
    }

    /// Whether the job's task follows one that has its items.
    pub(super) fn follows_known_items(&self, id: JobId) -> bool {
        let task = task_of(self.job(id));
        let tasks = &self.graphs[&task.workflow].tasks;
        let first = task.follows.as_ref().and_then(|name| tasks[name].job_at(0));
        first.is_some_and(|first| self.job(first).item().is_some())
    }

    /// Gives the task of this blocked job its items, and releases those whose turn has come.
    pub(super) fn release_follower(&mut self, first: JobId) {
        let workflow = task_of(self.job(first)).workflow;
        let name = self.job(first).spec.name.clone();
        if self.graphs[&workflow]
            .shared_blockers(&name)
            .next()
            .is_some()
        {
            return;
        }
        if let Err((state, message)) = self.fan_out(first) {
            return self.finish(first, state, message);
        }
        for job in self.graphs[&workflow].tasks[&name].blocked.clone() {
            if self.is_item_due(self.job(job)) {
                self.release_job(job, self.check_runnable(self.job(job)));
            }
        }
    }

    /// Whether a follower's job is blocked, and all that it waits for has finished.
    fn is_item_due(&self, job: &Job) -> bool {
        let graph = &self.graphs[&task_of(job).workflow];
        let has_finished = |item: &Job| match item.state {
            // It may have been cancelled before its turn.
            JobState::Cancelled => graph.blockers(&item.spec.name).next().is_none(),
            state => state.is_finished(),
        };
        graph.tasks[&job.spec.name].blocked.contains(&job.id)
            && self.followed_item(job).is_some_and(has_finished)
            && graph.shared_blockers(&job.spec.name).next().is_none()
    }

    /// Passes the end of these jobs on to the items that it affects. Returns the tasks that may be
    /// unblocked.
    pub(super) fn advance_items(
        &mut self,
        workflow: WorkflowId,
        mut finished: Vec<JobId>,
    ) -> BTreeSet<String> {
        let mut changed = BTreeSet::new();
        while let Some(id) = finished.pop() {
            finished.extend(self.fail_fast(id));
            let name = self.job(id).spec.name.clone();
            for follower in self.graphs[&workflow].tasks[&name].followers.clone() {
                let next = self.counterpart(self.job(id), &follower);
                if let Some(next) = next.filter(|it| self.is_item_due(it)).map(|it| it.id) {
                    let result = self.check_runnable(self.job(next));
                    finished.extend(result.is_err().then_some(next));
                    self.release_job(next, result);
                }
            }
            changed.insert(name);
        }
        self.graphs[&workflow].unblocked_by(&changed)
    }

    /// Cancels the other items if this job has failed a `failFast` task. Returns those that have
    /// ended at once.
    fn fail_fast(&mut self, id: JobId) -> Vec<JobId> {
        let job = self.job(id);
        let task = task_of(job);
        let index = &self.graphs[&task.workflow].tasks[&job.spec.name];
        let mut ended = Vec::new();
        if !task.fail_fast || job.state != JobState::Failed || index.tolerates_failed_items() {
            return ended;
        }
        let message = format!("it was cancelled because job {id} failed (failFast)");
        for other in index.jobs.clone() {
            match self.job(other).state {
                JobState::Running => self.stop(other, Outcome::Cancelled, message.clone()),
                state if state.is_finished() => {}
                _ => {
                    self.finish(other, JobState::Cancelled, message.clone());
                    ended.push(other);
                }
            }
        }
        ended
    }

    fn listed_items(&self, id: WorkflowId, source: &str) -> Result<Vec<String>, NotRun> {
        let mut items = Vec::new();
        for output in self.job_outputs(id, source) {
            let listed = item_list::parse(output)
                .map_err(|defect| (JobState::Failed, format!("task {source} listed {defect}")))?;
            items.extend(listed);
        }
        Ok(items)
    }

    /// Turns a job that stands for a fan-out into one for each item. Leaves any other job alone.
    pub(super) fn fan_out(&mut self, job: JobId) -> Result<(), NotRun> {
        let task = task_of(self.job(job));
        let id = task.workflow;
        let (source, items) = match (&task.item, &task.items_from, &task.follows) {
            (None, Some(source), _) => (source, self.listed_items(id, source)?),
            (None, _, Some(source)) => {
                let jobs = self.graphs[&id].tasks[source].jobs.iter();
                let items = jobs.filter_map(|job| self.job(*job).item());
                (source, items.map(str::to_owned).collect())
            }
            _ => return Ok(()),
        };
        let Some((first, others)) = items.split_first() else {
            let message = if self.graphs[&id].tasks[source].state().is_failure() {
                format!("task {source} did not succeed, so it listed no items")
            } else {
                format!("task {source} listed no items")
            };
            return Err((JobState::Succeeded, message));
        };
        let template = item_template(self.job(job));
        let more = Size {
            jobs: others.len(),
            bytes: others.len() * template.size + items.iter().map(String::len).sum::<usize>(),
        };
        self.check_workflow_size(id, more)
            .and_then(|()| self.check_limits(&template.tenant, more))
            .map_err(|error| (JobState::Failed, error.to_string()))?;
        self.update(job, |job| *job = with_item(job, first));
        for item in others {
            let id = self.next_id();
            self.insert(Box::new(Job {
                id,
                size: template.size + item.len(),
                ..with_item(&template, item)
            }));
        }
        Ok(())
    }
}

/// A copy of a waiting job without the attempts, logs and files that it had before a rerun.
fn item_template(job: &Job) -> Job {
    let dependencies = job.task.iter().flat_map(|task| &task.depends_on);
    Job {
        tenant: job.tenant.clone(),
        spec: job.spec.clone(),
        state: job.state,
        task: job.task.clone(),
        namespace: job.namespace.clone(),
        priority: job.priority,
        size: job.spec.size() + dependencies.map(String::len).sum::<usize>(),
        submitted_at: job.submitted_at,
        deadline_from: job.deadline_from,
        is_suspended: job.is_suspended,
        ..Job::default()
    }
}
