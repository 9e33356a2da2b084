//! The numeric settings of a KvStore with their defaults and bounds, in configuration file order.
//! The CRD and the servers share them.

pub use crate::group_limits::MAX_PENDING_REQUESTS;
use crate::{Comparison, Constraint, Limit, Unit};

const KIB: i64 = 1024;
const MIB: i64 = 1024 * KIB;

/// All limits.
pub const LIMITS: [Limit; 8] = [
    SPLIT_BYTES,
    SPLIT_REQUESTS_PER_SECOND,
    MERGE_BYTES,
    REPLACE_AFTER_MS,
    MAX_CONNECTIONS,
    MAX_VALUE_BYTES,
    REQUEST_TIMEOUT_MS,
    MAX_PENDING_REQUESTS,
];

/// Constraints between limits.
pub const CONSTRAINTS: [Constraint; 1] = [Constraint {
    larger: SPLIT_BYTES,
    comparison: Comparison::AtLeastTimes(4),
    smaller: MERGE_BYTES,
    why: "the halves of a split range would merge again",
}];

/// The size at which a range splits. A split moves half of it in one batch while writes wait. With
/// the default CPU request, 32 MiB of small items can take longer than the request timeout.
pub const SPLIT_BYTES: Limit = Limit {
    field: "ranges.splitBytes",
    default: 8 * MIB,
    min: 4 * KIB,
    max: 128 * MIB,
    unit: Unit::Bytes,
};

/// The sustained request rate at which a range splits. 0 turns splits by load off.
pub const SPLIT_REQUESTS_PER_SECOND: Limit = Limit {
    field: "ranges.splitRequestsPerSecond",
    default: 2500,
    min: 0,
    max: 1_000_000,
    unit: Unit::Count,
};

/// The size below which a range merges, in one Raft command. 0 turns merges off.
pub const MERGE_BYTES: Limit = Limit {
    field: "ranges.mergeBytes",
    default: MIB,
    min: 0,
    max: 4 * MIB,
    unit: Unit::Bytes,
};

/// How long a member is unreachable before its replicas are replaced.
pub const REPLACE_AFTER_MS: Limit = Limit {
    field: "ranges.replaceAfterMs",
    default: 300_000,
    min: 1000,
    max: 86_400_000,
    unit: Unit::Milliseconds,
};

/// The open connections of each client port.
pub const MAX_CONNECTIONS: Limit = Limit {
    field: "limits.maxConnections",
    default: 4096,
    min: 1,
    max: 1 << 20,
    unit: Unit::Count,
};

/// The largest value of the HTTP API.
pub const MAX_VALUE_BYTES: Limit = Limit {
    field: "limits.maxValueBytes",
    default: MIB,
    min: 1,
    max: MIB,
    unit: Unit::Bytes,
};

/// How long a request is retried before it fails.
pub const REQUEST_TIMEOUT_MS: Limit = Limit {
    field: "limits.requestTimeoutMs",
    default: 5000,
    min: 100,
    max: 30_000,
    unit: Unit::Milliseconds,
};
