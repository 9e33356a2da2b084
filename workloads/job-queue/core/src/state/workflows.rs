//! Workflows: adds tasks, releases them when their dependencies finish, fans them out, and reruns them.

use std::collections::BTreeSet;

use super::State;
use super::index::Size;
use super::rows::Workflow;
use crate::api::Verb;
use crate::error::{Error, Result, require};
use crate::job::{Idempotency, Job, JobState, Outcome, Task, WorkflowId};
use crate::scheduler::JobId;
use crate::spec::{Condition, MAX_WORKFLOW_JOBS, WorkflowSpec};

/// The limit on the outputs that one task receives. Linux allows 128 KiB in a variable.
const MAX_INPUT_BYTES: usize = 64 << 10;
const MAX_WORKFLOW_BYTES: usize = 16 << 20;

/// A copy of a task's job for one item.
fn with_item(job: &Job, item: &str) -> Job {
    let mut job = job.clone();
    if let Some(task) = &mut job.task {
        task.item = Some(item.into());
    }
    job
}

impl State {
    pub(super) fn submit_workflow(
        &mut self,
        tenant: &str,
        spec: WorkflowSpec,
        idempotency: Option<Idempotency>,
    ) -> Result<WorkflowId> {
        let name = spec.name.clone();
        let jobs = self.admit_tasks(tenant, self.rows.counters.last_id + 1, spec)?;
        let id = self.next_id();
        let workflow = Workflow {
            tenant: tenant.into(),
            name,
            idempotency,
            submitted_at: self.now,
            finished_at: None,
            is_cancelled: false,
            is_suspended: false,
        };
        self.set_workflow(id, Some(workflow));
        self.insert_tasks(id, jobs);
        Ok(id)
    }

    pub(super) fn add_tasks(&mut self, id: WorkflowId, spec: WorkflowSpec) -> Result<()> {
        let workflow = self.rows.workflows[&id].clone();
        if workflow.finished_at.is_some() || workflow.is_cancelled {
            return Err(Error::Conflict(format!(
                "workflow {id} has ended, so it takes no more tasks"
            )));
        }
        require(
            spec.name.is_empty() || spec.name == workflow.name,
            "name",
            "differs from the workflow's name",
        )?;
        let jobs = self.admit_tasks(&workflow.tenant, id, spec)?;
        self.insert_tasks(id, jobs);
        Ok(())
    }

    fn admit_tasks(
        &mut self,
        tenant: &str,
        workflow: WorkflowId,
        spec: WorkflowSpec,
    ) -> Result<Vec<Job>> {
        let mut size = Size {
            jobs: spec.tasks.iter().map(|task| task.job_count()).sum(),
            bytes: 0,
        };
        self.check_workflow_limits(tenant, workflow, size)?;
        spec.check(|name| {
            self.graphs
                .get(&workflow)
                .is_some_and(|graph| graph.tasks.contains_key(name))
        })?;
        let mut jobs = Vec::new();
        for task in spec.tasks {
            let (path, count) = (format!("tasks[{}]", task.job.name), task.job_count());
            let mut job = self
                .admit(tenant, task.job)
                .map_err(|error| error.within(&path))?;
            job.size += task.depends_on.iter().map(String::len).sum::<usize>()
                + task.items.iter().flatten().map(String::len).sum::<usize>() / count;
            size.bytes += job.size * count;
            self.check_workflow_limits(tenant, workflow, size)?;
            job.state = JobState::Waiting;
            job.task = Some(Box::new(Task {
                workflow,
                depends_on: task.depends_on,
                when: task.when,
                items_from: task.items_from,
                item: None,
            }));
            match task.items {
                Some(items) => jobs.extend(items.iter().map(|item| with_item(&job, item))),
                None => jobs.push(job),
            }
        }
        Ok(jobs)
    }

    fn check_workflow_limits(&self, tenant: &str, id: WorkflowId, more: Size) -> Result<()> {
        let size = self
            .graphs
            .get(&id)
            .map(|graph| graph.size)
            .unwrap_or_default();
        let fits = size.jobs + more.jobs <= MAX_WORKFLOW_JOBS
            && size.bytes + more.bytes <= MAX_WORKFLOW_BYTES;
        require(
            fits,
            "tasks",
            format_args!(
                "after fan-out, a workflow may have {MAX_WORKFLOW_JOBS} jobs with {MAX_WORKFLOW_BYTES} bytes of specs"
            ),
        )?;
        self.check_limits(tenant, more)
    }

