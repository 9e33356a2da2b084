//! A scheduler's `/status` and `/readyz`.

use std::sync::Arc;

use quorate_multi_raft::GroupStatusSource;
use quorate_server_base::health::StatusSource;
use quorate_wire::job_queue::SchedulerStatus;
use quorate_wire::{MemberProblem, MemberStatus};

use super::handle::Handle;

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
        if let Some(report) = &*self.handle.report.borrow() {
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
            };
            status.kind_status = serde_json::to_value(own).ok();
        }
        status
    }

    fn readiness(&self) -> Result<(), String> {
        self.group.readiness()
    }
}
