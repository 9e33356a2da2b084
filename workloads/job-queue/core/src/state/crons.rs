//! Cron jobs. A run and the next run's time are committed together, so no time is used twice.
//! Missed times make one run, for the latest of them. Every scheduled time that has passed has a
//! run or is in the cron job's skipped times, which a pause joins at its end.

use serde_json::Value;

use super::State;
use super::describe::job_document;
use super::jobs::Submission;
use super::rows::RowKey;
use super::skipped_times::{MAX_COUNTED_TIMES, SkippedTimes};
use super::workflow_rows::Cron;
use crate::error::{Error, Result, guard, require};
use crate::job::{Idempotency, Job};
use crate::planted::planted;
use crate::scheduler::Millis;
use crate::spec::{
    ConcurrencyPolicy, Condition, CronSpec, Parameters, Predecessor, Trigger, WorkflowSpec,
    check_name, check_parameters, parameter_variable,
};

const MAX_CRONS_PER_TENANT: usize = 1000;
/// The limit on the workflows in a tenant's cron jobs, as JSON.
const MAX_WORKFLOW_BYTES_PER_TENANT: usize = 16 << 20;

/// What one run submits.
pub(super) enum Run {
    Job(Box<Job>),
    Workflow(WorkflowSpec),
}

impl Run {
    pub fn after_mut(&mut self) -> &mut Vec<Predecessor> {
        match self {
            Self::Job(job) => &mut job.spec.after,
            Self::Workflow(spec) => &mut spec.after,
        }
    }
}

impl Cron {
    /// The earlier runs that the concurrency policy keeps a new one from overlapping.
    pub fn exclusive_runs(&self) -> Vec<u64> {
        if self.spec.concurrency_policy == ConcurrencyPolicy::Allow {
            return Vec::new();
        }
        let runs = [self.last_job, self.last_workflow, self.last_backfill];
        runs.into_iter().flatten().collect()
    }
}

impl State {
    pub(super) fn put_cron(
        &mut self,
        tenant: &str,
        name: &str,
        mut spec: CronSpec,
    ) -> Result<Cron> {
        check_name("name", name)?;
        if let Some(job) = spec.job.as_mut().filter(|job| job.name.is_empty()) {
            job.name = name.into();
        }
        let next_at = guard("schedule", || {
            Ok(spec.parse_schedule()?.next_after(self.now))
        })?;
        require(next_at.is_some(), "schedule", "matches no future time")?;
        let old = self.cron(tenant, name).ok();
        let paused = spec.paused.or(old.and_then(|old| old.spec.paused));
        spec.paused = paused.filter(|is_paused| *is_paused);
        let mut cron = Cron {
            tenant: tenant.into(),
            name: name.into(),
            next_at: None,
            last_job: old.and_then(|old| old.last_job),
            last_workflow: old.and_then(|old| old.last_workflow),
            last_backfill: old.and_then(|old| old.last_backfill),
            last_delayed: old.and_then(|old| old.last_delayed),
            paused_from: None,
            skipped: old.map_or_else(SkippedTimes::default, |old| old.skipped.clone()),
            spec,
            message: String::new(),
        };
        self.continue_schedule(old, &mut cron)?;
        let mut run = self.prepare_run(&cron, self.now, Parameters::new())?;
        require(
            run.after_mut().is_empty(),
            "after",
            "does not apply to a cron job",
        )?;
        if let Run::Workflow(workflow) = run {
            self.admit_workflow(tenant, &workflow)
                .map_err(|error| error.within("workflow"))?;
        }
        self.check_cron_limits(&cron)?;
        self.save_cron(cron.clone());
        Ok(cron)
    }

    fn check_cron_limits(&self, new: &Cron) -> Result<()> {
        let crons = self.rows.crons.values();
        let others = crons.filter(|cron| cron.tenant == new.tenant && cron.name != new.name);
        let all = others.chain([new]);
        let sizes = all
            .clone()
            .filter_map(|cron| Some(cron.spec.workflow.as_ref()?.to_string().len()));
        let limit = if all.count() > MAX_CRONS_PER_TENANT {
            format!("{MAX_CRONS_PER_TENANT} cron jobs")
        } else if new.spec.workflow.is_some()
            && sizes.sum::<usize>() > MAX_WORKFLOW_BYTES_PER_TENANT
        {
            format!("{MAX_WORKFLOW_BYTES_PER_TENANT} bytes of workflows in its cron jobs")
        } else {
            return Ok(());
        };
        Err(Error::LimitReached(format!(
            "a tenant may have {limit}; delete one"
        )))
    }

