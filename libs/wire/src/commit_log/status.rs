//! The CommitLog section of the status that a broker reports to the operator, [`crate::MemberStatus`].

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::CommitLogSize;

/// A broker's topic, partition and client counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CommitLogMemberStatus {
    /// How many topics there are.
    pub topics: u64,
    /// How many partitions it has.
    pub partitions: u64,
    /// How many of them cannot be used.
    pub offline_partitions: u64,
    /// How many of them lack records that others have.
    pub lagging_partitions: u64,
    /// Connected clients.
    pub clients: u64,
    /// Scaling progress; `None` for a single broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<CommitLogSize>,
    /// When it last began a salvage or ran an unclean election, in milliseconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub salvaged_at: Option<i64>,
}

/// Problem code: some partitions are offline because verification or a write failed.
pub const DATA_OFFLINE: &str = "DataOffline";

/// Problem code: a salvage has recently truncated a partition.
pub const RECORDS_LOST: &str = "RecordsLost";

/// Problem code: new idempotent producers are refused, because active ones fill their memory.
pub const PRODUCER_MEMORY_FULL: &str = "ProducerMemoryFull";

/// Problem code: the schema registry cannot decode records of its topic.
pub const SCHEMAS_SKIPPED: &str = "SchemasSkipped";

/// Problem code: a consumer group subscribes to partitions that none of its members consumes.
pub const PARTITIONS_UNREAD: &str = "PartitionsUnread";

/// Problem code: the broker cannot get the keys of the issuer of OAuth tokens.
pub const ISSUER_UNREACHABLE: &str = "IssuerUnreachable";
