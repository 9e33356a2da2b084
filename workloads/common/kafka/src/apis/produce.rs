//! Kafka's Produce API: appends record batches and acknowledges them according to `acks`.
//!
//! From version 12 a transactional batch adds its partition to the transaction (KIP-890).

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for ProduceRequest {
    const KEY: i16 = 0;
    const VERSIONS: RangeInclusive<i16> = 3..=12;
    const FLEXIBLE: i16 = 9;
    type Response = ProduceResponse;
}

impl ProduceRequest {
    /// A request with one batch and `acks=all`.
    #[must_use]
    pub fn single(topic: &str, index: i32, batch: Vec<u8>, timeout_ms: i32) -> Self {
        let partitions = vec![ProducePartition {
            index,
            records: Some(batch.into()),
        }];
        Self {
            transaction: None,
            acks: -1,
            timeout_ms,
            topics: vec![ProduceTopic {
                name: topic.into(),
                partitions,
            }],
        }
    }
}

impl ProduceResponse {
    /// The base offset of the first batch.
    ///
    /// # Errors
    /// That batch failed.
    pub fn base_offset(&self) -> Result<i64, ErrorCode> {
        let first = self
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .next()
            .ok_or(ErrorCode::INVALID_REQUEST)?;
        (first.error == ErrorCode::NONE)
            .then_some(first.base_offset)
            .ok_or(first.error)
    }
}

crate::message! {
    /// Appends batches.
    struct ProduceRequest {
        /// The transactional id.
        transaction: Option<String>,
        /// Required acknowledgements: 0 for none (no response), 1 for the leader, -1 for the whole ISR.
        acks: i16,
        /// How long to wait for the acknowledgements, in milliseconds.
        timeout_ms: i32,
        /// The data per topic.
        topics: Vec<ProduceTopic>,
    }

    /// The data for a topic.
    struct ProduceTopic {
        /// The name.
        name: String,
        /// The data per partition.
        partitions: Vec<ProducePartition>,
    }

    /// The data for a partition.
    struct ProducePartition {
        /// The partition index.
        index: i32,
        /// One batch.
        records: Option<Bytes>,
    }

    /// The results per topic.
    struct ProduceResponse {
        /// The topics.
        topics: Vec<ProducedTopic>,
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
    }

    /// The result for one topic.
    struct ProducedTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<ProducedPartition>,
    }

    /// The result for one partition.
    struct ProducedPartition {
        /// The partition index.
        index: i32,
        /// The error code.
        error: ErrorCode,
        /// The offset of its first record.
        base_offset: i64 = -1,
        /// The log append time, or -1 if the topic uses `CreateTime`.
        append_time: i64 = -1,
        /// The log start offset.
        log_start: i64 [5..] = -1,
        /// The records that caused the batch to be rejected.
        record_errors: Vec<RecordError> [8..],
        /// The error message.
        message: Option<String> [8..],
    }

    /// A record that caused its batch to be rejected.
    struct RecordError {
        /// The record's index in the batch.
        index: i32,
        /// The error message.
        message: Option<String>,
    }
}
