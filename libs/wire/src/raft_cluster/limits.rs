//! The numeric settings of a RaftCluster with their defaults and bounds, in configuration file order. The CRD and the servers
//! share them.

pub use crate::group_limits::*;
use crate::{Comparison, Constraint, Limit, Unit};

const KIB: i64 = 1024;
const MIB: i64 = 1024 * KIB;

/// An entry is copied to every member in one message, and held in memory meanwhile.
const MAX_BODY_BYTES: i64 = 8 * MIB;

/// The limits that every configuration file has.
pub const LIMITS: [Limit; 17] = [
    ELECTION_TIMEOUT_MS,
    HEARTBEAT_INTERVAL_MS,
    COMPACT_AFTER_ENTRIES,
    KEEP_ENTRIES,
    MAX_KEY_BYTES,
    MAX_VALUE_BYTES,
    MAX_BATCH_OPERATIONS,
    MAX_BATCH_BYTES,
    MAX_PAGE_ENTRIES,
    MAX_PENDING_BYTES,
    MAX_PENDING_REQUESTS,
    MAX_CONNECTIONS,
    MAX_SESSIONS,
    SESSION_LIFETIME_MS,
    REQUEST_TIMEOUT_MS,
    LAG_BOUND_ENTRIES,
    FREE_SPACE_RESERVE_BYTES,
];

/// Constraints between limits.
pub const CONSTRAINTS: [Constraint; 4] = [
    ELECTION_TIMEOUT_EXCEEDS_HEARTBEATS,
    COMPACTION_THRESHOLD_EXCEEDS_KEPT,
    room_for(MAX_VALUE_BYTES),
    room_for(MAX_BATCH_BYTES),
];

/// The largest allowed request must fit into the pending-write budget.
const fn room_for(largest: Limit) -> Constraint {
    Constraint {
        larger: MAX_PENDING_BYTES,
        comparison: Comparison::AtLeastTimes(1),
        smaller: largest,
        why: "the largest request that is allowed could never be written",
    }
}

/// The longest key: it is in the head of every request for it.
pub const MAX_KEY_BYTES: Limit = Limit {
    field: "limits.maxKeyBytes",
    default: 4 * KIB,
    min: 1,
    max: 32 * KIB,
    unit: Unit::Bytes,
};

/// The largest value.
pub const MAX_VALUE_BYTES: Limit = Limit {
    field: "limits.maxValueBytes",
    default: MIB,
    min: 1,
    max: MAX_BODY_BYTES,
    unit: Unit::Bytes,
};

/// The conditions and the operations of a batch, each.
pub const MAX_BATCH_OPERATIONS: Limit = Limit {
    field: "limits.maxBatchOperations",
    default: 128,
    min: 1,
    max: 10_000,
    unit: Unit::Count,
};

/// The largest body of a batch.
pub const MAX_BATCH_BYTES: Limit = Limit {
    field: "limits.maxBatchBytes",
    default: 4 * MIB,
    min: 1,
    max: MAX_BODY_BYTES,
    unit: Unit::Bytes,
};

/// The entries of a page.
pub const MAX_PAGE_ENTRIES: Limit = Limit {
    field: "limits.maxPageEntries",
    default: 1000,
    min: 1,
    max: 100_000,
    unit: Unit::Count,
};

/// The open client connections.
pub const MAX_CONNECTIONS: Limit = Limit {
    field: "limits.maxConnections",
    default: 4096,
    min: 1,
    max: 1 << 20,
    unit: Unit::Count,
};

/// The settings that a member gets only if the spec has them.
pub const OPTIONAL_LIMITS: [Limit; 5] = [
    HASH_CHECK_INTERVAL_MS,
    HISTORY_MAX_BYTES,
    AUTH_TOKEN_TTL_MS,
    HISTORY_RETENTION_MS,
    PROGRESS_NOTIFY_INTERVAL_MS,
];

/// How long past revisions are kept. 0 means no limit.
pub const HISTORY_RETENTION_MS: Limit = Limit {
    field: "history.retentionMs",
    default: 3_600_000,
    min: 0,
    max: 365 * 86_400_000,
    unit: Unit::Milliseconds,
};

/// The interval of progress notifications on an idle etcd watch. The default is kubeadm's.
pub const PROGRESS_NOTIFY_INTERVAL_MS: Limit = Limit {
    field: "etcd.progressNotifyIntervalMs",
    default: 5000,
    min: 100,
    max: 3_600_000,
    unit: Unit::Milliseconds,
};

/// How long a token from etcd's `Authenticate` is valid. The default is etcd's.
pub const AUTH_TOKEN_TTL_MS: Limit = Limit {
    field: "etcd.authTokenTtlMs",
    default: 300_000,
    min: 1000,
    max: 365 * 86_400_000,
    unit: Unit::Milliseconds,
};

/// The size of the history above which it is compacted early. 0 means no limit.
pub const HISTORY_MAX_BYTES: Limit = Limit {
    field: "history.maxBytes",
    default: 256 * MIB,
    min: 0,
    max: i64::MAX,
    unit: Unit::Bytes,
};

/// How often the members compare hashes of their data.
pub const HASH_CHECK_INTERVAL_MS: Limit = Limit {
    field: "timing.hashCheckIntervalMs",
    default: 3_600_000,
    min: 1000,
    max: 365 * 86_400_000,
    unit: Unit::Milliseconds,
};
