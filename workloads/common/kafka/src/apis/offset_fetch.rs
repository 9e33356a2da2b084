//! Kafka's OffsetFetch API: reads the committed offsets of consumer groups.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for OffsetFetchRequest {
    const KEY: i16 = 9;
    const VERSIONS: RangeInclusive<i16> = 1..=9;
    const FLEXIBLE: i16 = 6;
    type Response = OffsetFetchResponse;
}

crate::message! {
    /// Asks for committed offsets.
    struct OffsetFetchRequest {
        /// The group id.
        group: String [..=7],
        /// The partitions; `None` means all (from version 2).
        topics: Option<Vec<TopicPartitions>> [..=7],
        /// The groups of a batched request.
        groups: Vec<OffsetFetchGroup> [8..],
        /// Whether to wait for open transactions.
        is_stable: bool [7..],
    }

    /// A requested group.
    struct OffsetFetchGroup {
        /// The group id.
        group: String,
        /// The member id, in the consumer protocol.
        member: Option<String> [9..],
        /// The member epoch.
        member_epoch: i32 [9..] = -1,
        /// The partitions; `None` means all.
        topics: Option<Vec<TopicPartitions>>,
    }

    /// Partitions of a topic.
    struct TopicPartitions {
        /// The name.
        name: String,
        /// The partition indexes.
        partitions: Vec<i32>,
    }

    /// The committed offsets.
    struct OffsetFetchResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32 [3..],
        /// The topics.
        topics: Vec<OffsetFetchTopicResult> [..=7],
        /// The error code.
        error: ErrorCode [2..=7],
        /// The groups.
        groups: Vec<OffsetFetchGroupResult> [8..],
    }

    /// The committed offsets of one group.
    struct OffsetFetchGroupResult {
        /// The group id.
        group: String,
        /// The topics.
        topics: Vec<OffsetFetchTopicResult>,
        /// The error code.
        error: ErrorCode,
    }

    /// The committed offsets in a topic.
    struct OffsetFetchTopicResult {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<OffsetFetchPartitionResult>,
    }

    /// The committed offset of a partition.
    struct OffsetFetchPartitionResult {
        /// The partition index.
        index: i32,
        /// The next offset to consume, or -1 if none is committed.
        offset: i64 = -1,
        /// The leader epoch of the last consumed record.
        leader_epoch: i32 [5..] = -1,
        /// The client metadata stored with the offset.
        metadata: Option<String>,
        /// The error code.
        error: ErrorCode,
    }
}
