//! The status that the operator reports for a JobQueue.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{GroupBootstrap, MemberSummary, Status};

/// Observed state of a JobQueue.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JobQueueStatus {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// Its backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::BackupStatus>,
    /// The bootstrap state of the schedulers' Raft group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
    /// The pod of the leading scheduler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Ready workers out of all workers, such as `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_workers: Option<String>,
    /// Jobs that hold resources. It is refreshed every 30 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_jobs: Option<i64>,
    /// Jobs that wait for resources. It is refreshed every 30 s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_jobs: Option<i64>,
    /// The worker pools, including removed ones that still have pods.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub worker_pools: Vec<JobQueuePoolStatus>,
    /// The schedulers.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<MemberSummary>,
}

/// One worker pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobQueuePoolStatus {
    /// The pool's name.
    pub name: String,
    /// Number of pods.
    #[serde(default)]
    pub replicas: i32,
    /// Number of Ready pods.
    #[serde(default)]
    pub ready_replicas: i32,
}
