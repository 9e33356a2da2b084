//! The status of the RateLimiter custom resource, which the operator writes.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{GroupBootstrap, MemberSummary, Status};

/// Observed state of a RateLimiter.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RateLimiterStatus {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// The Raft group that stores counter ownership, in mode `Cluster`. Recorded before bootstrap and never removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupBootstrap>,
    /// The status that each member reports.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<RateLimiterMember>,
    /// Number of tenant overrides that were set through the policy API and have not expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub override_count: Option<i64>,
    /// The first 100 of them. The policy API lists all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<RateLimitOverride>,
}

/// One tenant's limit under one rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RateLimitOverride {
    /// The rule's name.
    pub rule: String,
    /// The value of the rule's first `by` key.
    pub tenant: String,
    /// Requests allowed per period of the rule.
    pub limit: i64,
    /// Bucket capacity. Defaults to `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<i64>,
    /// The expiry time, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<String>,
    /// False if the rule was removed, or edited so that the override no longer fits it.
    pub active: bool,
}

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RateLimiterMember {
    /// Fields common to all kinds.
    #[serde(flatten)]
    pub common: MemberSummary,
    /// Version of its active rules: the `metadata.generation` that they came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules_version: Option<i64>,
    /// How many counters it holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counters: Option<i64>,
    /// How many requests it refused since its process began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<i64>,
}
