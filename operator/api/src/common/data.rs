//! `status.data`: which volumes hold a resource's data, and whether it was lost.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The identity of the data of members that form no Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DataStatus {
    /// The volumes that are known to hold the data, by pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, VolumeIdentity>,
    /// The latest loss of data, until `quorate backup release` acknowledges it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset: Option<DataReset>,
}

/// What tells a volume from its replacement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeIdentity {
    /// The UID of its claim. It decides only if the member reports no `id`.
    pub claim_uid: String,
    /// The identity that the member wrote to the empty volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

/// Members started empty, and no other member had their data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataReset {
    /// When the operator noticed it. The annotation `quorate.dev/release-backups` with this value
    /// acknowledges it.
    pub id: String,
    /// The pods that lost their volumes.
    pub members: Vec<String>,
    /// The last backups of the earlier data, oldest first. Retention does not delete them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_backups: Vec<String>,
}
