//! The numeric settings of a Cache with their defaults and bounds, in configuration file order. The CRD and the servers share
//! them.

use crate::{Comparison, Constraint, Limit, Unit};

const KIB: i64 = 1024;
const MIB: i64 = 1024 * KIB;

/// All limits.
pub const LIMITS: [Limit; 5] = [
    MAX_CLIENTS,
    MAX_KEY_BYTES,
    MAX_VALUE_BYTES,
    MAX_REQUEST_BYTES,
    MAX_OUTPUT_BYTES,
];

/// The memory limit, including the overhead of tables and connections. The spec states it as a quantity.
pub const MEMORY_BYTES: Limit = Limit {
    field: "memoryBytes",
    default: 256 * MIB,
    min: 32 * MIB,
    max: i64::MAX,
    unit: Unit::Bytes,
};

/// Memory must hold several values of the maximum size.
pub const VALUES_FIT: Constraint = Constraint {
    larger: MEMORY_BYTES,
    comparison: Comparison::AtLeastTimes(4),
    smaller: MAX_VALUE_BYTES,
    why: "one value could evict all others",
};

/// The open client connections.
pub const MAX_CLIENTS: Limit = Limit {
    field: "limits.maxClients",
    default: 10_000,
    min: 1,
    max: 1 << 20,
    unit: Unit::Count,
};

/// The longest key: each is held in memory whole, beside its value.
pub const MAX_KEY_BYTES: Limit = Limit {
    field: "limits.maxKeyBytes",
    default: 64 * KIB,
    min: 1,
    max: MIB,
    unit: Unit::Bytes,
};

/// The largest value.
pub const MAX_VALUE_BYTES: Limit = Limit {
    field: "limits.maxValueBytes",
    default: 8 * MIB,
    min: 1,
    max: 512 * MIB,
    unit: Unit::Bytes,
};

/// Maximum size of an incomplete command.
pub const MAX_REQUEST_BYTES: Limit = Limit {
    field: "limits.maxRequestBytes",
    default: 16 * MIB,
    min: 64 * KIB,
    max: 1024 * MIB,
    unit: Unit::Bytes,
};

/// Maximum size of a client's output buffer.
pub const MAX_OUTPUT_BYTES: Limit = Limit {
    field: "limits.maxOutputBytes",
    default: 1024 * MIB,
    min: 64 * KIB,
    max: 1024 * MIB,
    unit: Unit::Bytes,
};
