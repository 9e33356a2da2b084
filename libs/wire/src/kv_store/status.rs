//! The KvStore section of the status that a member reports to the operator,
//! [`crate::MemberStatus`].

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::KvStorePlacement;

/// A member's range counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KvStoreMemberStatus {
    /// Number of ranges with a replica on this member.
    pub ranges: u64,
    /// Number of ranges that it leads.
    pub leader_ranges: u64,
    /// Names of the members without which a range that this member leads would have no quorum of
    /// caught-up voters. The operator does not restart them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub required_members: Vec<String>,
    /// Whether the member refuses clients because a backup is being restored.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restoring: bool,
    /// The state of all ranges. Only the metadata group's leader reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement: Option<KvStorePlacement>,
}

/// Problem code: some ranges have no reachable quorum.
pub const RANGES_UNAVAILABLE: &str = "RangesUnavailable";
