//! The feature levels of a KvStore. The operator raises the level once all members support it.

/// Transactions latch and prepare all ranges at once, and heartbeats list the running ones.
pub const PARALLEL_COMMIT: u32 = 2;

/// Batches can append to changelogs, and DynamoDB tables can have streams.
pub const STREAMS: u32 = 3;

/// A restore loads its backup through the ranges' logs, and a range reports the size of a span.
pub const REPLICATED_RESTORE: u32 = 4;

/// A range has a [fence](crate::api::Request::Fence), which a DynamoDB backfill raises.
pub const FENCES: u32 = 5;

/// A range resolves a large transaction in several commands.
pub const STEPWISE_RESOLVE: u32 = 5;

/// The highest level that this build supports.
pub const LATEST: u32 = FENCES;
