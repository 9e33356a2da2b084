//! The last steps of some seeds, after all jobs have finished. A tenant and the worker pool are
//! removed while new jobs run, and are added again after a failover. Then the limit on finished
//! jobs is lowered.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_job_queue_core::job::Job;
use quorate_wire::job_queue::Policy;
use serde_json::json;

use super::committed::submission_id;
use super::state::{Process, RemovalStep as Step, World};

const TENANT: &str = "b";
const MAX_FINISHED_JOBS: usize = 2;

impl World {
    pub(super) fn begin_removal(&mut self) -> Option<String> {
        // The cron job's checks need all its runs.
        if self.is_scripted() || self.kind.cron.is_some() || self.rng.u8(..8) > 0 {
            return None;
        }
        (0..6).for_each(|_| self.submit_plain(TENANT, 1, 2));
        Some(self.enter_removal_step(Step::Submit))
    }

    /// The liveness condition of a step. Begins the next step once it holds.
    pub(super) fn step_removal(&mut self, step: Step) -> Option<String> {
        let leader = self.group_leader().filter(|at| {
            let process = self.nodes[*at].process.as_ref();
            matches!(process.and_then(Process::leader), Some((_, Some(_))))
        });
        let Some(leader) = leader.filter(|_| self.is_removal_step_done(step)) else {
            return Some(format!("the step {step:?} does not finish"));
        };
        let mut policy = Policy::clone(&self.kind.policy);
        let next = match step {
            Step::Submit => {
                policy.tenants.retain(|it| it.share.name != TENANT);
                policy.worker_pools.clear();
                self.publish_policy(policy);
                Step::Remove
            }
            Step::Remove => {
                self.counters.add_if(
                    "pools removed with unfinished jobs",
                    self.kind.oracle.unfinished().is_some(),
                );
                Step::FailOver
            }
            Step::FailOver => {
                self.publish_policy(policy);
                Step::Restore
            }
            Step::Restore => {
                self.counters.add("removed tenants archived");
                self.kind.oracle.pruned = Some(Default::default());
                policy.max_finished_jobs = MAX_FINISHED_JOBS;
                self.publish_policy(policy);
                Step::Prune
            }
            Step::Prune => {
                self.check_pruned_jobs();
                return None;
            }
        };
        // A new leader takes a missing tenant for a lagging policy file for five minutes.
        if next == Step::FailOver || next != Step::Remove && self.rng.bool() {
            self.crash(leader);
        } else {
            self.audit_soon(leader);
        }
        Some(self.enter_removal_step(next))
    }

    fn enter_removal_step(&mut self, step: Step) -> String {
        self.trace
            .event(self.now(), &[30, step as u64], || format!("-- {step:?}"));
        (self.kind.removal, self.phase_since) = (Some(step), self.now());
        format!("the step {step:?} has begun")
    }

    fn publish_policy(&mut self, policy: Policy) {
        self.kind.latest_policy = Arc::new(policy);
        (0..self.kind.schedulers).for_each(|at| self.load_policy(at));
    }

    fn is_removal_step_done(&self, step: Step) -> bool {
        let oracle = &self.kind.oracle;
        let mut jobs = oracle.jobs.values();
        match step {
            Step::Submit => self.kind.submissions.iter().all(|it| it.is_acknowledged),
            Step::Remove | Step::FailOver => {
                jobs.all(|job| job.lease.is_none())
                    && self.live_processes().next().is_none()
                    && (self.kind.schedulers..self.nodes.len()).all(|at| self.lacks_lease(at))
            }
            Step::Restore => {
                jobs.all(|job| job.state.is_finished() && job.tenant != TENANT)
                    && !(0..self.nodes.len()).any(|at| self.lacks_lease(at))
            }
            Step::Prune => jobs.all(|job| self.history(&job.tenant).len() <= MAX_FINISHED_JOBS),
        }
    }

    /// The IDs of a tenant's workflows and single jobs.
    fn history(&self, tenant: &str) -> BTreeSet<u64> {
        let jobs = self.kind.oracle.jobs.values();
        jobs.filter(|job| job.tenant == tenant)
            .map(|job| submission_id(job))
            .collect()
    }

    /// Pruning stops at the limit, deletes whole workflows, and keeps the latest jobs.
    fn check_pruned_jobs(&mut self) {
        let oracle = &self.kind.oracle;
        let finished_at = |job: &Job| {
            json!(job)["finishedAt"]
                .as_u64()
                .expect("the job has finished")
        };
        for (id, job) in oracle.pruned.iter().flatten() {
            let kept = self.history(&job.tenant);
            assert!(
                kept.len() == MAX_FINISHED_JOBS && !kept.contains(&submission_id(job)),
                "history: job {id} is pruned, which leaves {kept:?}"
            );
            let mut single_jobs = kept.iter().filter_map(|id| oracle.jobs.get(id));
            assert!(
                job.task.is_some() || single_jobs.all(|it| finished_at(it) >= finished_at(job)),
                "history: job {id} is pruned before an older one of {kept:?}"
            );
        }
        self.counters.add("histories pruned");
    }
}
