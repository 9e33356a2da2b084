//! Worker health. A worker gets no jobs while it reports a problem, or while it is quarantined for
//! losing attempts. Neither is stored: a new leader learns both from the worker's calls.

use std::collections::BTreeSet;

use super::State;
use crate::job::printable;
use crate::scheduler::{JobId, Millis};

/// Distinct jobs are counted, so that one bad job cannot take out every worker.
const MAX_LOST_JOBS: usize = 3;
/// It doubles with each quarantine in a row.
const MIN_QUARANTINE: Millis = 30_000;
const MAX_QUARANTINE: Millis = 600_000;

#[derive(Debug, Default)]
pub(super) struct WorkerHealth {
    reported_problem: Option<String>,
    /// The jobs that it has lost since a process last ran to its end.
    lost_jobs: BTreeSet<JobId>,
    /// The end and the reason.
    quarantine: Option<(Millis, String)>,
    last_quarantine: Millis,
}

impl State {
    /// Why a worker was taken out of service.
    pub(super) fn worker_problem(&self, name: &str) -> Option<&String> {
        let health = self.worker_health.get(name)?;
        let quarantine = health.quarantine.as_ref().map(|(_, reason)| reason);
        health.reported_problem.as_ref().or(quarantine)
    }

    /// A worker that reports a problem also probes for its end, so it needs no quarantine.
    pub(super) fn set_reported_problem(&mut self, name: &str, problem: &str) {
        let reported_problem = (!problem.is_empty()).then(|| printable(problem));
        let known = self
            .worker_health
            .get(name)
            .and_then(|it| it.reported_problem.as_ref());
        if known != reported_problem.as_ref() {
            self.worker_health.insert(
                name.into(),
                WorkerHealth {
                    reported_problem,
                    ..WorkerHealth::default()
                },
            );
            self.index_worker(name);
        }
    }

    /// Counts an attempt that the worker could not run.
    pub(super) fn record_worker_fault(&mut self, name: &str, job: JobId, error: &str) {
        if self.worker_problem(name).is_some() {
            return;
        }
        let health = self.worker_health.entry(name.into()).or_default();
        health.lost_jobs.insert(job);
        if health.lost_jobs.len() >= MAX_LOST_JOBS {
            health.lost_jobs.clear();
            health.last_quarantine =
                (2 * health.last_quarantine).clamp(MIN_QUARANTINE, MAX_QUARANTINE);
            let reason = printable(&format!("it lost {MAX_LOST_JOBS} jobs in a row: {error}"));
            health.quarantine = Some((self.now + health.last_quarantine, reason));
            self.index_worker(name);
        }
    }

    /// Forgets the faults of a worker that is in service.
    pub(super) fn reset_worker_faults(&mut self, name: &str) {
        if self.worker_problem(name).is_none() {
            self.worker_health.remove(name);
        }
    }

    pub(super) fn end_quarantine(&mut self, name: &str) {
        if let Some(health) = self.worker_health.get_mut(name) {
            health.quarantine = None;
            self.index_worker(name);
        }
    }

    pub(super) fn end_quarantines(&mut self) {
        let is_due = |health: &WorkerHealth| {
            health
                .quarantine
                .as_ref()
                .is_some_and(|(until, _)| *until <= self.now)
        };
        let due = self
            .worker_health
            .iter()
            .filter(|(_, health)| is_due(health));
        for name in Vec::from_iter(due.map(|(name, _)| name.clone())) {
            self.end_quarantine(&name);
        }
    }
}
