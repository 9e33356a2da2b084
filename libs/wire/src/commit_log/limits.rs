//! The numeric settings of a CommitLog with their defaults and bounds, in configuration file order. The CRD and the servers share
//! them.

use crate::{Limit, Unit};

const KIB: i64 = 1024;
const MIB: i64 = 1024 * KIB;
const MINUTE: i64 = 60_000;

/// The free bytes of disk below which a broker refuses produced records.
pub const PRODUCER_RESERVE_BYTES: i64 = 128 << 20;

/// All limits.
pub const LIMITS: [Limit; 6] = [
    PARTITIONS,
    RETENTION_MS,
    PARTITIONS_PER_BROKER,
    MAX_CLIENTS,
    MAX_REQUEST_BYTES,
    MAX_FETCH_BYTES,
];

/// Default number of partitions of a topic.
pub const PARTITIONS: Limit = Limit {
    field: "topics.partitions",
    default: 4,
    min: 1,
    max: 1000,
    unit: Unit::Count,
};

/// Default retention time of a topic.
pub const RETENTION_MS: Limit = Limit {
    field: "topics.retentionMs",
    default: 7 * 24 * 60 * MINUTE,
    min: MINUTE,
    max: i64::MAX,
    unit: Unit::Milliseconds,
};

/// Maximum partitions per broker. Each uses open files and memory.
pub const PARTITIONS_PER_BROKER: Limit = Limit {
    field: "limits.partitionsPerBroker",
    default: 1000,
    min: 16,
    max: 10_000,
    unit: Unit::Count,
};

/// Maximum number of client connections.
pub const MAX_CLIENTS: Limit = Limit {
    field: "limits.maxClients",
    default: 10_000,
    min: 1,
    max: 1 << 20,
    unit: Unit::Count,
};

/// Maximum size of a request.
pub const MAX_REQUEST_BYTES: Limit = Limit {
    field: "limits.maxRequestBytes",
    default: 16 * MIB,
    min: 64 * KIB,
    max: 1024 * MIB,
    unit: Unit::Bytes,
};

/// Maximum size of the records in a fetch response.
pub const MAX_FETCH_BYTES: Limit = Limit {
    field: "limits.maxFetchBytes",
    default: 16 * MIB,
    min: 64 * KIB,
    max: 1024 * MIB,
    unit: Unit::Bytes,
};

/// Maximum number of series in each offset metric. It is not in [`LIMITS`]: brokers before 0.6.0
/// reject the key, so the operator writes it only if it is set.
pub const MAX_OFFSET_SERIES: Limit = Limit {
    field: "limits.maxOffsetSeries",
    default: 1000,
    min: 0,
    max: 50_000,
    unit: Unit::Count,
};
