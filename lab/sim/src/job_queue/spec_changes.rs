//! Changes of a JobQueue's spec: policies that each scheduler loads at another time, and rollouts.

use std::sync::Arc;

use quorate_job_queue_core::controller;
use quorate_job_queue_core::state::Rows;
use quorate_wire::job_queue::{Policy, WorkerRollout};

use super::state::{Attempts, Event, Process, World};
use crate::queue::ms;

/// The latest attempt of every job.
pub(super) fn attempts(rows: &Rows) -> Attempts {
    rows.jobs
        .values()
        .map(|job| (job.id, job.attempt))
        .collect()
}

impl World {
    /// Fault: the lease duration, the pool's size and the first tenant's limit change. The limit
    /// stays between the largest job and its initial value, which the oracle checks.
    pub(super) fn edit_policy(&mut self, _: usize) {
        let mut policy = Policy::clone(&self.kind.policy);
        policy.lease_seconds = self.rng.u64(2..=4);
        let pool = &mut policy.worker_pools[0];
        pool.min_replicas = self.rng.u32(1..=pool.max_replicas);
        let share = &mut policy.tenants[0].share;
        if self.rng.bool() {
            share
                .borrowing_limit
                .0
                .insert("cpu".into(), 4000 - share.quota.get("cpu"));
        }
        self.kind.latest_policy = Arc::new(policy);
        for at in 0..self.kind.schedulers {
            let delay = self.rng.u64(..ms(1000));
            self.after_on(delay, at, Event::LoadPolicy(at));
        }
    }

    pub(super) fn load_policy(&mut self, at: usize) {
        let policy = self.kind.latest_policy.clone();
        let leader = self.nodes[at].process.as_ref().and_then(Process::leader);
        self.counters
            .add_if("policies loaded by a leader", leader.is_some());
        let earlier = leader
            .map(|(state, _)| attempts(state.rows()))
            .unwrap_or_default();
        self.kind
            .loaded_policies
            .insert(at, (policy.clone(), earlier));
        self.controller_event(at, controller::Event::Policy(policy));
    }

    /// A tenant exceeds a lowered limit only with attempts that began before the leader knew it.
    pub(super) fn check_lowered_limit(&self, at: usize) {
        let Some((state, _)) = self.nodes[at].process.as_ref().and_then(Process::leader) else {
            return;
        };
        let (policy, earlier) = &self.kind.loaded_policies[&at];
        let share = &policy.tenants[0].share;
        let mut running = state
            .rows()
            .jobs
            .values()
            .filter(|job| job.lease.is_some() && job.tenant == share.name);
        let used: u64 = running
            .clone()
            .map(|job| job.spec.resources.get("cpu") * u64::from(job.spec.replicas()))
            .sum();
        assert!(
            used <= share.quota.get("cpu") + share.borrowing_limit.get("cpu")
                || running.all(|job| earlier.contains(&(job.id, job.attempt))),
            "quota: n-{at} starts a job beyond the current limit, with {used} millicores in use"
        );
    }

    /// Fault: a rollout reaches a worker. Those with lower ordinals are still to come.
    pub(super) fn roll_worker(&mut self, _: usize) {
        let ordinal = self.rng.usize(..self.nodes.len() - self.kind.schedulers);
        self.send_rollout(WorkerRollout {
            id: "1".into(),
            outdated: (0..=ordinal).map(|it| format!("w-{it}")).collect(),
            draining: [format!("w-{ordinal}")].into(),
            ..WorkerRollout::default()
        });
        self.terminate_worker(self.kind.schedulers + ordinal);
    }

    pub(super) fn send_rollout(&mut self, rollout: WorkerRollout) {
        let Some(at) = self
            .group_leader()
            .filter(|at| !self.nodes[*at].is_paused())
        else {
            return;
        };
        self.controller_event(at, controller::Event::Rollout(rollout.clone()));
        if let Some((state, _)) = self.nodes[at].process.as_ref().and_then(Process::leader) {
            let mut nodes = state.snapshot().nodes().iter();
            assert!(
                !nodes.any(|it| it.is_schedulable && rollout.draining.contains(&it.name)),
                "rollout: a worker that restarts next still gets jobs"
            );
        }
    }
}
