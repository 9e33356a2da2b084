//! Drains each worker before a rollout restarts it.
//!
//! A worker restarts only after the leader has confirmed the drain, so no job can start in between.
//! The leader keeps the request in memory. The rollout's ID and the drain's start are in the
//! resource's status, so they survive a change of the leader or the operator.

use std::cell::RefCell;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::job_queue::{JobQueueDrain, JobQueueWorkerRollout};
use quorate_wire::MemberRequest;
use quorate_wire::job_queue::{SchedulerStatus, WorkerRollout, WorkerStatus};

use super::workers::worker_name;
use crate::WaitLimit;
use crate::pool::{IGNORE_BLOCKERS, Independent, MemberSet, Reason, Step, View, rollout};
use crate::{Action, Group};

/// How long an OOM kill is reported to the leader, which needs one report before the lease expires.
const OOM_REPORT_PERIOD: Duration = Duration::from_secs(20);

/// The drain logic of one reconcile.
pub(super) struct Drain<'s, 'a> {
    schedulers: &'s Group<'a>,
    pools: &'s [Independent<'a>],
    /// The report of the confirmed leader.
    report: Option<SchedulerStatus>,
    recorded: Option<&'s JobQueueWorkerRollout>,
    timeout: Duration,
    /// The drain that the rollout has asked for in this reconcile.
    requested: RefCell<Option<JobQueueDrain>>,
}

