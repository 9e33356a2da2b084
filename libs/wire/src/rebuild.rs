//! What the operator and the members exchange to rebuild a Raft group in place.

use serde::{Deserialize, Serialize};

/// `POST /admin/force-quorum`: makes the survivors the only voters. No other member may ever return.
/// It is repeated until the group has a leader, and has no effect from then on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ForceQuorum {
    /// The identities of the one or two members that still have their data.
    pub survivors: Vec<String>,
}

/// `POST /admin/cut-log`, sent to a sole member: its next start cuts the damaged log at the damage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CutLog {
    /// The identity that must be on the disk.
    pub incarnation: String,
}

/// The metadata that assigns a member its data outside the Raft group. Older metadata could make the
/// member discard that data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FollowedMetadata {
    /// 0 if this process has not heard from a leader.
    pub version: u64,
    /// Whether the member holds such data.
    pub has_data: bool,
}

impl FollowedMetadata {
    /// Its key in [`crate::MemberStatus::kind_status`].
    pub const KEY: &'static str = "followedMetadata";
}

/// Whether the reason of a damaged member names a place in its Raft log. All releases word it alike.
#[must_use]
pub fn is_log_damage(reason: &str) -> bool {
    reason.contains(" is damaged at byte ")
}
