//! The RateLimiter section of the status that a server reports to the operator, [`crate::MemberStatus`].

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The [`crate::MemberProblem::code`] of a member that keeps its previous rules because the new ones are invalid.
pub const BAD_RULES: &str = "BadRules";

/// The [`crate::MemberProblem::code`] of a member that keeps refusing clients for their password or for lack of TLS.
pub const CLIENTS_DENIED: &str = "ClientsDenied";

/// A member's rule, counter and decision statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RateLimiterMemberStatus {
    /// Number of active rules.
    pub rules: u64,
    /// The `metadata.generation` that the active rules came from.
    pub rules_version: u64,
    /// Number of counters. Idle counters are reclaimed.
    pub counters: u64,
    /// How many it may hold.
    pub max_counters: u64,
    /// Requests allowed since the process started.
    pub allowed: u64,
    /// Requests refused since the process started.
    pub refused: u64,
    /// The tenant overrides. Absent until the member has read some from the Raft group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overrides: Option<OverridesStatus>,
    /// Outside a cluster: changes when the member starts without the counters that it had stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_id: Option<String>,
}

/// How many overrides a status lists.
pub const MAX_LISTED_OVERRIDES: usize = 100;

/// The overrides that have not expired.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OverridesStatus {
    /// Increases with every change.
    pub version: u64,
    /// Their number.
    pub count: u64,
    /// The first [`MAX_LISTED_OVERRIDES`], by rule and tenant.
    pub items: Vec<OverrideStatus>,
}

/// One tenant's limit under one rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct OverrideStatus {
    /// The rule's name.
    pub rule: String,
    /// The value of the rule's first `by` key.
    pub tenant: String,
    /// Requests allowed per period of the rule.
    pub limit: u32,
    /// Bucket capacity.
    pub burst: Option<u32>,
    /// The expiry time, in RFC 3339.
    pub expires_at: Option<String>,
    /// False if the rule was removed, or edited so that the override no longer fits it.
    pub active: bool,
}
