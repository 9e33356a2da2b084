//! The jobs that stand for other clients' Pods and batch/v1 Jobs.

use std::collections::BTreeSet;

use crate::job::{Job, JobState, Outcome};
use crate::pods::{PodGroup, PodState};
use crate::spec::JobSpec;
use crate::state::State;

impl Job {
    pub(crate) fn is_batch_job(&self) -> bool {
        self.pod_state.as_ref().is_some_and(|it| it.is_batch_job)
    }

    fn set_group(&mut self, group: &PodGroup) {
        self.spec = JobSpec {
            name: group.name.clone(),
            queue: group.queue.clone(),
            resources: group.pods[0].requirements.resources.clone(),
            replicas: Some(group.pods.len() as u32),
            ..JobSpec::default()
        };
        self.size = serde_json::to_vec(&group.pods).map_or(0, |json| json.len());
        self.priority = group.priority;
        self.pods.clone_from(&group.pods);
        self.pod_state = group.is_batch_job.then(|| {
            Box::new(PodState {
                is_batch_job: true,
                ..PodState::default()
            })
        });
    }
}

impl State {
    /// Gives each new group a job, and cancels pending jobs whose group has changed or is gone.
    pub(super) fn set_pod_groups(
        &mut self,
        groups: Vec<PodGroup>,
        batch_job_uids: Option<&BTreeSet<String>>,
    ) {
        let mut outdated: BTreeSet<_> = self
            .external_pods
            .values()
            .copied()
            .filter(|id| self.job(*id).lease.is_none())
            .collect();
        // A replacement would not be suspended, so a held job stays until its Job is surely gone.
        outdated.retain(|id| {
            let job = self.job(*id);
            !job.is_suspended || batch_job_uids.is_some_and(|uids| !uids.contains(&job.pods[0].uid))
        });
        for group in &groups {
            let job = group
                .pods
                .first()
                .and_then(|pod| self.external_pods.get(&pod.uid))
                .map(|id| self.job(*id));
            let Some(job) = job else { continue };
            if job.pods == group.pods && job.spec.queue == group.queue {
                outdated.remove(&job.id);
            } else if job.shown_state() == JobState::Suspended {
                self.update(job.id, |job| job.set_group(group));
            } else if group.is_batch_job && group.pods.len() > job.pods.len() {
                self.stop(
                    job.id,
                    Outcome::Suspended,
                    "its parallelism was raised, so it is queued again",
                );
            }
        }
        for id in outdated {
            self.finish(id, JobState::Cancelled, "its Pods were changed or deleted");
        }
        for group in groups {
            let is_new = group
                .pods
                .iter()
                .all(|pod| !self.external_pods.contains_key(&pod.uid));
            if !is_new || group.pods.is_empty() {
                continue;
            }
            let mut job = Job {
                namespace: self
                    .policy
                    .tenant(&group.tenant)
                    .and_then(|tenant| tenant.namespace.clone()),
                tenant: group.tenant.clone(),
                submitted_at: self.now,
                ..Job::default()
            };
            job.set_group(&group);
            // At the tenant's limit, the group waits and is offered again.
            if let Ok(id) = self.enqueue(job) {
                self.audit(&group.tenant, "kubernetes", "submit", format!("jobs/{id}"));
            }
        }
    }
}
