//! The kind-specific status of a JobQueue's leading scheduler.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::rollout::WorkerRollout;

/// The most jobs that a [`WorkerStatus`] names.
pub const MAX_NAMED_JOBS: usize = 5;

/// What the leader reports. Followers and workers report none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SchedulerStatus {
    /// Grows with every leader, so that a deposed leader's report can be ignored.
    pub epoch: u64,
    /// Jobs that wait for resources.
    pub pending_jobs: u64,
    /// Jobs that hold resources.
    pub running_jobs: u64,
    /// The number of workers that each pool needs. Workers at higher ordinals are drained.
    pub needed_workers: BTreeMap<String, u32>,
    /// The rollout that the leader applies.
    pub rollout: WorkerRollout,
    /// The workers that are busy, unhealthy or cordoned, by `POOL-ORDINAL`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub workers: BTreeMap<String, WorkerStatus>,
}

/// The leader's view of one worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkerStatus {
    /// The number of jobs that hold resources on it.
    pub running_jobs: u32,
    /// The IDs of the oldest [`MAX_NAMED_JOBS`] of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<u64>,
    /// One of them that the current rollout has interrupted before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interrupted_job: Option<u64>,
    /// Why it was taken out of service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Whether an administrator has cordoned or drained it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cordoned: bool,
}
