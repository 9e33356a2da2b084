//! The health of Cache nodes, as `CLUSTER SHARDS` and similar commands report it. It is advisory: no lease, promotion or
//! acknowledgement depends on it.
//!
//! The active controller receives every node's lease renewals, so it is the failure detector. Nodes poll it for the list of
//! failed processes.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Effect, Node};
use crate::cluster::bus::ControllerRequest;
use crate::cluster::map::{Name, ProcessId, Shard};

/// The health of a shard's node, in the terms of `CLUSTER SHARDS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// It serves the shard's keys.
    Online,
    /// It runs, but is not in sync.
    Loading,
    /// The controller has not heard from it for the failure timeout.
    Failed,
}

/// What a node last heard from the active controller.
#[derive(Debug, Default)]
pub(super) struct FailureReport {
    pub failed: BTreeSet<ProcessId>,
    /// When the controller last answered a lease renewal.
    pub controller_seen: Option<Duration>,
    next_poll: Duration,
}

impl Node {
    /// Asks the controller for the failed nodes, if that is due.
    pub fn poll_failures(&mut self, now: Duration, out: &mut Vec<Effect>) {
        if now >= self.failures.next_poll {
            self.failures.next_poll = now + self.settings.replication_timeout;
            self.controller
                .send(ControllerRequest::FAILURES, &self.settings, out);
        }
    }

    /// The health of a node of this shard.
    pub fn health(&self, shard: &Shard, name: &Name) -> Health {
        let Some(member) = self.map.nodes.get(name) else {
            return Health::Failed;
        };
        let id = ProcessId::of((name, &member.incarnation));
        let primary = shard.primary.as_ref();
        let is_restarted_primary = primary.is_some_and(|it| it.name == *name && *it != id);
        if is_restarted_primary || self.failures.failed.contains(&id) && id != self.id {
            Health::Failed
        } else if shard.has_in_sync(&id) {
            Health::Online
        } else {
            Health::Loading
        }
    }

    /// The failed nodes that may have the keys of this node's shard, if that has no in-sync process left.
    pub fn recovery_blockers(&self) -> Vec<Name> {
        let Some(state) = self.shard().filter(|it| self.map.needs_recovery(it)) else {
            return Vec::new();
        };
        let has_failed = |name: &&Name| {
            let id = self.map.process(name);
            id.is_none_or(|id| id != self.id && self.failures.failed.contains(&id))
        };
        let failed = state.holders().into_iter().filter(has_failed).cloned();
        // The others matter only if those that were in sync turn out to be empty.
        let (in_sync, others): (Vec<_>, Vec<_>) =
            failed.partition(|name| state.in_sync.contains_key(name));
        if in_sync.is_empty() { others } else { in_sync }
    }

    /// The number of slots that have a live primary. Without a controller no primary has a lease, so it is zero.
    pub fn slots_ok(&self, now: Duration) -> usize {
        let seen = self.failures.controller_seen;
        if seen.is_none_or(|at| now >= at + self.settings.failure_timeout()) {
            return 0;
        }
        let is_served = |shard: &&Shard| {
            let primary = shard.primary.as_ref();
            primary.is_some_and(|it| self.health(shard, &it.name) == Health::Online)
        };
        let served = self.map.shards.iter().filter(is_served);
        served.map(|shard| shard.slots.len()).sum()
    }
}
