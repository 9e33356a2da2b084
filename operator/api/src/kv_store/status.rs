//! The status of the KvStore custom resource, which the operator writes.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{BackupStatus, GroupBootstrap, MemberSummary, Status};

/// Observed state of a KvStore.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = declare_dynamodb_endpoints)]
pub struct KvStoreStatus {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// The metadata Raft group. Recorded before bootstrap and never removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
    /// The state of backups and of the restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// Number of ranges. Absent while the metadata group has no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ranges: Option<i64>,
    /// Number of ranges with fewer reachable voters than `replicationFactor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub under_replicated_ranges: Option<i64>,
    /// The status that each member reports.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<KvStoreMember>,
}

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KvStoreMember {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: MemberSummary,
    /// The identity on its disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// Number of ranges with a replica on this member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ranges: Option<i64>,
    /// Number of ranges that it leads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_ranges: Option<i64>,
}

fn declare_dynamodb_endpoints(schema: &mut schemars::Schema) {
    let description = "The DynamoDB endpoint URL of each member, by IP address.";
    crate::Endpoints::declare(schema, "dynamodb", description);
}
