//! A member's report that a shard gave up data in order to serve again.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The latest loss of one shard's data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShardLossReport {
    /// The shard's number.
    pub shard: u32,
    /// The shard's epoch that started without the data. A later loss has a higher one.
    pub epoch: u64,
    /// The members that were in sync, and restarted without the data.
    pub members: Vec<String>,
    /// The member whose out-of-sync copy the shard continues from. Absent if it restarted empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}
