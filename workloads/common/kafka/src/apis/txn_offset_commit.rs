//! Kafka's TxnOffsetCommit API: commits offsets in a transaction. From version 5 it needs no AddOffsetsToTxn.

use std::ops::RangeInclusive;

use super::CommittedTopic;
use crate::frame::Request;

impl Request for TxnOffsetCommitRequest {
    const KEY: i16 = 28;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const FLEXIBLE: i16 = 3;
    type Response = TxnOffsetCommitResponse;
}

crate::message! {
    /// Commits offsets.
    struct TxnOffsetCommitRequest {
        /// The transactional id.
        transaction: String,
        /// The group id.
        group: String,
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i16,
        /// The consumer's generation, or -1.
        generation: i32 [3..] = -1,
        /// The member id.
        member: String [3..],
        /// `group.instance.id` of a static member.
        instance: Option<String> [3..],
        /// The topics.
        topics: Vec<TxnCommitTopic>,
    }

    /// The offsets to commit in a topic.
    struct TxnCommitTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<TxnCommitPartition>,
    }

    /// The offset to commit in a partition.
    struct TxnCommitPartition {
        /// The partition index.
        index: i32,
        /// The next offset to consume.
        offset: i64,
        /// The leader epoch of the last consumed record.
        leader_epoch: i32 [2..] = -1,
        /// Opaque client metadata.
        metadata: Option<String>,
    }

    /// The results per topic.
    struct TxnOffsetCommitResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The topics.
        topics: Vec<CommittedTopic>,
    }
}
