//! The status of the Cache custom resource, which the operator writes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{GroupBootstrap, MemberSummary, Status};

/// Observed state of a Cache.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CacheStatus {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// Its backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::BackupStatus>,
    /// How many shards have a pod. The scale subresource reports this as its current replicas.
    #[serde(default)]
    pub shards: i32,
    /// `spec.memory`, or its default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<String>,
    /// A label selector for one pod per shard, the primary in mode `Cluster`. The scale subresource reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard_selector: Option<String>,
    /// The pod that serves as the primary, in mode `Replicated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<String>,
    /// The metadata Raft group, except in mode `Standalone`. Recorded before bootstrap and never removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
    /// The latest unplanned failover of each shard with `acknowledge: Primary`. It may have lost acknowledged writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lossy_failovers: Vec<LossyFailover>,
    /// The status that each member reports.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<CacheMember>,
}

/// A primary was replaced before it could send its latest writes to a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LossyFailover {
    /// The shard's number.
    pub shard: i32,
    /// The shard's epoch that the failover started.
    pub epoch: i64,
    /// When the operator noticed it.
    pub time: Time,
    /// The pod that failed.
    pub from: String,
    /// The pod that was promoted.
    pub to: String,
}

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CacheMember {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: MemberSummary,
    /// `Primary` or `Replica` and its shard, except in mode `Standalone`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// How many keys it holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<i64>,
    /// Memory used, as a percentage of `spec.memory`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_percent: Option<i64>,
    /// Hit ratio since the process started, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hit_percent: Option<i64>,
}
