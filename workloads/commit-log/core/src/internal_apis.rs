//! Requests that only brokers send, for backups, declarations and the HTTP API. They are relayed
//! like Kafka requests and are not advertised.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quorate_kafka::{ErrorCode, Request};

use crate::cluster::LogEnd;
use crate::security::{Access, Authorize, Decision};

macro_rules! internal_api {
    ($key:literal, $request:ty, $response:ty) => {
        impl Request for $request {
            const KEY: i16 = $key;
            const VERSIONS: RangeInclusive<i16> = 0..=0;
            const FLEXIBLE: i16 = 0;
            type Response = $response;
        }

        impl Authorize for $request {
            fn authorize(&mut self, access: &Access, _: i16) -> Decision<$response> {
                assert!(access.identity().is_broker, "clients cannot reach it");
                Decision::Allow
            }
        }
    };
}

internal_api!(10_000, CompactRequest, ErrorCode);
internal_api!(10_001, PauseRequest, PauseResponse);
internal_api!(10_002, DescribeLogsRequest, Vec<LogDescription>);
internal_api!(10_003, DeclarationsVersionRequest, i64);
internal_api!(10_004, SalvageRequest, ErrorCode);

quorate_kafka::message! {
    /// Compacts the receiver's replicas of a topic, whatever their dirty ratio.
    struct CompactRequest {
        /// The topic id.
        topic: u128,
    }

    /// Asks a leader to truncate its corrupt log at the damage.
    struct SalvageRequest {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
    }

    /// Asks for the version of the receiver's declarations.
    struct DeclarationsVersionRequest {}

    /// Begins, renews or ends a backup's pause of transaction markers and of compaction.
    struct PauseRequest {
        /// A random id of the pause.
        pause: i64,
        /// Whether it begins. A pause that has been interrupted cannot be renewed.
        begins: bool,
        /// How long the markers of later decisions wait. It is not renewed; 0 ends it.
        markers_ms: i64,
        /// How long no compaction starts.
        compaction_ms: i64,
    }

    /// The state of a pause when the request arrived.
    struct PauseResponse {
        /// The coordinator epoch of each transaction partition that has been paused throughout, and
        /// whose earlier decisions have all their markers.
        drained: BTreeMap<i32, i32>,
    }

    /// Asks a leader about its logs.
    struct DescribeLogsRequest {
        /// The id of the backup's pause.
        pause: i64,
        /// The logs.
        logs: Vec<LogQuery>,
    }

    /// One log.
    struct LogQuery {
        /// The topic id.
        topic: u128,
        /// The partition index.
        index: i32,
        /// The current leader epoch.
        leader_epoch: i32,
        /// Earlier ends of the log, to check for truncation.
        ends: Vec<LogEnd>,
    }

    /// A leader's log.
    struct LogDescription {
        /// The error code.
        error: ErrorCode,
        /// The log start offset.
        start: i64,
        /// The high watermark.
        committed: LogEnd,
        /// The size of its segments.
        bytes: i64,
        /// Tombstones below this offset may have been removed.
        tombstone_horizon: i64,
        /// Whether the topic has `cleanup.policy=compact`.
        is_compacted: bool,
        /// Whether the broker has started no compaction since the pause began.
        is_paused: bool,
        /// The requested ends that an unclean election has truncated.
        diverged: Vec<LogEnd>,
    }
}
