//! Kafka's ListPartitionReassignments API: the partitions that are being moved.

use std::ops::RangeInclusive;

use super::TopicPartitions;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for ListPartitionReassignmentsRequest {
    const KEY: i16 = 46;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const FLEXIBLE: i16 = 0;
    type Response = ListPartitionReassignmentsResponse;
}

crate::message! {
    /// Lists reassignments.
    struct ListPartitionReassignmentsRequest {
        /// The timeout in milliseconds.
        timeout_ms: i32,
        /// The partitions, or null for all.
        topics: Option<Vec<TopicPartitions>>,
    }

    /// The reassignments.
    struct ListPartitionReassignmentsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The topics.
        topics: Vec<TopicReassignment>,
    }

    /// The reassignments in a topic.
    struct TopicReassignment {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<PartitionReassignment>,
    }

    /// The reassignment of one partition.
    struct PartitionReassignment {
        /// The partition index.
        index: i32,
        /// All current replicas.
        replicas: Vec<i32>,
        /// The new replicas.
        adding: Vec<i32>,
        /// The replicas that will be removed.
        removing: Vec<i32>,
    }
}
