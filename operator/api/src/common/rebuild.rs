//! `status.rebuild`: the recovery of a Raft group from the loss of its quorum.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The latest request to rebuild the group from one survivor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rebuild {
    /// The value of the annotation `quorate.dev/rebuild-from`.
    pub request: String,
    /// How far it has come.
    pub phase: RebuildPhase,
    /// What may be lost, or why the request was refused.
    pub message: String,
    /// The survivor's member ID in the old cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
}

/// The phases of a rebuild.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RebuildPhase {
    /// Nothing was done.
    Refused,
    /// The old members' pods are being deleted, or a damaged member restarts to cut its log.
    Stopping,
    /// The survivor starts the new cluster, or forms a quorum.
    Starting,
    /// The other members can join.
    Completed,
}
