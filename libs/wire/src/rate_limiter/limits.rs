//! The numeric settings of a RateLimiter with their defaults and bounds, in configuration file order. The CRD and the servers
//! share them.

pub use crate::group_limits::{MAX_PENDING_BYTES, MAX_PENDING_REQUESTS};
use crate::{Limit, Unit};

const KIB: i64 = 1024;

/// All limits.
pub const LIMITS: [Limit; 5] = [
    MAX_COUNTERS,
    MAX_CONNECTIONS,
    MAX_REQUEST_BYTES,
    MAX_PENDING_REQUESTS,
    MAX_PENDING_BYTES,
];

/// The counters: one for each rule and combination of values that is in use.
pub const MAX_COUNTERS: Limit = Limit {
    field: "limits.maxCounters",
    default: 1_000_000,
    min: 1000,
    max: 100_000_000,
    unit: Unit::Count,
};

/// The memory that each of [`MAX_COUNTERS`] may take.
pub const BYTES_PER_COUNTER: u64 = 80;

/// The open client connections, of each protocol.
pub const MAX_CONNECTIONS: Limit = Limit {
    field: "limits.maxConnections",
    default: 4096,
    min: 1,
    max: 1 << 20,
    unit: Unit::Count,
};

/// The largest request, whatever protocol it comes by.
pub const MAX_REQUEST_BYTES: Limit = Limit {
    field: "limits.maxRequestBytes",
    default: 64 * KIB,
    min: KIB,
    max: 16 * KIB * KIB,
    unit: Unit::Bytes,
};
