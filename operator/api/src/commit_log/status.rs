//! The status of the CommitLog custom resource, which the operator writes.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DeclarationsStatus, ExternalListenerStatus};
use crate::{GroupBootstrap, MemberSummary, Status};

/// Observed state of a CommitLog.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CommitLogStatus {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// The metadata Raft group, if there are several brokers. Recorded before bootstrap and never removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
    /// The state of backups and of the restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::BackupStatus>,
    /// The addresses of `spec.listeners.external`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_listener: Option<ExternalListenerStatus>,
    /// The state of the declared topics and users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declarations: Option<DeclarationsStatus>,
    /// The status that each broker reports.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub brokers: Vec<CommitLogBroker>,
}

/// One broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CommitLogBroker {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: MemberSummary,
    /// The identity on its disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// How many partitions it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i64>,
    /// Number of its partitions that are offline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline_partitions: Option<i64>,
    /// Number of its partitions that lag behind other replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lagging_partitions: Option<i64>,
}
