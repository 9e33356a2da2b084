//! Checks each side of the lease protocol on its own, so that the other's margin hides no error.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_job_queue_core::proto::{ProcessId, SyncResponse};

use super::committed::{live_ranks, number, stop_reason};
use super::state::{Worker, World};

impl World {
    /// A leader grants a lease only if no other had taken over when the call arrived, and its
    /// response is exactly what is committed.
    pub(super) fn check_grant(
        &self,
        leader: usize,
        at: usize,
        epoch_at_call: u64,
        response: &SyncResponse,
    ) {
        let oracle = &self.kind.oracle;
        let epoch = self.kind.epochs[&leader];
        assert!(
            epoch >= epoch_at_call,
            "fencing: the deposed n-{leader} renews a lease"
        );
        if epoch != oracle.version.epoch {
            return;
        }
        let name = format!("w-{}", at - self.kind.schedulers);
        if response.renewal_only {
            assert!(
                response.lease_ms <= number(&oracle.workers[&name], "leaseMs"),
                "leases: {name} gets a longer renewal than the next leader would wait for"
            );
            return;
        }
        let mut committed = BTreeMap::new();
        for job in oracle.jobs.values().filter(|job| job.lease.is_some()) {
            for (id, _) in live_ranks(job).filter(|(_, node)| *node == name) {
                committed.insert(Some(id), stop_reason(job).is_some());
            }
        }
        let assigned = BTreeMap::from_iter(response.assignments.iter().map(|it| (it.id, it.stop)));
        assert_eq!(assigned, committed, "leases: the assignments of {name}");
        assert!(
            assigned.is_empty() || response.lease_ms <= number(&oracle.workers[&name], "leaseMs"),
            "leases: {name} gets a longer lease than the next leader would wait for"
        );
    }
}

impl Worker {
    /// Follows a response that the agent has accepted, with a lease that ends at `until`.
    pub(super) fn on_lease(
        &mut self,
        sequence: u64,
        response: &SyncResponse,
        until: Duration,
        now: Duration,
    ) {
        let (latest, sent_at) = self.latest_call;
        assert_eq!(
            sequence, latest,
            "leases: the agent accepts an outdated response"
        );
        assert!(
            now < until && until <= sent_at + Duration::from_millis(response.lease_ms),
            "leases: a call at {sent_at:?} gives the agent a lease until {until:?}"
        );
        if response.renewal_only {
            return;
        }
        for (id, process) in &mut self.processes {
            let due = match response.assignments.iter().find(|it| it.id == Some(*id)) {
                None => now,
                Some(it) if it.stop => now + Duration::from_millis(response.grace_period_ms),
                Some(_) => continue,
            };
            process.kill_by = process.kill_by.min(due);
        }
    }

    /// A process whose SIGKILL is overdue, or for which the agent would wake too late.
    pub(super) fn unkilled_process(&self, now: Duration) -> Option<ProcessId> {
        let (id, _) = self.processes.iter().find(|(_, process)| {
            let due = process.kill_by.min(self.lease_until);
            !process.is_killed && (due <= now || self.agent.deadline().is_none_or(|at| at > due))
        })?;
        Some(*id)
    }
}
