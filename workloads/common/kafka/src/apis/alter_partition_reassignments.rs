//! Kafka's AlterPartitionReassignments API: starts and cancels moves of partitions.

use std::ops::RangeInclusive;

use super::ElectedTopic;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for AlterPartitionReassignmentsRequest {
    const KEY: i16 = 45;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const FLEXIBLE: i16 = 0;
    type Response = AlterPartitionReassignmentsResponse;
}

crate::message! {
    /// Changes reassignments.
    struct AlterPartitionReassignmentsRequest {
        /// The timeout in milliseconds.
        timeout_ms: i32,
        /// The topics.
        topics: Vec<ReassignableTopic>,
    }

    /// The changes in a topic.
    struct ReassignableTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<ReassignablePartition>,
    }

    /// The change of one partition.
    struct ReassignablePartition {
        /// The partition index.
        index: i32,
        /// The target replicas, or null to cancel.
        replicas: Option<Vec<i32>>,
    }

    /// The results.
    struct AlterPartitionReassignmentsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The topics.
        topics: Vec<ElectedTopic>,
    }
}
