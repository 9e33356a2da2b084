//! Kafka's AddPartitionsToTxn API: adds partitions to a transaction. Later versions are only for Kafka's brokers.

use std::ops::RangeInclusive;

use super::{CommittedTopic, TopicPartitions};
use crate::frame::Request;

impl Request for AddPartitionsToTxnRequest {
    const KEY: i16 = 24;
    const VERSIONS: RangeInclusive<i16> = 0..=3;
    const FLEXIBLE: i16 = 3;
    type Response = AddPartitionsToTxnResponse;
}

crate::message! {
    /// Adds partitions.
    struct AddPartitionsToTxnRequest {
        /// The transactional id.
        transaction: String,
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i16,
        /// The topics.
        topics: Vec<TopicPartitions>,
    }

    /// The results per topic.
    struct AddPartitionsToTxnResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The topics.
        topics: Vec<CommittedTopic>,
    }
}
