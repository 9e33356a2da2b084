//! Kafka's DescribeProducers API: the idempotent and transactional producers that partitions know.

use std::ops::RangeInclusive;

use super::TopicPartitions;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for DescribeProducersRequest {
    const KEY: i16 = 61;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const FLEXIBLE: i16 = 0;
    type Response = DescribeProducersResponse;
}

crate::message! {
    /// Asks for the producers of partitions.
    struct DescribeProducersRequest {
        /// The topics.
        topics: Vec<TopicPartitions>,
    }

    /// The producers per topic.
    struct DescribeProducersResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The topics.
        topics: Vec<ProducersTopic>,
    }

    /// The producers of a topic.
    struct ProducersTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<ProducersPartition>,
    }

    /// The producers of a partition.
    struct ProducersPartition {
        /// The partition index.
        index: i32,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The producers.
        producers: Vec<ActiveProducer>,
    }

    /// One producer's state.
    struct ActiveProducer {
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i32,
        /// The last sequence number, or -1.
        last_sequence: i32,
        /// When it last wrote.
        last_timestamp: i64,
        /// The coordinator epoch of its last marker, or -1.
        coordinator_epoch: i32,
        /// The first offset of its open transaction, or -1.
        transaction_start: i64,
    }
}
