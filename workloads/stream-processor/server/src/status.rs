//! A member's `/status` and `/readyz`.

use std::sync::Arc;

use quorate_multi_raft::GroupStatusSource;
use quorate_server_base::health::StatusSource;
use quorate_wire::stream_processor::{JobStatus, StreamProcessorMemberStatus};
use quorate_wire::{MemberProblem, MemberState, MemberStatus, RETENTION_FAILING, SummaryPair};
use tokio::sync::watch;

use crate::driver::WorkerView;

pub struct StatusReporter {
    pub metadata: GroupStatusSource,
    pub worker: watch::Receiver<WorkerView>,
    pub coordinator: watch::Receiver<Option<JobStatus>>,
}

impl StatusSource for StatusReporter {
    fn status(&self) -> MemberStatus {
        let mut status = self.metadata.status();
        status.ready = self.readiness().is_ok();
        let job = self.coordinator.borrow().clone();
        status
            .problems
            .extend(job.iter().flat_map(|it| it.problems.clone()));
        let worker = &self.worker.borrow().status;
        if let Some(error) = &worker.cleanup_error {
            status.problems.push(MemberProblem {
                code: RETENTION_FAILING.into(),
                message: error.clone(),
            });
        }
        status.recovery.extend_from_slice(&worker.recovery);
        status.summary = vec![
            SummaryPair::steady("key groups", u64::from(worker.key_groups)),
            SummaryPair::volatile("lag", worker.connectors.lag_records),
        ];
        status.kind_status = Some(serde_json::json!(StreamProcessorMemberStatus {
            key_groups: worker.key_groups,
            standby_key_groups: worker.standby_key_groups,
            job
        }));
        status
    }

    /// A paused job leaves its members ready, so that its status and state can still be read.
    fn readiness(&self) -> Result<(), String> {
        let groups = Arc::clone(&self.metadata.groups.borrow());
        let is_out_of_service = matches!(groups.state, MemberState::Damaged | MemberState::Removed);
        if is_out_of_service || groups.left_behind || self.metadata.stop.is_cancelled() {
            return self.metadata.readiness();
        }
        if self.worker.borrow().status.job.is_none() {
            return Err("no coordinator is reachable".into());
        }
        Ok(())
    }
}
