//! Backfills: a cron job's runs for a past period. They are submitted in one batch and chained with
//! `after`, so a backfill needs neither a row of its own nor a connected client.

use serde_json::{Value, json};

use super::State;
use super::crons::Run;
use super::describe::timestamp;
use super::graph::Size;
use super::jobs::Submission;
use super::workflow_rows::Workflow;
use crate::error::{Error, Result, require};
use crate::planted::planted;
use crate::scheduler::Millis;
use crate::spec::{Backfill, ConcurrencyPolicy, CronSpec};

const MAX_RUNS: usize = 1000;

impl State {
    /// Submits a run for each scheduled time in the period, and returns the runs, oldest first.
    pub(super) fn backfill_cron(
        &mut self,
        tenant: &str,
        actor: &str,
        name: &str,
        backfill: &Backfill,
        key: Option<String>,
    ) -> Result<Value> {
        let mut cron = self.cron(tenant, name)?.clone();
        let parallelism = backfill.parallelism.unwrap_or(1);
        check_settings(&cron.spec, backfill, parallelism)?;
        let mut size = Size::default();
        let mut runs = Vec::new();
        for at in scheduled_times(&cron.spec, backfill, self.now)? {
            let key = key.as_ref().map(|key| format!("{key}/{}", runs.len()));
            let submission = self.deduplicate(tenant, key, &(name, backfill, at))?;
            let run = self.prepare_run(&cron, at, backfill.parameters.clone())?;
            if matches!(submission, Submission::New(_)) {
                let more = self.run_size(tenant, &run)?;
                size.jobs += more.jobs;
                size.bytes += more.bytes;
                self.check_limits(tenant, size)?;
            }
            let item =
                json!({ "scheduledAt": timestamp(at), "parameters": cron.spec.parameters_at(at)? });
            runs.push((item, submission, run));
        }

        let mut ids: Vec<u64> = Vec::new();
        let mut items = Vec::new();
        for (mut item, submission, mut run) in runs {
            let id = match submission {
                Submission::Repeated(id) => id,
                Submission::New(idempotency) => {
                    let mut earlier = cron.exclusive_runs();
                    earlier.extend(ids.len().checked_sub(parallelism).map(|at| ids[at]));
                    earlier.dedup();
                    run.after_mut()
                        .extend(earlier.into_iter().filter_map(|id| self.queue_behind(id)));
                    let id = self.submit_run(&cron, run, idempotency)?;
                    self.mark_backfill_run(id, name);
                    cron.last_backfill = Some(id);
                    id
                }
            };
            item["id"] = id.into();
            items.push(item);
            ids.push(id);
        }
        if size.jobs > 0 {
            self.audit(tenant, actor, "backfill", format!("crons/{name}"));
            self.save_cron(cron);
        }
        Ok(json!({ "items": items }))
    }

    fn mark_backfill_run(&mut self, id: u64, cron: &str) {
        let backfill_of = Some(cron.to_owned());
        match self.rows.workflows.get(&id).cloned() {
            Some(workflow) => self.set_workflow(
                id,
                Some(Workflow {
                    backfill_of,
                    ..workflow
                }),
            ),
            None => self.update(id, |job| job.backfill_of = backfill_of),
        }
    }

    /// The unfinished runs of a cron job's backfills, oldest first. They outlast the cron job.
    pub(super) fn unfinished_backfill_runs(&self, tenant: &str, name: &str) -> Result<Vec<u64>> {
        let is_run =
            |owner: &str, cron: &Option<String>| owner == tenant && cron.as_deref() == Some(name);
        let jobs =
            self.rows.jobs.iter().filter(|(_, job)| {
                job.finished_at.is_none() && is_run(&job.tenant, &job.backfill_of)
            });
        let workflows = self.rows.workflows.iter().filter(|(_, workflow)| {
            workflow.finished_at.is_none() && is_run(&workflow.tenant, &workflow.backfill_of)
        });
        let mut ids = Vec::from_iter(jobs.map(|(id, _)| *id).chain(workflows.map(|(id, _)| *id)));
        ids.sort_unstable();
        if planted!(CancelLeavesWaitingRuns) {
            ids.truncate(1);
        }
        if ids.is_empty()
            && let Some(last) = self.cron(tenant, name)?.last_backfill
            && self.is_unmarked_and_unfinished(last)
        {
            return Err(Error::Conflict(format!(
                "the backfill of {name} was submitted before the upgrade to release 0.6.0 or later, so its runs are not \
                 marked; cancel them by their IDs, of which {last} is the last"
            )));
        }
        Ok(ids)
    }

    fn is_unmarked_and_unfinished(&self, id: u64) -> bool {
        let is_unmarked = match self.rows.workflows.get(&id) {
            Some(workflow) => workflow.backfill_of.is_none(),
            None => self
                .rows
                .jobs
                .get(&id)
                .is_some_and(|job| job.backfill_of.is_none()),
        };
        is_unmarked && self.queue_behind(id).is_some()
    }

    /// Validates a run, and returns what it counts against the tenant's limits.
    fn run_size(&mut self, tenant: &str, run: &Run) -> Result<Size> {
        match run {
            Run::Job(job) => Ok(Size {
                jobs: 1,
                bytes: job.size,
            }),
            Run::Workflow(spec) => Ok(self.admit_workflow(tenant, spec)?.1),
        }
    }
}

fn check_settings(spec: &CronSpec, backfill: &Backfill, parallelism: usize) -> Result<()> {
    require(
        !spec.time_parameters.is_empty(),
        "timeParameters",
        "the cron job has none, so all runs would be the same",
    )?;
    for name in backfill.parameters.keys() {
        require(
            !spec.time_parameters.contains_key(name),
            "parameters",
            format_args!("the backfill sets {name} for each run"),
        )?;
    }
    require(parallelism > 0, "parallelism", "must be at least 1")?;
    require(
        parallelism == 1 || spec.concurrency_policy == ConcurrencyPolicy::Allow,
        "parallelism",
        "needs concurrencyPolicy: Allow in the cron job",
    )
}

fn scheduled_times(spec: &CronSpec, backfill: &Backfill, now: Millis) -> Result<Vec<Millis>> {
    let schedule = spec.parse_schedule()?;
    let period = schedule.period(&backfill.from, &backfill.to)?;
    require(!period.is_empty(), "to", "must not be earlier than from")?;
    let first = schedule.next_after(period.start.saturating_sub(1));
    let times: Vec<_> = std::iter::successors(first, |at| schedule.next_after(*at))
        .take_while(|at| *at < period.end)
        .take(MAX_RUNS + 1)
        .collect();
    require(
        !times.is_empty(),
        "from",
        "the schedule has no run in this period",
    )?;
    require(
        times.len() <= MAX_RUNS,
        "to",
        format_args!("the period has more than {MAX_RUNS} runs; split it"),
    )?;
    require(
        times.iter().all(|at| *at <= now),
        "to",
        "the period has runs that are not due yet; end it earlier",
    )?;
    Ok(times)
}
