//! Kafka's OffsetCommit API: stores the offsets of a consumer group.

use std::ops::RangeInclusive;

use super::TopicPartitions;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for OffsetCommitRequest {
    const KEY: i16 = 8;
    const VERSIONS: RangeInclusive<i16> = 2..=9;
    const FLEXIBLE: i16 = 8;
    type Response = OffsetCommitResponse;
}

impl CommittedTopic {
    /// The results for these partitions, given each one's error code.
    pub fn results(
        topics: &[TopicPartitions],
        mut error: impl FnMut(&str, i32) -> ErrorCode,
    ) -> Vec<Self> {
        let results = topics.iter().map(|TopicPartitions { name, partitions }| {
            let partitions = partitions.iter().map(|&index| CommittedPartition {
                index,
                error: error(name, index),
            });
            Self {
                name: name.clone(),
                partitions: partitions.collect(),
            }
        });
        results.collect()
    }
}

crate::message! {
    /// Commits offsets.
    struct OffsetCommitRequest {
        /// The group id.
        group: String,
        /// The member's generation, or -1 for a consumer without group membership.
        generation: i32 = -1,
        /// The member id.
        member: String,
        /// `group.instance.id` of a static member.
        instance: Option<String> [7..],
        /// The offset retention time in milliseconds.
        retention_ms: i64 [2..=4] = -1,
        /// The topics.
        topics: Vec<CommitTopic>,
    }

    /// The offsets to commit in a topic.
    struct CommitTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<CommitPartition>,
    }

    /// The offset to commit in a partition.
    struct CommitPartition {
        /// The partition index.
        index: i32,
        /// The next offset to consume.
        offset: i64,
        /// The leader epoch of the last consumed record.
        leader_epoch: i32 [6..] = -1,
        /// Opaque client metadata, stored with the offset.
        metadata: Option<String>,
    }

    /// The results per topic.
    struct OffsetCommitResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32 [3..],
        /// The topics.
        topics: Vec<CommittedTopic>,
    }

    /// The result for one topic.
    struct CommittedTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<CommittedPartition>,
    }

    /// The result for one partition.
    struct CommittedPartition {
        /// The partition index.
        index: i32,
        /// The error code.
        error: ErrorCode,
    }
}