impl<'s, 'a> Drain<'s, 'a> {
    pub fn new(
        schedulers: &'s Group<'a>,
        pools: &'s [Independent<'a>],
        recorded: Option<&'s JobQueueWorkerRollout>,
        timeout: Duration,
    ) -> Self {
        let leader = schedulers
            .leader()
            .map(|ordinal| schedulers.view().member(ordinal));
        Self {
            schedulers,
            pools,
            report: leader.and_then(|leader| leader.kind_status()),
            recorded,
            timeout,
            requested: RefCell::default(),
        }
    }

    /// Drains the worker that restarts next. The step is busy until it may restart.
    pub fn before_restart(&self, pool: &View<'_>, ordinal: i32) -> Step {
        let (member, pod) = (pool.member(ordinal), pool.pod_name(ordinal));
        let waits = |message: String| Step::waits(Reason::UPGRADING, message);
        let is_up = member
            .status
            .map_or(member.is_ready(), |status| status.ready);
        let Some(report) = &self.report else {
            if is_up && !pool.pool.ignores_blockers {
                return waits(format!(
                    "waiting for the leader to report the jobs on {pod}"
                ));
            }
            return Step::default();
        };
        let applied = &report.rollout;
        let worker = worker_name(&pool.pool.name.name, ordinal);
        let jobs = self.jobs_on(&worker);
        if member.is_terminating() || !is_up && jobs.is_none() {
            return Step::default();
        }
        let ongoing = self.ongoing().filter(|drain| drain.worker == worker);
        let since = ongoing.map_or(self.now(), |drain| drain.since.0);
        let is_confirmed = applied.id == self.id() && applied.draining.contains(&worker);
        self.requested.replace(Some(JobQueueDrain {
            worker,
            since: Time(since),
        }));
        if !is_confirmed {
            let seconds = self.timeout.as_secs();
            let risk = jobs.map_or_else(
                || ", which has no jobs".to_owned(),
                |jobs| format!(" for up to {seconds} s; jobs at risk: {}", list(jobs)),
            );
            return Step::attempt(
                Reason::UPGRADING,
                Ok(()),
                format!("draining {pod}{risk}"),
                None,
            );
        }
        let Some(jobs) = jobs else {
            return Step::default();
        };
        if !pool.pool.ignores_blockers {
            let waits = |message| waits(message).with_limit(WaitLimit::Intended);
            if let Some(job) = jobs.interrupted_job {
                return waits(format!(
                    "draining {pod}: job {job} was interrupted once, so the rollout waits until it ends. \
                     To continue, suspend the job or set the annotation {IGNORE_BLOCKERS}: \"true\""
                ));
            }
            let deadline = since + self.timeout;
            if self.now() < deadline {
                return waits(format!(
                    "draining {pod} until {deadline:.0}; jobs at risk: {}",
                    list(jobs)
                ));
            }
        }
        Step::event(
            Reason::UPGRADING,
            format!("the restart of {pod} interrupts jobs: {}", list(jobs)),
        )
    }

    /// Whether the rollout is draining a busy worker, which may take hours.
    pub fn waits_for_jobs(&self) -> bool {
        let requested = self.requested.borrow();
        requested
            .as_ref()
            .is_some_and(|drain| self.jobs_on(&drain.worker).is_some())
    }

    /// Adds the request to the leader to the step of all phases, and returns the new record.
    pub fn finish(&self, step: &mut Step) -> Option<JobQueueWorkerRollout> {
        let Some(applied) = self.applied() else {
            return self.recorded.filter(|_| self.is_rolling_out()).cloned();
        };
        let requested = self.requested.borrow().clone();
        let draining = requested.or_else(|| self.ongoing().cloned());
        let has_begun = self.recorded.is_some() || !applied.id.is_empty();
        let is_active = draining.is_some() || has_begun && self.is_rolling_out();
        let record = is_active.then(|| JobQueueWorkerRollout {
            id: self.id(),
            draining,
        });
        let wanted = record
            .as_ref()
            .map_or_else(WorkerRollout::default, |record| WorkerRollout {
                id: record.id.clone(),
                // A restarted worker stays listed until it is back, which saves a request.
                outdated: self
                    .workers(will_restart)
                    .chain(record.draining.iter().map(|drain| drain.worker.clone()))
                    .collect(),
                draining: record
                    .draining
                    .iter()
                    .map(|drain| drain.worker.clone())
                    .collect(),
                ..WorkerRollout::default()
            });
        let oom_killed = self.workers(was_oom_killed);
        let request = WorkerRollout {
            oom_killed: oom_killed.filter(|it| self.jobs_on(it).is_some()).collect(),
            ..wanted.clone()
        };
        let is_stopping_jobs = self
            .workers(|pool, ordinal| pool.member(ordinal).is_terminating())
            .any(|worker| wanted.draining.contains(&worker) && self.jobs_on(&worker).is_some());
        // The leader drops a drain that is not repeated. So a rollout that is stuck for another
        // reason returns the worker to service.
        if request != *applied || self.waits_for_jobs() || is_stopping_jobs {
            step.actions.extend(self.request(&request));
        }
        if wanted != *applied && self.requested.borrow().is_none() {
            let message = match record {
                Some(_) => format!("workers left to restart: {}", wanted.outdated.len()),
                None => "the rollout is complete".to_owned(),
            };
            step.events
                .splice(..0, Step::event(Reason::UPGRADING, message).events);
        }
        record
    }

    fn request(&self, rollout: &WorkerRollout) -> Option<Action> {
        let (view, leader) = (self.schedulers.view(), self.schedulers.leader()?);
        let request = MemberRequest::new(WorkerRollout::NAME, WorkerRollout::PATH, rollout);
        Action::admin_request(&view.pod_name(leader), &view.member(leader), request)
    }

    /// The recorded drain, until its worker is back or the leader has dropped it.
    fn ongoing(&self) -> Option<&'s JobQueueDrain> {
        let (recorded, applied) = (self.recorded?, self.applied()?);
        let drain = recorded.draining.as_ref()?;
        // A new leader has no ID, and continues the drain with the same deadline.
        let has_expired = applied.id == recorded.id && !applied.draining.contains(&drain.worker);
        let mut unfinished = self.workers(|pool, ordinal| {
            let member = pool.member(ordinal);
            will_restart(pool, ordinal) || !member.status.is_some_and(|status| status.ready)
        });
        (!has_expired && unfinished.any(|worker| worker == drain.worker)).then_some(drain)
    }

    /// Whether workers will restart, or still may in a rollback.
    fn is_rolling_out(&self) -> bool {
        let view = self.schedulers.view();
        let has_rollout = view.old_status.is_some_and(|old| old.rollout.is_some());
        has_rollout && !view.is_rolled_back() || self.workers(will_restart).next().is_some()
    }

    fn workers(&self, is_selected: fn(&View<'_>, i32) -> bool) -> impl Iterator<Item = String> {
        self.pools.iter().flat_map(move |pool| {
            let pool = pool.view();
            (0..pool.replicas().unwrap_or(0))
                .filter(move |ordinal| is_selected(pool, *ordinal))
                .map(|ordinal| worker_name(&pool.pool.name.name, ordinal))
        })
    }

    fn id(&self) -> String {
        let applied = self
            .applied()
            .map(|applied| &applied.id)
            .filter(|id| !id.is_empty());
        let known = self.recorded.map(|recorded| &recorded.id).or(applied);
        known
            .cloned()
            .unwrap_or_else(|| format!("{:.0}", self.now()))
    }

    fn applied(&self) -> Option<&WorkerRollout> {
        Some(&self.report.as_ref()?.rollout)
    }

    fn jobs_on(&self, worker: &str) -> Option<&WorkerStatus> {
        let status = self.report.as_ref()?.workers.get(worker);
        status.filter(|status| status.running_jobs > 0)
    }

    fn now(&self) -> Timestamp {
        self.schedulers.view().now
    }
}

fn was_oom_killed(pool: &View<'_>, ordinal: i32) -> bool {
    let status = pool.member(ordinal).pod.and_then(|pod| pod.status.as_ref());
    let containers = status.and_then(|status| status.container_statuses.as_ref());
    let mut ends = containers.into_iter().flatten().filter_map(|container| {
        let mut states = [&container.state, &container.last_state].into_iter();
        states.find_map(|state| state.as_ref()?.terminated.as_ref())
    });
    ends.any(|end| {
        let is_recent = |at: &Time| pool.now < at.0 + OOM_REPORT_PERIOD;
        end.reason.as_deref() == Some("OOMKilled")
            && end.finished_at.as_ref().is_some_and(is_recent)
    })
}

fn will_restart(pool: &View<'_>, ordinal: i32) -> bool {
    pool.has_new_template || rollout::is_outdated(pool, ordinal)
}

/// As `3, 7 and 12 more`.
fn list(worker: &WorkerStatus) -> String {
    let ids: Vec<_> = worker.jobs.iter().map(u64::to_string).collect();
    match (worker.running_jobs as usize).saturating_sub(ids.len()) {
        0 => ids.join(", "),
        more => format!("{} and {more} more", ids.join(", ")),
    }
}
