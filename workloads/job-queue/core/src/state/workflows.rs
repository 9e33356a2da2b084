//! Requests about workflows: submission, added tasks, cancellation and suspension.

use std::collections::BTreeMap;

use super::State;
use super::graph::{Size, TaskIndex};
use super::task_release::{set_task, task_of, with_item};
use super::workflow_rows::Workflow;
use crate::api::Verb;
use crate::error::{Error, Result, guard, require};
use crate::job::{Idempotency, Job, JobState, Outcome, Task, WorkflowId};
use crate::scheduler::JobId;
use crate::spec::{MAX_WORKFLOW_JOBS, TaskSpec, WorkflowSpec, is_default, overlay};

const MAX_WORKFLOW_BYTES: usize = 64 << 20;

impl State {
    pub(super) fn submit_workflow(
        &mut self,
        tenant: &str,
        spec: WorkflowSpec,
        idempotency: Option<Idempotency>,
    ) -> Result<WorkflowId> {
        let (jobs, size) = self.admit_workflow(tenant, &spec)?;
        self.check_limits(tenant, size)?;
        let id = self.next_id();
        let workflow = Workflow {
            tenant: tenant.into(),
            name: spec.name,
            idempotency,
            submitted_at: self.now,
            parameters: spec.parameters,
            defaults: spec.defaults,
            parallelism: spec.parallelism,
            webhooks: spec.webhooks,
            after: spec.after,
            ..Workflow::default()
        };
        self.set_workflow(id, Some(workflow));
        self.insert_tasks(id, jobs);
        self.release_successor(id);
        Ok(id)
    }

    /// Validates a workflow that would get the next ID, and returns its jobs.
    pub(super) fn admit_workflow(
        &mut self,
        tenant: &str,
        spec: &WorkflowSpec,
    ) -> Result<(Vec<Job>, Size)> {
        self.check_webhooks(tenant, &spec.webhooks)?;
        self.check_predecessors(tenant, &spec.after)?;
        let (mut jobs, mut size) =
            self.admit_tasks(tenant, self.rows.counters.last_id + 1, spec)?;
        // Only jobs have a size, so the first one accounts for the workflow's row.
        jobs[0].size += spec.settings_size();
        size.bytes += spec.settings_size();
        Ok((jobs, size))
    }

    pub(super) fn add_tasks(&mut self, id: WorkflowId, mut spec: WorkflowSpec) -> Result<()> {
        fn require_same<T: Default + PartialEq>(field: &str, new: &T, old: &T) -> Result<()> {
            require(
                is_default(new) || new == old,
                field,
                format_args!("differs from the workflow's {field}"),
            )
        }
        let workflow = self.rows.workflows.get(&id).cloned();
        let Some(workflow) = workflow.filter(|it| it.finished_at.is_none() && !it.is_cancelled)
        else {
            return Err(Error::Conflict(format!(
                "workflow {id} has ended, so it takes no more tasks"
            )));
        };
        require_same("name", &spec.name, &workflow.name)?;
        require_same("parameters", &spec.parameters, &workflow.parameters)?;
        require_same("parallelism", &spec.parallelism, &workflow.parallelism)?;
        require_same("webhooks", &spec.webhooks, &workflow.webhooks)?;
        require(
            spec.after.is_empty(),
            "after",
            "applies only to a new workflow",
        )?;
        spec.defaults = overlay(&workflow.defaults, &spec.defaults);
        let (jobs, size) = self.admit_tasks(&workflow.tenant, id, &spec)?;
        self.check_limits(&workflow.tenant, size)?;
        self.insert_tasks(id, jobs);
        Ok(())
    }

    /// Returns the jobs of the new tasks. A task that the workflow already has is skipped, so that
    /// the retry of a job can add its tasks again.
    fn admit_tasks(
        &mut self,
        tenant: &str,
        id: WorkflowId,
        spec: &WorkflowSpec,
    ) -> Result<(Vec<Job>, Size)> {
        let new = spec
            .tasks
            .iter()
            .filter(|task| self.find_task(id, &task.job.name).is_none());
        let mut size = Size {
            jobs: new.map(TaskSpec::job_count).sum(),
            bytes: 0,
        };
        self.check_workflow_size(id, size)?;
        guard("tasks", || {
            spec.check(|name| self.find_task(id, name).is_some())
        })?;
        let followed_items = self.followed_items(id, spec)?;
        let mut jobs = Vec::new();
        for (position, task) in spec.tasks.iter().enumerate() {
            let name = &task.job.name;
            let job = self
                .admit(tenant, task.job_with_defaults(&spec.defaults)?)
                .map_err(|error| error.within(&format!("tasks[{name}]")))?;
            let job = into_task(job, id, task);
            if let Some(existing) = self.find_task(id, name) {
                require(
                    self.is_same_task(existing, &job, task),
                    &format!("tasks[{position}].name"),
                    format_args!("there is another task {name}, with different fields"),
                )?;
                continue;
            }
            size.bytes += job.size * task.job_count();
            if let Some(items) = followed_items.get(name.as_str()) {
                size.jobs += items.jobs - 1;
                size.bytes += job.size * (items.jobs - 1) + items.bytes;
            }
            self.check_workflow_size(id, size)?;
            match &task.items {
                Some(items) => jobs.extend(items.iter().map(|item| with_item(&job, item))),
                None => jobs.push(job),
            }
        }
        Ok((jobs, size))
    }

