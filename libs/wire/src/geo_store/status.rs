//! The GeoStore part of a member's status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The value of [`MemberStatus::kind_status`](crate::MemberStatus::kind_status).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GeoStoreMemberStatus {
    pub region: String,
    /// The number of members on the region's ring, by the topology file that the member has loaded.
    pub ring_members: u32,
    /// The replication factor in that file.
    pub replication_factor: u32,
    /// Keys on this member.
    pub keys: u64,
    /// Partitions that the ring assigns to it.
    pub owned_partitions: u32,
    /// Owned partitions that have not yet caught up with the reachable replicas.
    pub recovering_partitions: u32,
    /// Partitions that it no longer owns and has not yet handed off.
    pub handoff_partitions: u32,
    /// Partitions of the whole store whose keys are not yet placed by their hash tags. Absent if
    /// the member's release ignores hash tags.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmigrated_partitions: Option<u32>,
    /// The members that it cannot reach, as `REGION-ORDINAL`.
    pub unreachable: Vec<String>,
    /// How far each other region is behind this member.
    pub divergence: Vec<RegionDivergence>,
}

/// How far one region is behind another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RegionDivergence {
    /// The region that has the updates.
    pub from: String,
    /// The region that has not confirmed them.
    pub to: String,
    /// The age of the oldest unconfirmed update in milliseconds; 0 if there is none.
    pub age_ms: u64,
}
