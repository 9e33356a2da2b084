//! The operator's request that drains workers during a rollout.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// `POST /admin/worker-rollout` to the leader, which keeps the latest one in memory. The default
/// means that no rollout is in progress. Workers are named `POOL-ORDINAL`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkerRollout {
    /// Identifies the rollout, including its rollback. A job is interrupted once for each ID.
    pub id: String,
    /// The workers that will restart. Jobs prefer the others.
    pub outdated: BTreeSet<String>,
    /// The workers that restart next, and get no new jobs.
    pub draining: BTreeSet<String>,
    /// The workers with jobs whose pods were just OOM-killed, also outside a rollout. The leader
    /// names that in the jobs' messages, and does not report this field back.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub oom_killed: BTreeSet<String>,
}

impl WorkerRollout {
    /// The request's name in events and metrics.
    pub const NAME: &str = "WorkerRollout";
    /// What follows `/admin/`.
    pub const PATH: &str = "worker-rollout";
    /// The leader clears `draining` unless the request is repeated within this time, so that a
    /// stopped operator leaves no worker idle.
    pub const DRAIN_TTL_MS: u64 = 120_000;
}
