//! The pending and running jobs of one queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_wire::job_queue::Policy;

use super::class::{Class, JobId, Millis};
use super::lower_bound::LowerBound;
use crate::resources::Resources;

/// The order of jobs within a queue.
pub(super) type Position = (Reverse<i32>, JobId);

/// The jobs of one queue.
#[derive(Clone, Debug, Default)]
pub struct Queue {
    pub(super) pending: BTreeMap<JobId, Arc<Class>>,
    pub(super) classes: BTreeMap<Arc<Class>, BTreeSet<JobId>>,
    /// The first job of each class.
    pub(super) heads: BTreeMap<Position, Arc<Class>>,
    pub(super) lower_bound: LowerBound,
    demand: Resources,
    /// The priority of each running job.
    pub(super) running: BTreeSet<(i32, JobId)>,
    /// The oldest pending job, and since when it has been the oldest.
    pub oldest: Option<(JobId, Millis)>,
}

impl Queue {
    /// The number of pending jobs.
    pub fn pending_jobs(&self) -> usize {
        self.pending.len()
    }

    /// The pending jobs, oldest first.
    pub fn pending_ids(&self) -> impl Iterator<Item = JobId> {
        self.pending.keys().copied()
    }

    /// The number of running jobs.
    pub fn running_jobs(&self) -> usize {
        self.running.len()
    }

    /// The sum of the pending jobs' requests.
    pub fn demand(&self) -> Resources {
        self.demand.clone()
    }

    /// The job that has been the oldest for too long, and when it reached that limit.
    pub(super) fn starving(&self, policy: &Policy, now: Millis) -> Option<(JobId, Millis)> {
        let ((id, since), limit) = (self.oldest?, policy.starvation_seconds * 1000);
        (now.saturating_sub(since) >= limit && self.pending.contains_key(&id))
            .then_some((id, since + limit))
    }

    /// Returns the copy of the class that all its jobs share.
    pub(super) fn add_pending(&mut self, id: JobId, class: Arc<Class>) -> Arc<Class> {
        let entry = self.classes.entry(class);
        let class = entry.key().clone();
        let (jobs, priority) = (entry.or_default(), Reverse(class.priority));
        let head = jobs.first().copied();
        jobs.insert(id);
        if head.is_none_or(|head| id < head) {
            match head {
                Some(head) => _ = self.heads.remove(&(priority, head)),
                None => self.lower_bound.change(&class, 1),
            }
            self.heads.insert((priority, id), class.clone());
        }
        self.demand.add(&class.total);
        self.pending.insert(id, class.clone());
        class
    }

    pub(super) fn remove_pending(&mut self, id: JobId) {
        let class = self.pending.remove(&id).expect("the job is pending");
        self.demand.subtract(&class.total);
        let jobs = self.classes.get_mut(&class).expect("its class is indexed");
        jobs.remove(&id);
        let priority = Reverse(class.priority);
        self.heads.remove(&(priority, id));
        if let Some(head) = jobs.first() {
            self.heads.insert((priority, *head), class);
        } else {
            self.classes.remove(&class);
            self.lower_bound.change(&class, -1);
        }
    }
}
