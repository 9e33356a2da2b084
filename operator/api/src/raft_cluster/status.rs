//! The status of the RaftCluster custom resource, which the operator writes.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{GroupBootstrap, MemberSummary, Status};

/// Observed state of a RaftCluster.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = declare_etcd_endpoints)]
pub struct RaftClusterStatus {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// Its backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::BackupStatus>,
    /// The Raft group. Recorded before bootstrap and never removed, so it is bootstrapped only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
    /// The status that each member reports, with its replication progress from the leader.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<RaftClusterMember>,
    /// The leader's pod name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The leader's term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
    /// True for a cluster created by the first release. Its objects keep their names (`NAME`, `NAME-client`), without the
    /// `-rcl` that newer clusters have.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub legacy_names: bool,
}

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RaftClusterMember {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: MemberSummary,
    /// The identity on its disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// `Leader`, `Follower`, `Candidate`, `PreCandidate` or `Learner`; or, of a member that takes no part, `Empty`,
    /// `Damaged`, `Removed` or `Unreachable`.
    pub role: String,
    /// Its term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
    /// The last index that the leader knows it to hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub match_index: Option<i64>,
    /// The last index that it has applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<i64>,
    /// How many committed entries it has yet to apply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
}

fn declare_etcd_endpoints(schema: &mut schemars::Schema) {
    let description = "The etcd client URL of each member, by IP address, if `spec.etcd` is set.";
    crate::Endpoints::declare(schema, "etcd", description);
}
