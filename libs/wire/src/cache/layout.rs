//! The operator's resharding request to a Cache cluster, and the progress that the cluster reports.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MemberRequest;

/// `POST /admin/layout`, sent to the group's leader: sets the number of shards. It returns a [`CacheLayout`] at once; slots
/// migrate in the background, and `/status` reports the progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reshard {
    /// The resource's generation. Requests from older generations are ignored.
    pub generation: u64,
    /// Number of shards.
    pub shards: u32,
    /// Replicas per shard, in addition to the primary.
    pub replicas: u32,
}

impl Reshard {
    /// The request's name in events and metrics.
    pub const NAME: &'static str = "ShareOut";
}

impl From<Reshard> for MemberRequest {
    fn from(body: Reshard) -> Self {
        Self::new(Reshard::NAME, "layout", &body)
    }
}

/// A member's view of the resharding progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CacheLayout {
    /// The generation of the latest request; 0 before the first.
    pub generation: u64,
    /// How many shards there are.
    pub shards: u32,
    /// How many of the 16384 slots still have to migrate.
    pub misplaced_slots: u32,
    /// Number of members still in use. Members with higher ordinals can be removed.
    pub needed: u32,
    /// Whether resharding is complete.
    pub settled: bool,
}
