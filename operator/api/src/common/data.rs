//! `status.data`: which volumes hold a resource's data, and whether it was lost.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The identity and the losses of a resource's data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataStatus {
    /// The volumes that are known to hold the data, by pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, VolumeIdentity>,
    /// The latest loss of data, until `quorate backup release` acknowledges it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset: Option<DataReset>,
    /// Whether every member of the Raft group has lost its volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub group_lost: bool,
    /// The latest loss of each shard that has had one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shard_losses: Vec<ShardLoss>,
    /// When each pod last gave up data in a salvage or an unclean election, in milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub salvages: BTreeMap<String, i64>,
}

/// A shard gave up data in order to serve again, because no in-sync member had kept it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ShardLoss {
    /// The shard's number.
    pub shard: i32,
    /// The shard's epoch that started without the data.
    pub epoch: i64,
    /// When the operator noticed it.
    pub time: Time,
    /// The pods that were in sync, and restarted without the data.
    pub members: Vec<String>,
    /// The pod whose out-of-sync copy the shard continues from. Absent if it restarted empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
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
    /// What a rebuild or a salvage has lost, if one began the reset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The shards that lost data, if the members report them. `shardLosses` has the causes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<i32>,
    /// The last backups of the earlier data, oldest first. Retention does not delete them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_backups: Vec<String>,
}
