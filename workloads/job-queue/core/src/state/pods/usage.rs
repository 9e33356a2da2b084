//! Counts each Pod with its current requests, on its real node.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::ops::Range;

use crate::job::Job;
use crate::pods::{ObservedPod, PodUsage, RankUsage};
use crate::resources::Resources;
use crate::scheduler::{JobId, Millis, Requirements};
use crate::state::State;

impl Job {
    /// What each rank needs, unless the job is external.
    pub(super) fn admitted_requirements(&self) -> Requirements {
        let admitted = self.pod_state.as_ref().and_then(|it| it.admitted.clone());
        admitted.unwrap_or_else(|| self.spec.requirements(&self.tenant))
    }

    /// What each rank needs at its placement.
    fn initial_requirements(&self) -> Vec<Requirements> {
        if self.is_external() {
            return self
                .pods
                .iter()
                .map(|pod| pod.requirements.clone())
                .collect();
        }
        repeat_n(self.admitted_requirements(), self.spec.replicas() as usize).collect()
    }

    fn pod_usage(&self) -> Option<&PodUsage> {
        let usage = self.pod_state.as_ref()?.usage.as_ref();
        usage.filter(|usage| usage.attempt == self.attempt)
    }

    fn initial_usage(&self, started_at: Millis) -> PodUsage {
        let ranks = self
            .initial_requirements()
            .into_iter()
            .map(|rank| RankUsage {
                requests: rank.resources,
                is_billed: !rank.is_delegated,
            });
        PodUsage {
            attempt: self.attempt,
            ranks: ranks.collect(),
            since: started_at,
            resource_time: BTreeMap::new(),
        }
    }

    /// The current requirements of its Pods, as runs of equal ones.
    pub(crate) fn pod_requirements(&self) -> Vec<(Requirements, u32)> {
        let mut ranks = self.initial_requirements();
        if let Some(usage) = self.pod_usage().filter(|_| self.lease.is_some()) {
            for (rank, usage) in ranks.iter_mut().zip(&usage.ranks) {
                rank.resources = usage.requests.clone();
            }
        }
        let runs = ranks.chunk_by(|a, b| a == b);
        runs.map(|run| (run[0].clone(), run.len() as u32)).collect()
    }

    /// The time-weighted mean of what the latest attempt held during `run`, over all ranks.
    pub(crate) fn billed_resources(&self, run: Range<Millis>) -> Resources {
        let Some(usage) = self.pod_usage() else {
            return self.initial_usage(run.start).billed();
        };
        let duration = run.end.max(usage.since).saturating_sub(run.start).max(1);
        let mut mean = Resources::default();
        for (name, amount) in usage.resource_time_until(run.end) {
            mean.set(&name, (amount / u128::from(duration)) as u64);
        }
        mean
    }
}

impl PodUsage {
    fn billed(&self) -> Resources {
        let mut total = Resources::default();
        for rank in self.ranks.iter().filter(|rank| rank.is_billed) {
            total.add(&rank.requests);
        }
        total
    }

    fn resource_time_until(&self, end: Millis) -> BTreeMap<String, u128> {
        let mut sums = self.resource_time.clone();
        let duration = u128::from(end.saturating_sub(self.since));
        for (name, amount) in self.billed().iter() {
            *sums.entry(name.to_owned()).or_default() += u128::from(amount) * duration;
        }
        sums
    }
}

impl State {
    /// Stores the nodes and requests of an attempt's Pods if they have changed.
    pub(super) fn observe_pods(
        &mut self,
        id: JobId,
        attempt: u32,
        pods: &BTreeMap<u32, ObservedPod>,
    ) {
        let job = self.rows.jobs.get(&id);
        let job = job.filter(|job| job.attempt == attempt);
        let Some((job, lease)) = job.and_then(|job| Some((job, job.lease.as_ref()?))) else {
            return;
        };
        let initial = job.initial_usage(lease.started_at);
        let old = job.pod_usage().unwrap_or(&initial);
        let (mut usages, mut moved) = (old.ranks.clone(), Vec::new());
        for (at, rank) in lease.ranks.iter().enumerate() {
            if rank.outcome.is_some() && job.is_external() {
                // The rest of its gang may wait for a replacement, which needs this room.
                usages[at] = RankUsage::default();
            } else if let Some(pod) = pods.get(&(at as u32)) {
                usages[at] = RankUsage {
                    requests: pod
                        .requests
                        .as_ref()
                        .unwrap_or(&initial.ranks[at].requests)
                        .clone(),
                    is_billed: pod.node.is_some(),
                };
                let node = pod.node.as_ref().filter(|node| **node != rank.node);
                moved.extend(node.map(|node| (at, node.clone())));
            }
        }
        if usages == old.ranks && moved.is_empty() {
            return;
        }
        let usage = PodUsage {
            attempt,
            ranks: usages,
            since: self.now.max(old.since),
            resource_time: old.resource_time_until(self.now),
        };
        self.update(id, |job| {
            job.pod_state.get_or_insert_default().usage = Some(usage);
            let lease = job.lease.as_mut().expect("the attempt is running");
            for (at, node) in moved {
                lease.ranks[at].node = node;
            }
        });
    }
}
