//! Kafka's WriteTxnMarkers API: ends transactions in partitions. Admin clients abort hanging transactions with it.

use std::ops::RangeInclusive;

use super::{CommittedTopic, TopicPartitions};
use crate::frame::Request;

impl Request for WriteTxnMarkersRequest {
    const KEY: i16 = 27;
    const VERSIONS: RangeInclusive<i16> = 1..=1;
    const FLEXIBLE: i16 = 1;
    type Response = WriteTxnMarkersResponse;
}

crate::message! {
    /// Writes markers.
    struct WriteTxnMarkersRequest {
        /// One entry per producer.
        markers: Vec<WritableTxnMarker>,
    }

    /// The marker of one producer.
    struct WritableTxnMarker {
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i16,
        /// Whether to commit.
        commits: bool,
        /// The topics.
        topics: Vec<TopicPartitions>,
        /// The epoch of the transaction coordinator.
        coordinator_epoch: i32,
    }

    /// The results.
    struct WriteTxnMarkersResponse {
        /// One entry per producer.
        markers: Vec<WrittenTxnMarker>,
    }

    /// The results for one producer.
    struct WrittenTxnMarker {
        /// The producer id.
        producer: i64,
        /// The topics.
        topics: Vec<CommittedTopic>,
    }
}

impl WriteTxnMarkersRequest {
    /// The response with this error code for every partition.
    #[must_use]
    pub fn response(&self, error: crate::error::ErrorCode) -> WriteTxnMarkersResponse {
        let markers = self.markers.iter().map(|one| WrittenTxnMarker {
            producer: one.producer,
            topics: CommittedTopic::results(&one.topics, |_, _| error),
        });
        WriteTxnMarkersResponse {
            markers: markers.collect(),
        }
    }
}
