//! Where many lead, each a part of the data, a member that restarts comes back as the leader of nothing, and nobody asks it anything.
//! Before its revision is analysed it gets its share.

use serde::{Deserialize, Serialize};

use crate::MemberRequest;

/// What a member would lead if it had its share, and does not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LackingShare {
    /// In words, as `it is not the primary of shard 2`.
    pub message: String,
    /// The member that has it until it is asked to [`GiveWay`]; none where it comes by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_by: Option<String>,
}

/// `POST /admin/give-way`: the member hands what it leads to the highest ordinal that can take it, which upgrades reach first.
/// Answered at once; what comes of it is seen in `/status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GiveWay {}

impl GiveWay {
    /// As events and metrics name it.
    pub const NAME: &'static str = "GiveWay";
}

impl From<GiveWay> for MemberRequest {
    fn from(body: GiveWay) -> Self {
        Self::new(GiveWay::NAME, "give-way", &body)
    }
}