    fn insert_tasks(&mut self, workflow: WorkflowId, jobs: Vec<Job>) {
        let names = jobs.iter().map(|job| job.spec.name.clone()).collect();
        for job in jobs {
            let id = self.next_id();
            self.insert(Box::new(Job {
                id,
                is_suspended: self.rows.workflows[&workflow].is_suspended,
                ..job
            }));
        }
        self.advance(workflow, names);
    }

    pub(super) fn workflow_jobs(&self, id: WorkflowId) -> Vec<JobId> {
        self.graphs[&id]
            .tasks
            .values()
            .flat_map(|task| &task.jobs)
            .copied()
            .collect()
    }

    /// The outputs of a task's jobs, one after another on separate lines.
    pub(super) fn task_output(&self, id: WorkflowId, name: &str) -> String {
        let jobs = self.graphs[&id].tasks[name].jobs_with_output.iter();
        jobs.map(|job| self.job(*job).output.as_str())
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Continues the workflow of a job that has just finished.
    pub(super) fn advance_workflow_of(&mut self, id: JobId) {
        let job = self.job(id);
        if let Some(workflow) = job.task.as_ref().map(|task| task.workflow) {
            self.advance(workflow, self.unblocked_by(workflow, &job.spec.name));
        }
    }

    fn unblocked_by(&self, id: WorkflowId, name: &str) -> BTreeSet<String> {
        let task = &self.graphs[&id].tasks[name];
        if task.state().is_finished() {
            task.dependents.clone()
        } else {
            BTreeSet::new()
        }
    }

    /// Releases those of the tasks whose dependencies have finished, and ends the workflow after its last job.
    fn advance(&mut self, id: WorkflowId, mut names: BTreeSet<String>) {
        while !self.rows.workflows[&id].is_cancelled
            && let Some(name) = names.pop_first()
        {
            if self.release(id, &name).is_some() {
                names.extend(self.unblocked_by(id, &name));
            }
        }
        if self.graphs[&id].states.summary().is_finished() {
            self.set_workflow(
                id,
                Some(Workflow {
                    finished_at: Some(self.now),
                    is_suspended: false,
                    ..self.rows.workflows[&id].clone()
                }),
            );
        }
    }

    /// Makes the waiting jobs of a task pending, or ends them. `None` if they must keep waiting.
    fn release(&mut self, id: WorkflowId, name: &str) -> Option<()> {
        let tasks = &self.graphs[&id].tasks;
        let waiting = tasks[name]
            .jobs
            .iter()
            .copied()
            .filter(|job| self.job(*job).state == JobState::Waiting);
        let task = self.job(waiting.clone().next()?).task.as_ref()?;
        let dependency = |test: fn(JobState) -> bool| {
            task.depends_on
                .iter()
                .find(|name| test(tasks[*name].state()))
        };
        if dependency(|state| !state.is_finished()).is_some() {
            return None;
        }
        let mut jobs: Vec<_> = waiting.collect();
        let input_bytes: usize = task
            .depends_on
            .iter()
            .map(|name| tasks[name].output_bytes)
            .sum();
        let end = match (
            task.when,
            dependency(JobState::is_failure),
            dependency(|state| state == JobState::Skipped),
        ) {
            (Condition::Succeeded, Some(failed), _) => Some((
                JobState::UpstreamFailed,
                format!("task {failed} did not succeed"),
            )),
            (Condition::Succeeded, _, Some(skipped)) => {
                Some((JobState::Skipped, format!("task {skipped} was skipped")))
            }
            (Condition::Failed, None, _) => {
                Some((JobState::Skipped, "no dependency failed".into()))
            }
            _ if input_bytes > MAX_INPUT_BYTES => Some((
                JobState::Failed,
                format!("the outputs of its dependencies exceed {MAX_INPUT_BYTES} bytes"),
            )),
            _ => match task.items_from.clone().filter(|_| task.item.is_none()) {
                Some(source) => self.fan_out(id, &source, &mut jobs).err(),
                None => None,
            },
        };
        for job in jobs {
            match end.clone() {
                Some((state, message)) => self.finish(job, state, message),
                None => self.update(job, |job| job.state = JobState::Pending),
            }
        }
        Some(())
    }

    /// Turns the only job in `jobs` into one for each line of a task's output. The error is how it ends instead.
    fn fan_out(
        &mut self,
        id: WorkflowId,
        source: &str,
        jobs: &mut Vec<JobId>,
    ) -> std::result::Result<(), (JobState, String)> {
        let output = self.task_output(id, source);
        let items: Vec<_> = output.lines().filter(|line| !line.is_empty()).collect();
        let (first, rest) = items.split_first().ok_or_else(|| {
            (
                JobState::Succeeded,
                format!("task {source} listed no items"),
            )
        })?;
        let template = Job {
            attempt: 0,
            log: 0..0,
            past_attempts: Vec::new(),
            ..self.job(jobs[0]).clone()
        };
        let more = Size {
            jobs: rest.len(),
            bytes: rest.len() * template.size,
        };
        self.check_workflow_limits(&template.tenant, id, more)
            .map_err(|error| (JobState::Failed, error.to_string()))?;
        self.update(jobs[0], |job| *job = with_item(job, first));
        for item in rest {
            let id = self.next_id();
            self.insert(Box::new(Job {
                id,
                ..with_item(&template, item)
            }));
            jobs.push(id);
        }
        Ok(())
    }

    pub(super) fn change_workflow(&mut self, id: WorkflowId, verb: Verb) -> Result<()> {
        let (workflow, state) = (self.rows.workflows[&id].clone(), self.workflow_state(id));
        let mut unfinished = self.workflow_jobs(id);
        unfinished.retain(|job| !self.job(*job).state.is_finished());
        match verb {
            Verb::Cancel if state == JobState::Cancelled => {}
            Verb::Rerun if state.is_failure() => {
                self.check_limits(&workflow.tenant, self.graphs[&id].size)?;
                self.set_workflow(
                    id,
                    Some(Workflow {
                        finished_at: None,
                        is_cancelled: false,
                        ..workflow
                    }),
                );
                self.rerun(id);
            }
            _ if state.is_finished() || verb == Verb::Rerun => {
                return Err(Error::Conflict(format!(
                    "cannot {verb} workflow {id}: its state is {state}"
                )));
            }
            Verb::Cancel => {
                self.set_workflow(
                    id,
                    Some(Workflow {
                        is_cancelled: true,
                        ..workflow
                    }),
                );
                unfinished
                    .into_iter()
                    .for_each(|job| self.abort(job, Outcome::Cancelled));
            }
            _ => {
                let is_suspended = verb == Verb::Suspend;
                self.set_workflow(
                    id,
                    Some(Workflow {
                        is_suspended,
                        ..workflow
                    }),
                );
                unfinished
                    .into_iter()
                    .for_each(|job| self.set_suspended(job, is_suspended));
            }
        }
        Ok(())
    }

    /// Runs the failed jobs again, and all tasks downstream of them.
    fn rerun(&mut self, id: WorkflowId) {
        let tasks = &self.graphs[&id].tasks;
        let failed = tasks.values().filter(|task| task.state().is_failure());
        let mut unvisited: Vec<_> = failed.flat_map(|task| &task.dependents).collect();
        let mut downstream = BTreeSet::new();
        while let Some(name) = unvisited.pop() {
            if downstream.insert(name.clone()) {
                unvisited.extend(&tasks[name].dependents);
            }
        }
        let mut names = BTreeSet::new();
        for job in self.workflow_jobs(id) {
            let Job {
                spec, state, task, ..
            } = self.job(job);
            let (is_downstream, has_failed) = (downstream.contains(&spec.name), state.is_failure());
            let lists_items_again =
                is_downstream && task.as_ref().is_some_and(|task| task.items_from.is_some());
            let is_first = names.insert(spec.name.clone());
            if lists_items_again && !is_first {
                self.delete_job(job);
            } else if is_downstream || has_failed {
                self.reset(job, JobState::Waiting);
                self.update(job, |job| {
                    // Its inputs may change, so its progress no longer counts.
                    job.checkpoint.take_if(|_| is_downstream);
                    job.task
                        .iter_mut()
                        .filter(|_| lists_items_again)
                        .for_each(|task| task.item = None);
                });
            }
        }
        self.advance(id, names);
    }

    pub(super) fn workflow_state(&self, id: WorkflowId) -> JobState {
        let workflow = &self.rows.workflows[&id];
        match self.graphs[&id].states.summary() {
            state if state.is_failure() && workflow.is_cancelled => JobState::Cancelled,
            state if state.is_failure() => JobState::Failed,
            state if state.is_finished() => JobState::Succeeded,
            _ if workflow.is_suspended => JobState::Suspended,
            _ => JobState::Running,
        }
    }
}
