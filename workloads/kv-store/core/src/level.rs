//! The feature levels of a KvStore. The operator raises the level once all members support it.

/// The newest level of release 0.6.0. Every group is raised to it before it serves.
pub const MIN: u32 = 4;

/// A range has a [fence](crate::api::Request::Fence), which a DynamoDB backfill raises.
pub const FENCES: u32 = 5;

/// A range resolves a large transaction in several commands.
pub const STEPWISE_RESOLVE: u32 = 5;

/// The highest level that this build supports.
pub const LATEST: u32 = FENCES;
