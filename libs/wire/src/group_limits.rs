//! The numeric Raft settings, such as the election timeout, with their defaults and bounds. The CRDs and the servers share them.

use crate::{Comparison, Constraint, Limit, Unit};

const MIB: i64 = 1 << 20;
const MINUTE_MS: i64 = 60_000;
const UNBOUNDED: i64 = i64::MAX;

/// The election timeout. Outside these bounds elections never settle or take too long.
pub const ELECTION_TIMEOUT_MS: Limit = Limit {
    field: "timing.electionTimeoutMs",
    default: 1000,
    min: 50,
    max: 60_000,
    unit: Unit::Milliseconds,
};

/// The leader's heartbeat interval.
pub const HEARTBEAT_INTERVAL_MS: Limit = Limit {
    field: "timing.heartbeatIntervalMs",
    default: 100,
    min: 10,
    max: 10_000,
    unit: Unit::Milliseconds,
};

/// Number of entries that triggers log compaction. Below the minimum, members would snapshot constantly.
pub const COMPACT_AFTER_ENTRIES: Limit = Limit {
    field: "snapshots.compactAfterEntries",
    default: 10_000,
    min: 100,
    max: UNBOUNDED,
    unit: Unit::Count,
};

/// Log size that triggers compaction.
pub const COMPACT_AFTER_BYTES: Limit = Limit {
    field: "snapshots.compactAfterBytes",
    default: 64 * MIB,
    min: MIB,
    max: UNBOUNDED,
    unit: Unit::Bytes,
};

/// Number of entries kept after compaction.
pub const KEEP_ENTRIES: Limit = Limit {
    field: "snapshots.keepEntries",
    default: 5_000,
    min: 0,
    max: UNBOUNDED,
    unit: Unit::Count,
};

/// Maximum bytes of pending writes.
pub const MAX_PENDING_BYTES: Limit = Limit {
    field: "limits.maxPendingBytes",
    default: 64 * MIB,
    min: 1,
    max: u32::MAX as i64,
    unit: Unit::Bytes,
};

/// Maximum number of pending requests.
pub const MAX_PENDING_REQUESTS: Limit = Limit {
    field: "limits.maxPendingRequests",
    default: 10_000,
    min: 1,
    max: i32::MAX as i64,
    unit: Unit::Count,
};

/// The client sessions of the group.
pub const MAX_SESSIONS: Limit = Limit {
    field: "limits.maxSessions",
    default: 10_000,
    min: 1,
    max: i32::MAX as i64,
    unit: Unit::Count,
};

/// How long a session lives after its last write: a shorter one would end between two writes, a longer one outlives
/// every client.
pub const SESSION_LIFETIME_MS: Limit = Limit {
    field: "limits.sessionLifetimeMs",
    default: MINUTE_MS,
    min: 1000,
    max: 24 * 60 * MINUTE_MS,
    unit: Unit::Milliseconds,
};

/// How long a request may take.
pub const REQUEST_TIMEOUT_MS: Limit = Limit {
    field: "limits.requestTimeoutMs",
    default: 5000,
    min: 1,
    max: 10 * MINUTE_MS,
    unit: Unit::Milliseconds,
};

/// How many entries a voter may lag and still be Ready.
pub const LAG_BOUND_ENTRIES: Limit = Limit {
    field: "limits.lagBoundEntries",
    default: 1000,
    min: 1,
    max: UNBOUNDED,
    unit: Unit::Count,
};

/// The free bytes of disk below which client writes are refused.
pub const FREE_SPACE_RESERVE_BYTES: Limit = Limit {
    field: "limits.freeSpaceReserveBytes",
    default: 64 * MIB,
    min: 0,
    max: UNBOUNDED,
    unit: Unit::Bytes,
};

/// A follower must miss several heartbeats, not one, before it calls an election.
pub const ELECTION_TIMEOUT_EXCEEDS_HEARTBEATS: Constraint = Constraint {
    larger: ELECTION_TIMEOUT_MS,
    comparison: Comparison::AtLeastTimes(5),
    smaller: HEARTBEAT_INTERVAL_MS,
    why: "one lost or late heartbeat must not start an election",
};

/// Kept entries count towards the compaction threshold.
pub const COMPACTION_THRESHOLD_EXCEEDS_KEPT: Constraint = Constraint {
    larger: COMPACT_AFTER_ENTRIES,
    comparison: Comparison::Greater,
    smaller: KEEP_ENTRIES,
    why: "compaction cannot keep more entries than the log holds",
};
