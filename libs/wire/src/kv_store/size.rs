//! The operator's request to change a KvStore's member count, and the progress that the placement
//! controller reports.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MemberRequest;

/// `POST /admin/size`, sent to the metadata group's leader: sets the number of members. It echoes
/// the request at once. Replicas move in the background, and `/status` reports the progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Resize {
    /// The resource's generation. Requests from older generations are ignored.
    pub generation: u64,
    /// Number of members. Those with a lower ordinal stay, and the others are drained.
    pub replicas: u32,
}

impl Resize {
    /// The request's name in events and metrics.
    pub const NAME: &'static str = "Resize";
}

impl From<Resize> for MemberRequest {
    fn from(body: Resize) -> Self {
        Self::new(Resize::NAME, "size", &body)
    }
}

/// The placement controller's view of all ranges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KvStorePlacement {
    /// The generation of the latest [`Resize`]; 0 before the first.
    pub generation: u64,
    /// Number of members still in use. Members with higher ordinals hold no data.
    pub needed: u32,
    /// Number of ranges.
    pub ranges: u64,
    /// Ranges with fewer reachable voters than the replication factor.
    pub under_replicated_ranges: u64,
    /// Ranges without a reachable quorum, and key spans whose range is unknown.
    pub unavailable_ranges: u64,
    /// Ranges with a replica on a draining member.
    pub draining_ranges: u64,
    /// Ranges with a replica move in progress.
    pub moving_ranges: u64,
}