    /// Checks that each `follows` names a fan-out. Returns the size of each follower's items if the
    /// spec lists them, so that the limits refuse the request instead of failing the task.
    fn followed_items<'a>(
        &self,
        id: WorkflowId,
        spec: &'a WorkflowSpec,
    ) -> Result<BTreeMap<&'a str, Size>> {
        let tasks: BTreeMap<_, _> = spec.tasks.iter().map(|it| (&it.job.name, it)).collect();
        let mut followers: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        let mut listed = Vec::new();
        for task in &spec.tasks {
            let name = task.job.name.as_str();
            if let Some(items) = &task.items {
                let bytes = items.iter().map(String::len).sum();
                listed.push((
                    name,
                    Size {
                        jobs: items.len(),
                        bytes,
                    },
                ));
            }
            let Some(source) = &task.follows else {
                continue;
            };
            let existing = self.find_task(id, source).and_then(|it| it.job_at(0));
            let is_fan_out = match existing.map(|first| task_of(self.job(first))) {
                Some(first) => first.item.is_some() || first.derives_items(),
                None => tasks[source].is_fan_out(),
            };
            require(
                is_fan_out,
                &format!("tasks[{name}].follows"),
                format_args!("task {source} has no items; use dependsOn"),
            )?;
            followers.entry(source).or_default().push(name);
        }
        let mut sizes = BTreeMap::new();
        while let Some((source, size)) = listed.pop() {
            for follower in followers.remove(source).into_iter().flatten() {
                sizes.insert(follower, size);
                listed.push((follower, size));
            }
        }
        Ok(sizes)
    }

    fn find_task(&self, id: WorkflowId, name: &str) -> Option<&TaskIndex> {
        self.graphs.get(&id)?.tasks.get(name)
    }

    fn is_same_task(&self, existing: &TaskIndex, job: &Job, spec: &TaskSpec) -> bool {
        let jobs = || existing.jobs.iter().map(|id| self.job(*id));
        let mut first = jobs().next().expect("a task has a job").clone();
        set_task(&mut first, |task| {
            (task.item, task.is_throttled) = (None, false)
        });
        let items = jobs().filter_map(|job| job.task.as_ref()?.item.as_ref());
        (&first.spec, &first.task) == (&job.spec, &job.task)
            && (task_of(job).derives_items() || items.eq(spec.items.iter().flatten()))
    }

    pub(super) fn check_workflow_size(&self, id: WorkflowId, more: Size) -> Result<()> {
        let size = self
            .graphs
            .get(&id)
            .map(|graph| graph.size)
            .unwrap_or_default();
        let total = Size {
            jobs: size.jobs + more.jobs,
            bytes: size.bytes + more.bytes,
        };
        let fits = total.jobs <= MAX_WORKFLOW_JOBS && total.bytes <= MAX_WORKFLOW_BYTES;
        require(
            fits,
            "tasks",
            format_args!(
                "after fan-out, a workflow may have {MAX_WORKFLOW_JOBS} jobs with {MAX_WORKFLOW_BYTES} bytes of specs"
            ),
        )?;
        self.check_workflow_memory(total)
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

    pub(super) fn change_workflow(&mut self, id: WorkflowId, verb: Verb) -> Result<()> {
        let state = if self.rows.workflows.contains_key(&id) {
            self.workflow_state(id)
        } else {
            let archived = self.archived_workflow(id).map(|it| it.state);
            archived.ok_or_else(|| Error::NotFound(format!("workflow {id}")))?
        };
        match verb {
            Verb::Cancel if state == JobState::Cancelled => return Ok(()),
            Verb::Rerun => return self.rerun_workflow(id, None),
            _ if state.is_finished() => {
                return Err(Error::Conflict(format!(
                    "cannot {verb} workflow {id}: its state is {state}"
                )));
            }
            _ => {}
        }
        let mut workflow = self.rows.workflows[&id].clone();
        let mut unfinished = self.workflow_jobs(id);
        unfinished.retain(|job| !self.job(*job).state.is_finished());
        if verb == Verb::Cancel {
            workflow.is_cancelled = true;
            self.set_workflow(id, Some(workflow));
            for job in unfinished {
                self.abort(job, Outcome::Cancelled);
            }
        } else {
            let is_suspended = verb == Verb::Suspend;
            workflow.is_suspended = is_suspended;
            self.set_workflow(id, Some(workflow));
            for job in unfinished {
                self.set_suspended(job, is_suspended);
            }
        }
        Ok(())
    }

    pub(super) fn workflow_state(&self, id: WorkflowId) -> JobState {
        let (workflow, graph) = (&self.rows.workflows[&id], &self.graphs[&id]);
        match graph.states.summary() {
            // It has not started, so no task has an outcome of its own.
            state if !workflow.after.is_empty() => state,
            state if state.is_finished() && graph.failed_tasks.is_empty() => JobState::Succeeded,
            state if state.is_finished() && workflow.is_cancelled => JobState::Cancelled,
            state if state.is_finished() => JobState::Failed,
            _ if workflow.is_suspended => JobState::Suspended,
            _ => JobState::Running,
        }
    }
}

/// Makes an admitted job a waiting task, without an item.
fn into_task(mut job: Job, workflow: WorkflowId, spec: &TaskSpec) -> Job {
    job.size += spec.depends_on.iter().map(String::len).sum::<usize>()
        + spec.items.iter().flatten().map(String::len).sum::<usize>() / spec.job_count();
    job.state = JobState::Waiting;
    job.task = Some(Box::new(Task {
        workflow,
        depends_on: spec.depends_on.clone(),
        when: spec.when,
        items_from: spec.items_from.clone(),
        follows: spec.follows.clone(),
        fail_fast: spec.fail_fast,
        parallelism: spec.parallelism,
        tolerated_failures: spec.tolerated_failures,
        allow_failure: spec.allow_failure,
        ..Task::default()
    }));
    job
}
