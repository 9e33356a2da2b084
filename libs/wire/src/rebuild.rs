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

impl crate::MemberStatus {
    /// Whether the member is damaged in its Raft log, which a rebuild can truncate.
    #[must_use]
    pub fn has_damaged_log(&self) -> bool {
        // A member of 0.6.0 says so only in its reason.
        let released =
            || (self.reason.as_ref()).is_some_and(|it| it.contains(" is damaged at byte "));
        self.state == crate::MemberState::Damaged && self.is_log_damaged.unwrap_or_else(released)
    }
}
