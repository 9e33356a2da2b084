//! The operator's request to change a CommitLog's broker count, and the reassignment progress that the cluster reports.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MemberRequest;

/// `POST /admin/size`, sent to the group's leader: sets the number of brokers. It echoes the request at once; partitions are
/// reassigned in the background, and `/status` reports the progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Resize {
    /// The resource's generation. Requests from older generations are ignored.
    pub generation: u64,
    /// Number of brokers. Those with a lower ordinal stay.
    pub brokers: u32,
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

/// A broker's view of the scaling progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CommitLogSize {
    /// The generation of the latest request; 0 before the first.
    pub generation: u64,
    /// Number of brokers still in use. Brokers with higher ordinals hold no replicas.
    pub needed: u32,
    /// Number of partitions still to be reassigned from departing brokers.
    pub moving_partitions: u64,
}
