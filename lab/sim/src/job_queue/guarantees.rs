//! Checks on a leader's state that quotas are guarantees:
//! - A job within its tenant's quota starts within the minimum run time if it fits beside what the
//!   other tenants' quotas cover, whatever they have reserved.
//! - A starving gang within its tenant's quota waits for no single job that overtook it.
//!
//! The checks apply to two tenants that have one job at a time. A wait does not count while a job
//! is stopping or the leader cannot commit, because faults can prolong both without bound.

use std::collections::{BTreeMap, BTreeSet};

use quorate_job_queue_core::job::{Job, Lease};
use quorate_job_queue_core::state::State;
use quorate_wire::job_queue::Policy;

use super::state::{GANG_TENANT, GuaranteedWait, Process, SINGLE_TENANT, World};
use crate::queue::ms;

/// A leader runs a round at least every 600 ms.
const SLACK_MS: u64 = 900;
/// A leader that can commit is sampled at least this often.
const TICK_MS: u64 = 110;

impl World {
    /// Call it when the scheduler on a node has had the chance to run a round.
    pub(super) fn check_guarantees(&mut self, at: usize) {
        let (now, policy) = (self.now(), &self.kind.policy);
        let Some((state, _)) = self.nodes[at].process.as_ref().and_then(Process::leader) else {
            return;
        };
        let snapshot = state.snapshot();
        let mut previous = self.kind.waits.remove(&at).unwrap_or_default();
        for ([tenant, _], queue) in snapshot.queues() {
            let tenant = &*snapshot.accounts()[tenant].share.name;
            let Some((id, since)) = queue
                .oldest
                .filter(|_| [SINGLE_TENANT, GANG_TENANT].contains(&tenant))
            else {
                continue;
            };
            let view = View {
                state,
                policy,
                job: &state.rows().jobs[&id],
                starving_at: since + policy.starvation_seconds * 1000,
            };
            if !queue.pending_ids().eq([id]) || !view.fits() {
                continue;
            }
            let (nodes, rivals) = (view.nodes().cloned().collect(), view.rivals());
            let mut waited = 0;
            if let Some(old) = previous.remove(&(id, since))
                && old.nodes == nodes
                && old.attempts.is_superset(&rivals)
            {
                waited = old.waited;
                if view.running().all(|(_, lease)| lease.stop.is_none()) {
                    waited += (now - old.sampled_at).min(ms(TICK_MS));
                }
            }
            let (invariant, counter) = match tenant {
                GANG_TENANT => ("gang starvation", "waits of guaranteed gangs checked"),
                _ => ("guaranteed quota", "waits of guaranteed jobs checked"),
            };
            self.counters.add(counter);
            assert!(
                waited <= ms(policy.min_run_seconds * 1000 + SLACK_MS),
                "{invariant}: job {id} is within its quota and fits, but n-{at} does not start it"
            );
            let attempts = view
                .running()
                .map(|(job, _)| (job.id, job.attempt))
                .collect();
            let wait = GuaranteedWait {
                waited,
                sampled_at: now,
                nodes,
                attempts,
            };
            self.kind
                .waits
                .entry(at)
                .or_default()
                .insert((id, since), wait);
        }
    }
}

/// The cluster from the standpoint of one pending job, which requests only CPUs.
struct View<'a> {
    state: &'a State,
    policy: &'a Policy,
    job: &'a Job,
    starving_at: u64,
}

impl View<'_> {
    fn running(&self) -> impl Iterator<Item = (&Job, &Lease)> {
        let jobs = self.state.rows().jobs.values();
        jobs.filter_map(|job| Some((&**job, job.lease.as_ref()?)))
    }

    fn nodes(&self) -> impl Iterator<Item = &String> {
        let nodes = self.state.snapshot().nodes().iter();
        nodes
            .filter(|node| node.is_schedulable)
            .map(|node| &node.name)
    }

    fn quota(&self, tenant: &str) -> u64 {
        let tenant = self.policy.tenant(tenant).expect("the tenant exists");
        tenant.share.quota.get("cpu")
    }

    fn is_overtaker(&self, other: &Job, lease: &Lease) -> bool {
        self.job.spec.replicas() > 1
            && other.spec.replicas() == 1
            && lease.started_at >= self.starving_at
    }

    /// Whether the job must stay off a node, because it and a job there have both lost attempts.
    fn is_kept_off(&self, node: &String) -> bool {
        self.job.runs_apart(self.policy)
            && self
                .running()
                .any(|(job, lease)| job.runs_apart(self.policy) && lease.ranks[0].node == *node)
    }

    /// Whether the job fits even if each tenant keeps up to its whole quota on every node.
    fn fits(&self) -> bool {
        let ranks_on = |node: &String| {
            let mut used = BTreeMap::new();
            for (job, lease) in self
                .running()
                .filter(|(job, lease)| !self.is_overtaker(job, lease))
            {
                let ranks = lease.ranks.iter().filter(|rank| rank.node == *node).count();
                *used.entry(&job.tenant).or_insert(0) += cpu(job) * ranks as u64;
            }
            let kept: u64 = used
                .into_iter()
                .map(|(tenant, used)| self.quota(tenant).min(used))
                .sum();
            self.policy.worker_pools[0]
                .capacity
                .get("cpu")
                .saturating_sub(kept)
                / cpu(self.job)
        };
        let allowed = self.nodes().filter(|node| !self.is_kept_off(node));
        allowed.map(ranks_on).sum::<u64>() >= self.job.spec.replicas().into()
    }

    /// The attempts that may have gone first on a guarantee of their own. A new one restarts the wait.
    fn rivals(&self) -> BTreeSet<(u64, u32)> {
        let rivals = self.running().filter(|(job, lease)| {
            let earlier = self.running().filter(|(other, its)| {
                other.tenant == job.tenant
                    && (its.started_at < lease.started_at || other.id == job.id)
            });
            let used: u64 = earlier
                .map(|(job, lease)| cpu(job) * lease.ranks.len() as u64)
                .sum();
            used <= self.quota(&job.tenant)
                && (job.id < self.job.id || !self.is_overtaker(job, lease))
        });
        rivals.map(|(job, _)| (job.id, job.attempt)).collect()
    }
}

fn cpu(job: &Job) -> u64 {
    job.spec.resources.get("cpu")
}