    pub(super) fn cron(&self, tenant: &str, name: &str) -> Result<&Cron> {
        let cron = self.rows.crons.get(&format!("{tenant}/{name}"));
        cron.ok_or_else(|| Error::NotFound(format!("cron job {name:?}")))
    }

    pub(super) fn save_cron(&mut self, cron: Cron) {
        let key = format!("{}/{}", cron.tenant, cron.name);
        self.changed_rows.insert(RowKey::Cron(key.clone()));
        self.rows.crons.insert(key, cron);
    }

    pub(super) fn delete_cron(&mut self, tenant: &str, name: &str) -> Result<Cron> {
        let (cron, key) = (self.cron(tenant, name)?.clone(), format!("{tenant}/{name}"));
        self.rows.crons.remove(&key);
        self.changed_rows.insert(RowKey::Cron(key));
        Ok(cron)
    }

    /// Pauses or resumes a schedule. The times during a pause are not made up.
    pub(super) fn pause_cron(&mut self, tenant: &str, name: &str, is_paused: bool) -> Result<Cron> {
        let old = self.cron(tenant, name)?;
        let mut cron = old.clone();
        cron.spec.paused = is_paused.then_some(true);
        self.continue_schedule(Some(old), &mut cron)?;
        self.save_cron(cron.clone());
        Ok(cron)
    }

    /// Sets the next time of a new or changed cron job, and records the times that the change skips.
    fn continue_schedule(&self, old: Option<&Cron>, cron: &mut Cron) -> Result<()> {
        let is_paused = cron.spec.paused.is_some();
        let mut next_at = cron.spec.parse_schedule()?.next_after(self.now);
        if let Some(old) = old
            && let Some(due_at) = old.next_at.or(old.paused_from)
        {
            let was_paused = old.spec.paused.is_some();
            let is_resumed = was_paused && !is_paused;
            let has_same_times = old.spec.schedule == cron.spec.schedule
                && old.spec.time_zone == cron.spec.time_zone;
            // This leader's clock may be behind that of the one which started the last run.
            if has_same_times && (!is_resumed || self.now < due_at) {
                next_at = Some(due_at);
            } else {
                let reason = if was_paused {
                    "the cron job was paused"
                } else {
                    "the schedule was changed"
                };
                let schedule = old.spec.parse_schedule()?;
                cron.skipped
                    .add(&schedule, due_at..=self.now, reason, MAX_COUNTED_TIMES);
            }
        }
        if planted!(PauseNotRecorded) {
            cron.skipped = old.map(|old| old.skipped.clone()).unwrap_or_default();
        }
        cron.next_at = next_at.filter(|_| !is_paused);
        cron.paused_from = next_at.filter(|_| is_paused);
        Ok(())
    }

    /// Starts a run now, and returns the document of its job or workflow.
    pub(super) fn trigger_cron(
        &mut self,
        tenant: &str,
        actor: &str,
        name: &str,
        trigger: Trigger,
        key: Option<String>,
    ) -> Result<Value> {
        let mut cron = self.cron(tenant, name)?.clone();
        let id = match self.deduplicate(tenant, key, &(name, &trigger))? {
            Submission::Repeated(id) => id,
            Submission::New(idempotency) => {
                let run = self.prepare_run(&cron, self.now, trigger.parameters)?;
                if let Some(last) = self.forbidding_run(&cron) {
                    return Err(Error::Conflict(format!(
                        "{last} has not finished: wait, cancel it, or set concurrencyPolicy: Allow"
                    )));
                }
                let id = self.start_run(&mut cron, run, idempotency)?;
                self.audit(tenant, actor, "trigger", format!("crons/{name}"));
                self.save_cron(cron);
                id
            }
        };
        match self.find_job(id) {
            Some(job) => Ok(job_document(&job)),
            None => self.find_workflow_document(id),
        }
    }

    pub(super) fn run_crons(&mut self) {
        let due =
            self.rows.crons.values().filter_map(|cron| {
                Some((cron.next_at.filter(|at| *at <= self.now)?, cron.clone()))
            });
        let due = Vec::from_iter(due);
        let max_counted = MAX_COUNTED_TIMES / due.len().max(1);
        for (due_at, mut cron) in due {
            cron.next_at = None;
            if let Err(error) = self.run_due(&mut cron, due_at, max_counted) {
                cron.message = format!("the last run was skipped: {error}");
            }
            self.save_cron(cron);
        }
    }

