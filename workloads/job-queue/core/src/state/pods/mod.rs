//! The state's side of the Kubernetes backend.

mod admission;
mod groups;
mod plan;
mod usage;

use std::collections::BTreeMap;

use super::State;
use crate::job::Outcome;
use crate::pods::{NODE_PREFIX, PodSync};
use crate::scheduler::{Backend, Node};

impl State {
    /// Applies what the backend observes.
    pub fn sync_pods(&mut self, sync: PodSync) {
        if let Some(nodes) = sync.nodes {
            self.set_kubernetes_nodes(nodes);
        }
        for (id, pod) in sync.created {
            self.on_pod_created(id, pod);
        }
        for (id, refusal) in sync.refused {
            self.on_pod_refused(id, refusal);
        }
        for (id, message) in sync.failing {
            if self.live_rank(id).is_some() {
                self.stop(id.job, Outcome::Failed, message);
            }
        }
        for ((id, attempt), pods) in &sync.observed {
            self.observe_pods(*id, *attempt, pods);
        }
        for report in sync.reports {
            self.apply_report(report, |node| node.starts_with(NODE_PREFIX));
        }
        // After the exits, so that a requeued batch/v1 Job does not restart with its old size.
        self.set_pod_groups(sync.groups, sync.batch_job_uids.as_ref());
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
}
