//! The numeric settings of a StreamProcessor with their defaults and bounds. The CRD and the
//! servers share them.

use crate::{Limit, Unit};

/// The limits that every configuration file has.
pub const LIMITS: [Limit; 2] = [MAX_CONNECTIONS, STATE_BUFFER_BYTES];

/// The open connections of the client port.
pub const MAX_CONNECTIONS: Limit = Limit {
    field: "limits.maxConnections",
    default: 1024,
    min: 1,
    max: 1 << 20,
    unit: Unit::Count,
};

/// The size of RocksDB's block cache. If it is not set, `default` is the least that it gets.
pub const STATE_CACHE_BYTES: Limit = Limit {
    field: "limits.stateCacheBytes",
    default: 32 << 20,
    min: 1 << 20,
    max: i64::MAX,
    unit: Unit::Bytes,
};

/// The state changes and output of a member that start a checkpoint before the interval ends.
pub const STATE_BUFFER_BYTES: Limit = Limit {
    field: "limits.stateBufferBytes",
    default: 16 << 20,
    min: 64 << 10,
    max: 1 << 30,
    unit: Unit::Bytes,
};

/// The bounds of [`super::Job::checkpoint_interval_ms`].
pub const CHECKPOINT_INTERVAL_MS: Limit = Limit {
    field: "checkpoints.intervalMs",
    default: 1000,
    min: 100,
    max: 3_600_000,
    unit: Unit::Milliseconds,
};
