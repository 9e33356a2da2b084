//! Kafka's AlterReplicaLogDirs API: chooses the log directories of a broker's replicas.

use std::ops::RangeInclusive;

use super::{CommittedTopic, TopicPartitions};
use crate::frame::Request;

impl Request for AlterReplicaLogDirsRequest {
    const KEY: i16 = 34;
    const VERSIONS: RangeInclusive<i16> = 1..=2;
    const FLEXIBLE: i16 = 2;
    type Response = AlterReplicaLogDirsResponse;
}

crate::message! {
    /// Asks to place replicas in log directories.
    struct AlterReplicaLogDirsRequest {
        /// One entry per log directory.
        dirs: Vec<ReplicaLogDir>,
    }

    /// The replicas for one log directory.
    struct ReplicaLogDir {
        /// Its path.
        path: String,
        /// The partitions.
        topics: Vec<TopicPartitions>,
    }

    /// The result per partition.
    struct AlterReplicaLogDirsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The topics.
        topics: Vec<CommittedTopic>,
    }
}
