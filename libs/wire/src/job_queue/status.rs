//! The kind-specific status of a JobQueue's leading scheduler.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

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
}
