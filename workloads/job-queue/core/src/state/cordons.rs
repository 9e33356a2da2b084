//! The administrator's cordon, uncordon and drain of a worker.

use quorate_wire::job_queue::Policy;
use serde_json::Value;

use super::State;
use super::rows::RowKey;
use crate::api::{Caller, NodeVerb};
use crate::error::{Error, Result, require};
use crate::job::Outcome;
use crate::job_message::{JobMessage, StopCause};
use crate::pods::NODE_PREFIX;
use crate::scheduler::Node;

const MAX_DRAIN_SECONDS: u64 = 365 * 86_400;

impl State {
    pub(super) fn change_node(
        &mut self,
        caller: &Caller,
        name: &str,
        verb: NodeVerb,
        timeout_seconds: Option<u64>,
    ) -> Result<Value> {
        if matches!(caller, Caller::Tenant(_)) {
            return Err(Error::Forbidden(format!(
                "{verb} needs the administrator's token"
            )));
        }
        require(
            !name.starts_with(NODE_PREFIX),
            "name",
            format_args!("is a Kubernetes node; use kubectl {verb}"),
        )?;
        require(
            timeout_seconds
                .is_none_or(|seconds| verb == NodeVerb::Drain && seconds <= MAX_DRAIN_SECONDS),
            "timeoutSeconds",
            format_args!("applies only to a drain, and must be at most {MAX_DRAIN_SECONDS}"),
        )?;
        let node = self
            .configured_worker(name)
            .ok_or_else(|| Error::NotFound(format!("worker {name:?}")))?;
        match verb {
            NodeVerb::Cordon => _ = self.rows.cordons.entry(name.into()).or_default(),
            NodeVerb::Drain => {
                let cordon = self.rows.cordons.entry(name.into()).or_default();
                // Repeating a drain does not postpone its deadline, unless it names a timeout.
                if timeout_seconds.is_some() || cordon.drain_deadline.is_none() {
                    let seconds = timeout_seconds.unwrap_or(self.policy.drain_timeout_seconds);
                    cordon.drain_deadline = Some(self.now + seconds * 1000);
                }
            }
            NodeVerb::Uncordon => {
                self.rows.cordons.remove(name);
                self.end_quarantine(name);
            }
        }
        self.changed_rows.insert(RowKey::Cordon(name.into()));
        self.index_workers();
        self.enforce_drains();
        let policy = self.policy.clone();
        for tenant in policy.tenants.iter().map(|tenant| &tenant.share.name) {
            if node.tenant.as_ref().is_none_or(|owner| owner == tenant) {
                self.audit(tenant, "admin", &verb.to_string(), format!("nodes/{name}"));
            }
        }
        Ok(self.worker_document(&node))
    }

    /// A worker as its pool describes it. It need not be registered.
    pub(super) fn configured_worker(&self, name: &str) -> Option<Node> {
        let (pool, ordinal) = name.rsplit_once('-')?;
        let (pool, ordinal) = (self.policy.pool(pool)?, ordinal.parse().ok()?);
        let exists = ordinal < pool.max_replicas
            || self.rows.workers.contains_key(name)
            || self.rows.cordons.contains_key(name);
        Some(Node::worker(pool, ordinal)).filter(|node| exists && node.name == name)
    }

    /// Stops the jobs that still run at the deadline of a drain.
    pub(super) fn enforce_drains(&mut self) {
        let due = self
            .rows
            .cordons
            .iter()
            .filter(|(_, it)| it.drain_deadline.is_some_and(|at| at <= self.now));
        let ranks = due.flat_map(|(name, _)| self.ranks_on(name));
        for (id, node) in Vec::from_iter(ranks.map(|(id, _, rank)| (id.job, rank.node.clone()))) {
            self.stop(id, Outcome::Lost, JobMessage::new(StopCause::Drain, &node));
        }
    }

    pub(super) fn delete_cordons_of_removed_pools(&mut self, previous: &Policy) {
        let is_removed = |pool| previous.pool(pool).is_some() && self.policy.pool(pool).is_none();
        let names = self.rows.cordons.keys().filter(|name| {
            name.rsplit_once('-')
                .is_some_and(|(pool, _)| is_removed(pool))
        });
        for name in Vec::from_iter(names.cloned()) {
            self.rows.cordons.remove(&name);
            self.changed_rows.insert(RowKey::Cordon(name));
        }
    }
}
