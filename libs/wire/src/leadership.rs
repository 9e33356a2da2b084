//! The operator's request to rebalance leadership in clusters with a leader per shard or partition. A restarted member leads
//! nothing and gets no requests, so it must regain leadership before canary analysis.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MemberRequest;

/// Leadership that a member should have but lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LeadershipDeficit {
    /// Description, such as `it is not the primary of shard 2`.
    pub message: String,
    /// The member that holds it until it gets a [`FailoverRequest`]; `None` if leadership returns automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_by: Option<String>,
}

/// `POST /admin/failover`: the member transfers its leadership to the highest eligible ordinal, which upgrades reach first. It
/// responds at once; `/status` shows the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FailoverRequest {}

impl FailoverRequest {
    /// The request's name in events and metrics.
    pub const NAME: &'static str = "GiveWay";
}

impl From<FailoverRequest> for MemberRequest {
    fn from(body: FailoverRequest) -> Self {
        Self::new(FailoverRequest::NAME, "failover", &body)
    }
}
