//! The status that the operator reports for a JobQueue.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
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
    /// Ready workers out of all workers, such as `2/3`. Unhealthy and cordoned ones are not ready.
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
    /// The workers' part of a rollout in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker_rollout: Option<JobQueueWorkerRollout>,
    /// The tokens of removed tenants and pools whose generated Secrets are still to be deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed_tokens: Vec<String>,
}

/// A rollout that has reached the workers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobQueueWorkerRollout {
    /// Identifies the rollout and its rollback. It appears in the attempts that they interrupt.
    pub id: String,
    /// The worker that is being drained or restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draining: Option<JobQueueDrain>,
}

/// The drain of one worker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobQueueDrain {
    /// The worker, as `POOL-ORDINAL`.
    pub worker: String,
    /// The start of `scheduling.drainTimeoutSeconds`.
    pub since: Time,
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
    /// The workers that were taken out of service because they cannot run jobs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unhealthy: Vec<String>,
    /// The workers that an administrator has cordoned or drained.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cordoned: Vec<String>,
    /// Set if the pool offers more than its pods request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}
