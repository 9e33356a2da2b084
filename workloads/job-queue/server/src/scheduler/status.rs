//! A scheduler's `/status` and `/readyz`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_job_queue_core::state::Report;
use quorate_multi_raft::GroupStatusSource;
use quorate_server_base::health::StatusSource;
use quorate_wire::job_queue::{SchedulerStatus, WorkerStatus};
use quorate_wire::{MemberProblem, MemberStatus, RecoveryProgress};

use super::handle::Handle;

/// These keep the status of thousands of workers within the operator's response size limit.
const MAX_LISTED_WORKERS: usize = 1000;
const MAX_PROBLEM_BYTES: usize = 256;

pub(super) struct Status {
    pub group: GroupStatusSource,
    pub handle: Arc<Handle>,
}

impl StatusSource for Status {
    fn status(&self) -> MemberStatus {
        let mut status = self.group.status();
        let problems = self.handle.problems.borrow().clone().into_iter();
        status
            .problems
            .extend(problems.map(|(code, message)| MemberProblem {
                code: code.into(),
                message,
            }));
        if let Some(progress) = &*self.handle.load_progress.borrow() {
            let activity = "loading the jobs to take over as the leader";
            let loading = RecoveryProgress::new(activity, "rows", progress.rows(), None);
            status.recovery.push(loading);
        }
        if let Some(report) = &*self.handle.report.borrow() {
            status.recovery.extend(report.archive_progress.map(|it| {
                RecoveryProgress::new("archiving finished jobs", "jobs", it.done, Some(it.total))
            }));
            let own = SchedulerStatus {
                epoch: report.epoch,
                pending_jobs: report
                    .queues
                    .iter()
                    .map(|queue| queue.pending_jobs as u64)
                    .sum(),
                running_jobs: report
                    .queues
                    .iter()
                    .map(|queue| queue.running_jobs as u64)
                    .sum(),
                needed_workers: report.needed_workers.clone(),
                rollout: report.rollout.clone(),
                workers: bounded_workers(report),
            };
            status.kind_status = serde_json::to_value(own).ok();
        }
        status
    }

    fn readiness(&self) -> Result<(), String> {
        self.group.readiness()
    }
}

/// Draining workers come first, because the operator takes an unlisted worker for idle.
fn bounded_workers(report: &Report) -> BTreeMap<String, WorkerStatus> {
    let mut workers: Vec<_> = report.worker_statuses.iter().collect();
    workers.sort_by_key(|(name, worker)| {
        (
            !report.rollout.draining.contains(*name),
            worker.problem.is_none(),
            !worker.cordoned,
        )
    });
    let listed = workers
        .into_iter()
        .take(MAX_LISTED_WORKERS)
        .map(|(name, worker)| {
            let mut worker = worker.clone();
            if let Some(problem) = &mut worker.problem {
                problem.truncate(problem.floor_char_boundary(MAX_PROBLEM_BYTES));
            }
            (name.clone(), worker)
        });
    listed.collect()
}
