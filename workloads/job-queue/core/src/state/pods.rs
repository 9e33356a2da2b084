//! The state's side of the Kubernetes backend: nodes, external Pods and assignments.

use std::collections::{BTreeMap, BTreeSet};

use super::State;
use crate::job::{Job, JobState, Outcome};
use crate::pods::{NODE_PREFIX, PodAssignment, PodGroup, PodSource, PodSync};
use crate::scheduler::{Backend, Node};
use crate::spec::JobSpec;

impl State {
    /// Applies what the backend observes.
    pub fn sync_pods(&mut self, sync: PodSync) {
        if let Some(nodes) = sync.nodes {
            self.set_kubernetes_nodes(nodes);
        }
        self.set_pod_groups(sync.groups);
        for (id, uid) in sync.created {
            if self
                .live_rank(id)
                .is_some_and(|rank| rank.pod_uid.is_none())
            {
                self.update(id.job, |job| {
                    job.lease
                        .as_mut()
                        .map(|lease| lease.ranks[id.rank as usize].pod_uid = Some(uid))
                });
            }
        }
        for (id, message) in sync.failing {
            if self.live_rank(id).is_some() {
                self.stop(id.job, Outcome::Failed, message);
            }
        }
        for report in sync.reports {
            self.apply_report(report, |node| node.starts_with(NODE_PREFIX));
        }
    }

    fn set_kubernetes_nodes(&mut self, mut nodes: Vec<Node>) {
        let known = self
            .snapshot
            .nodes()
            .iter()
            .filter(|node| node.backend == Backend::Kubernetes);
        let mut known: BTreeMap<_, _> = known.map(|node| (&node.name, node)).collect();
        nodes.retain(|node| known.remove(&node.name) != Some(node));
        let removed: Vec<_> = known.into_keys().cloned().collect();
        self.needs_round |= !nodes.is_empty();
        removed
            .iter()
            .for_each(|name| self.snapshot.remove_node(name));
        nodes
            .into_iter()
            .for_each(|node| self.snapshot.set_node(node));
    }

    /// Gives each new group a job, and cancels the pending jobs whose group has changed or is gone.
    fn set_pod_groups(&mut self, groups: Vec<PodGroup>) {
        let mut outdated: BTreeSet<_> = self
            .external_pods
            .values()
            .copied()
            .filter(|id| self.job(*id).lease.is_none())
            .collect();
        for group in &groups {
            let job = group
                .pods
                .first()
                .and_then(|pod| self.external_pods.get(&pod.uid))
                .map(|id| self.job(*id));
            if let Some(job) =
                job.filter(|job| job.pods == group.pods && job.spec.queue == group.queue)
            {
                outdated.remove(&job.id);
            }
        }
        for id in outdated {
            self.finish(
                id,
                JobState::Cancelled,
                "its Pods were changed or deleted".into(),
            );
        }
        for group in groups {
            let is_new = group
                .pods
                .iter()
                .all(|pod| !self.external_pods.contains_key(&pod.uid));
            let Some(first) = group.pods.first().filter(|_| is_new) else {
                continue;
            };
            let job = Job {
                spec: JobSpec {
                    name: group.name,
                    queue: group.queue,
                    resources: first.requirements.resources.clone(),
                    replicas: Some(group.pods.len() as u32),
                    ..JobSpec::default()
                },
                namespace: self
                    .policy
                    .tenant(&group.tenant)
                    .and_then(|tenant| tenant.namespace.clone()),
                size: serde_json::to_vec(&group.pods).map_or(0, |json| json.len()),
                tenant: group.tenant.clone(),
                priority: group.priority,
                submitted_at: self.now,
                pods: group.pods,
                ..Job::default()
            };
            // At the tenant's limit, the group waits and is offered again.
            if let Ok(id) = self.enqueue(job) {
                self.audit(&group.tenant, "kubernetes", "submit", format!("jobs/{id}"));
            }
        }
    }

    /// All live ranks on Kubernetes nodes.
    pub fn pod_assignments(&self) -> Vec<PodAssignment> {
        let nodes = self
            .jobs_on_node
            .keys()
            .filter(|node| node.starts_with(NODE_PREFIX));
        let assignments = nodes
            .flat_map(|node| self.ranks_on(node))
            .map(|(id, job, rank)| PodAssignment {
                id,
                tenant: job.tenant.clone(),
                namespace: job.namespace.clone().unwrap_or_default(),
                node: rank.node.clone(),
                source: match (job.pods.get(id.rank as usize), &rank.pod_uid) {
                    (Some(pod), _) => PodSource::External {
                        name: pod.name.clone(),
                        uid: pod.uid.clone(),
                    },
                    (None, Some(uid)) => PodSource::Created(uid.clone()),
                    (None, None) => PodSource::Create(
                        Box::new(job.spec.clone()),
                        self.environment(job, id.rank),
                    ),
                },
                may_bind: job.is_external()
                    || job.live_ranks().all(|(_, rank)| rank.pod_uid.is_some()),
                stop: job.stop_reason().map(|_| job.message.clone()),
                log_offset: rank.log_offset,
            });
        assignments.collect()
    }
}
