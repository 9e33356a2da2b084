//! Builds the reply to the Kubernetes backend.

use std::collections::BTreeMap;

use crate::job::{Job, Outcome, Rank};
use crate::pods::{
    BatchAssignment, NODE_PREFIX, Placeholder, PodAssignment, PodLaunch, PodPlan, PodSource,
};
use crate::proto::ProcessId;
use crate::scheduler::{Wait, pod_waits};
use crate::state::State;

/// A tenant with this many placeholder Pods gets no more. An autoscaler sees the later jobs as the
/// earlier ones start.
const MAX_PLACEHOLDER_PODS: u32 = 100;

impl State {
    /// What runs on Kubernetes, and what waits for it.
    pub fn pod_plan(&self) -> PodPlan {
        let mut plan = PodPlan::default();
        let nodes = self
            .jobs_on_node
            .keys()
            .filter(|node| node.starts_with(NODE_PREFIX));
        for (id, job, rank) in nodes.flat_map(|node| self.ranks_on(node)) {
            if !job.is_batch_job() {
                plan.assignments.push(self.pod_assignment(id, job, rank));
            } else if id.rank == 0 {
                plan.batch_jobs.push(BatchAssignment {
                    id,
                    ranks: job.spec.replicas(),
                    namespace: job.namespace.clone().unwrap_or_default(),
                    name: job.pods[0].name.clone(),
                    uid: job.pods[0].uid.clone(),
                    stop: job.stop_reason().map(|_| job.message.to_string()),
                });
            }
        }
        self.add_waiting_jobs(&mut plan);
        plan
    }

    fn add_waiting_jobs(&self, plan: &mut PodPlan) {
        let external = self.external_pods.iter();
        let held = external.filter(|(_, id)| self.job(**id).is_suspended);
        plan.held = held.map(|(uid, id)| (uid.clone(), *id)).collect();
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        for (id, wait) in pod_waits(&self.snapshot) {
            let job = self.job(id);
            plan.waits
                .extend(job.pods.iter().map(|pod| (pod.uid.clone(), wait)));
            if wait != Wait::Capacity || job.is_external() || !job.nomination.is_empty() {
                continue;
            }
            let count = counts.entry(&job.tenant).or_default();
            if *count < MAX_PLACEHOLDER_PODS {
                *count += job.spec.replicas();
                plan.placeholders.push(Placeholder {
                    job: id,
                    namespace: job.namespace.clone().unwrap_or_default(),
                    spec: job.spec.clone(),
                });
            }
        }
    }

    fn small_inputs(&self, job: &Job) -> BTreeMap<String, String> {
        let inputs = self
            .text_inputs(job)
            .into_iter()
            .filter(|it| it.is_in_environment);
        inputs
            .map(|it| (it.task.into(), self.input_text(job, it.task)))
            .collect()
    }

    fn pod_assignment(&self, id: ProcessId, job: &Job, rank: &Rank) -> PodAssignment {
        let source = match (job.pods.get(id.rank as usize), &rank.pod_uid) {
            (Some(pod), _) => PodSource::External {
                name: pod.name.clone(),
                uid: pod.uid.clone(),
            },
            (None, Some(uid)) => PodSource::Created(uid.clone()),
            (None, None) => PodSource::Create(Box::new(PodLaunch {
                spec: job.spec.clone(),
                env: self.environment(job, id.rank),
                text_inputs: self.small_inputs(job),
                has_inputs: self.has_inputs(job),
                max_output_bytes: self.max_output_bytes(job),
            })),
        };
        PodAssignment {
            id,
            tenant: job.tenant.clone(),
            namespace: job.namespace.clone().unwrap_or_default(),
            node: rank.node.clone(),
            source,
            may_bind: job.is_external() || job.live_ranks().all(|(_, rank)| rank.pod_uid.is_some()),
            stop: job.stop_reason().map(|_| job.message.to_string()),
            is_preempted: job.stop_reason() == Some(Outcome::Preempted),
            token: job
                .spec
                .image
                .as_ref()
                .and_then(|_| self.attempt_token(job, id.rank)),
            log_offset: rank.log_offset,
        }
    }
}
