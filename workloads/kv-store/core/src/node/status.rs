//! What a node reports to the operator, in metrics and on the admin routes.

use quorate_wire::RestartBlocker;
use quorate_wire::kv_store::KvStoreMemberStatus;

use super::{Context, Node, Stats};
use crate::eventual::EventualStats;

#[derive(Clone, Debug, Default)]
pub struct NodeStatus {
    /// Whether the member knows a range, so that it can route requests.
    pub has_routes: bool,
    /// The range counts.
    pub ranges: KvStoreMemberStatus,
    /// The ranges' reasons not to restart this member.
    pub restart_blockers: Vec<RestartBlocker>,
    /// The state of eventual replication.
    pub eventual: EventualStats,
    /// The requests that the local replicas are serving.
    pub queued_requests: u64,
    /// The range requests that were sent again since the start.
    pub retries: u64,
    /// The other counters.
    pub stats: Stats,
}

impl Node {
    /// The current status.
    pub fn status(&self) -> NodeStatus {
        NodeStatus {
            has_routes: self.ctx.routes.iter().len() > 0,
            ranges: self.placement.status(&self.ctx),
            restart_blockers: self.placement.restart_blockers(&self.ctx),
            eventual: self.eventual.stats(),
            queued_requests: self.executor.queued_requests() as u64,
            retries: self.router.retries,
            stats: self.ctx.stats.clone(),
        }
    }

    /// The replicas, routes and peers.
    pub fn context(&self) -> &Context {
        &self.ctx
    }

    /// Whether stopping now would leave no intents to recovery and no hints to anti-entropy.
    pub fn is_idle(&self) -> bool {
        self.coordinator.is_idle() && self.eventual.stats().hints == 0
    }
}
