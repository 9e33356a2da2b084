//! Kafka's DescribeQuorum API: the state of the metadata Raft group.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for DescribeQuorumRequest {
    const KEY: i16 = 55;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = 0;
    type Response = DescribeQuorumResponse;
}

crate::message! {
    /// Asks for the quorum.
    struct DescribeQuorumRequest {
        /// The topics.
        topics: Vec<QuorumRequestTopic>,
    }

    /// The metadata topic.
    struct QuorumRequestTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<QuorumRequestPartition>,
    }

    /// Its partition.
    struct QuorumRequestPartition {
        /// The partition index.
        index: i32,
    }

    /// The quorum.
    struct DescribeQuorumResponse {
        /// The error code.
        error: ErrorCode,
        /// The topics.
        topics: Vec<QuorumTopic>,
    }

    /// The metadata topic.
    struct QuorumTopic {
        /// The name.
        name: String,
        /// The partitions.
        partitions: Vec<Quorum>,
    }

    /// The state of the group.
    struct Quorum {
        /// The partition index.
        index: i32,
        /// The error code.
        error: ErrorCode,
        /// The leader's broker id.
        leader: i32,
        /// The term.
        leader_epoch: i32,
        /// The commit index.
        high_watermark: i64,
        /// The voters.
        voters: Vec<QuorumReplica>,
        /// The learners.
        observers: Vec<QuorumReplica>,
    }

    /// A member of the group.
    struct QuorumReplica {
        /// Its broker id.
        id: i32,
        /// The end of its log, or -1.
        end: i64,
        /// When it last fetched, or -1.
        fetched_at: i64 [1..] = -1,
        /// When it was last caught up, or -1.
        caught_up_at: i64 [1..] = -1,
    }
}