    /// Starts the run for the latest time that is due, and records the times that get none.
    fn run_due(&mut self, cron: &mut Cron, due_at: Millis, max_counted: usize) -> Result<u64> {
        let schedule = cron.spec.parse_schedule()?;
        cron.next_at = schedule.next_after(self.now);
        let at = schedule.latest(due_at, self.now);
        let result = match self.forbidding_run(cron) {
            Some(last) => Err(Error::Conflict(format!("{last} had not finished"))),
            None => self
                .prepare_run(cron, at, Parameters::new())
                .and_then(|run| self.start_run(cron, run, None)),
        };
        let missed = due_at..=at.saturating_sub(1);
        let reason = "no scheduler was active";
        cron.skipped.add(&schedule, missed, reason, max_counted);
        if let Err(error) = &result {
            cron.skipped.add(&schedule, at..=at, &error.to_string(), 1);
        }
        result
    }

    /// Names an unfinished earlier run, if the concurrency policy refuses a new one because of it.
    fn forbidding_run(&self, cron: &Cron) -> Option<String> {
        // A backfill must not open a new gap, so runs queue until it and the runs that it delayed
        // have finished. They do not queue until the schedule has caught up: if a run takes longer
        // than the schedule's interval, that never happens.
        let mut is_queueing = [cron.last_backfill, cron.last_delayed]
            .into_iter()
            .flatten()
            .any(|id| self.queue_behind(id).is_some());
        if planted!(BackfillSkipsScheduledRun) {
            is_queueing = false;
        }
        if is_queueing || cron.spec.concurrency_policy == ConcurrencyPolicy::Allow {
            return None;
        }
        let last = self.queue_behind(cron.last_job.or(cron.last_workflow)?)?;
        self.unfinished_predecessor(&[last]).map(|(name, _)| name)
    }

    pub(super) fn prepare_run(
        &mut self,
        cron: &Cron,
        at: Millis,
        overrides: Parameters,
    ) -> Result<Run> {
        let workflow = guard("workflow", || cron.spec.parse_workflow())?;
        let mut parameters: Parameters = workflow
            .iter()
            .flat_map(|it| it.parameters.clone())
            .collect();
        parameters.extend(guard("timeParameters", || cron.spec.parameters_at(at))?);
        for (name, value) in overrides {
            require(
                parameters.contains_key(&name),
                "parameters",
                format_args!("{name:?} is not one of {:?}", parameters.keys()),
            )?;
            parameters.insert(name, value);
        }
        if let Some(mut workflow) = workflow {
            if workflow.name.is_empty() {
                workflow.name.clone_from(&cron.name);
            }
            return Ok(Run::Workflow(WorkflowSpec {
                parameters,
                ..workflow
            }));
        }
        check_parameters("parameters", &parameters)?;
        let spec = cron.spec.job.clone().expect("it has a job or a workflow");
        let mut job = self
            .admit(&cron.tenant, spec)
            .map_err(|error| error.within("job"))?;
        // Admission refuses these reserved variables, so they are set after it.
        for (name, value) in parameters {
            job.spec.env.insert(parameter_variable(&name), value);
        }
        job.size = job.spec.size();
        Ok(Run::Job(job.into()))
    }

    /// Makes a run wait for an earlier one, whatever its outcome. `None` if that one is over.
    pub(super) fn queue_behind(&self, id: u64) -> Option<Predecessor> {
        let earlier = Predecessor {
            id,
            when: Condition::Always,
        };
        self.unfinished_predecessor(&[earlier]).map(|_| earlier)
    }

    fn start_run(
        &mut self,
        cron: &mut Cron,
        mut run: Run,
        idempotency: Option<Idempotency>,
    ) -> Result<u64> {
        let earlier = cron.exclusive_runs().into_iter();
        let after = Vec::from_iter(earlier.filter_map(|id| self.queue_behind(id)));
        let is_delayed = after.iter().any(|it| Some(it.id) == cron.last_backfill);
        run.after_mut().extend(after);
        let is_job = matches!(run, Run::Job(_));
        let id = self.submit_run(cron, run, idempotency)?;
        if is_delayed {
            cron.last_delayed = Some(id);
        }
        cron.last_job = is_job.then_some(id);
        cron.last_workflow = (!is_job).then_some(id);
        cron.message.clear();
        Ok(id)
    }

    pub(super) fn submit_run(
        &mut self,
        cron: &Cron,
        run: Run,
        idempotency: Option<Idempotency>,
    ) -> Result<u64> {
        let (collection, id) = match run {
            Run::Job(job) => {
                let id = self.enqueue(Job {
                    idempotency,
                    ..*job
                })?;
                ("jobs", id)
            }
            Run::Workflow(spec) => {
                let id = self.submit_workflow(&cron.tenant, spec, idempotency)?;
                ("workflows", id)
            }
        };
        let actor = format!("crons/{}", cron.name);
        self.audit(&cron.tenant, &actor, "submit", format!("{collection}/{id}"));
        Ok(id)
    }
}
