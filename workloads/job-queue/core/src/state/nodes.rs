//! The status of nodes, for the API and the operator.

use std::collections::{BTreeMap, BTreeSet};

use quorate_wire::job_queue::{MAX_NAMED_JOBS, WorkerStatus};
use serde_json::{Value, json};

use super::State;
use super::describe::timestamp;
use crate::api::Caller;
use crate::resources::Resources;
use crate::scheduler::{Backend, Node};

impl State {
    /// The nodes that the caller's jobs may use.
    pub(super) fn node_documents(&self, caller: &Caller) -> Value {
        let runs_pods = caller.tenant().is_none_or(|name| {
            self.policy
                .tenant(name)
                .is_some_and(|tenant| tenant.namespace.is_some())
        });
        let is_visible = |node: &Node| {
            node.tenant
                .as_ref()
                .is_none_or(|tenant| caller.sees(tenant))
                && (runs_pods || node.backend == Backend::Worker)
        };
        let present = self
            .snapshot
            .node_usage()
            .filter(|(node, _)| is_visible(node));
        // A cordon stays in view while its worker is down.
        let absent = self
            .rows
            .cordons
            .keys()
            .filter(|name| !self.rows.workers.contains_key(*name))
            .filter_map(|name| self.configured_worker(name))
            .filter(is_visible);
        present
            .map(|(node, used)| self.node_document(node, used))
            .chain(absent.map(|node| self.worker_document(&node)))
            .collect()
    }

    /// The document of a worker that may not be registered.
    pub(super) fn worker_document(&self, configured: &Node) -> Value {
        match self
            .snapshot
            .node_usage()
            .find(|(node, _)| node.name == configured.name)
        {
            Some((node, used)) => self.node_document(node, used),
            None => self.node_document(configured, &Resources::default()),
        }
    }

    fn node_document(&self, node: &Node, used: &Resources) -> Value {
        let cordon = self.rows.cordons.get(&node.name);
        json!({
            "name": node.name,
            "pool": node.pool,
            "state": self.node_state(node),
            "message": self.worker_problem(&node.name).map_or("", String::as_str),
            "runningJobs": self.jobs_on_node.get(&node.name).map_or(0, BTreeSet::len),
            "drainDeadline": cordon.and_then(|it| timestamp(it.drain_deadline?)),
            "capacity": node.capacity,
            "available": node.available,
            "allocated": used,
            "labels": node.labels,
            "taints": node.taints,
        })
    }

    fn node_state(&self, node: &Node) -> &'static str {
        let name = &node.name;
        if node.backend == Backend::Kubernetes {
            return if node.is_schedulable {
                "Ready"
            } else {
                "Unschedulable"
            };
        }
        match self.rows.cordons.get(name) {
            Some(cordon) if cordon.drain_deadline.is_none() => "Cordoned",
            Some(_) if self.jobs_on_node.contains_key(name) => "Draining",
            Some(_) => "Drained",
            None if self.silent_workers.contains(name) || !self.rows.workers.contains_key(name) => {
                "Unreachable"
            }
            None if self.worker_problem(name).is_some() => "Unhealthy",
            None if node.is_schedulable => "Ready",
            None => "Draining",
        }
    }

    /// The workers that are busy, unhealthy or cordoned.
    pub(super) fn worker_statuses(&self) -> BTreeMap<String, WorkerStatus> {
        let statuses = self.worker_names().filter_map(|name| {
            let jobs = || self.jobs_on_node.get(name).into_iter().flatten().copied();
            let status = WorkerStatus {
                running_jobs: self.jobs_on_node.get(name).map_or(0, BTreeSet::len) as u32,
                jobs: jobs().take(MAX_NAMED_JOBS).collect(),
                interrupted_job: jobs()
                    .take_while(|_| !self.rollout.id.is_empty())
                    .find(|id| self.was_interrupted_by_rollout(self.job(*id))),
                problem: self.worker_problem(name).cloned(),
                cordoned: self.rows.cordons.contains_key(name),
            };
            (status != WorkerStatus::default()).then(|| (name.clone(), status))
        });
        statuses.collect()
    }
}
