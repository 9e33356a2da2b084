//! ElectLeaders: who keeps a partition first leads it again.

use std::ops::RangeInclusive;

use super::OffsetTopic;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for ElectLeadersRequest {
    const KEY: i16 = 43;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const FLEXIBLE: i16 = 2;
    type Answer = ElectLeadersAnswer;
}

impl ElectLeadersRequest {
    /// The first of the replicas.
    pub const PREFERRED: i8 = 0;
    /// Any live replica of a leaderless partition, even one that lacks acknowledged records.
    pub const UNCLEAN: i8 = 1;
}

crate::message! {
    /// Elect.
    struct ElectLeadersRequest {
        /// Whom: the first replica, or anybody, whatever is lost by that.
        kind: i8 [1..],
        /// Where; none: everywhere.
        topics: Option<Vec<OffsetTopic>>,
        /// How long the client waits.
        timeout_ms: i32,
    }

    /// Done.
    struct ElectLeadersAnswer {
        /// How long the client shall wait before it asks again.
        throttle_ms: i32,
        /// Why nobody was elected.
        error: ErrorCode [1..],
        /// The topics.
        topics: Vec<ElectedTopic>,
    }

    /// Partitions of a topic.
    struct ElectedTopic {
        /// Its name.
        name: String,
        /// Its partitions.
        partitions: Vec<ElectedPartition>,
    }

    /// What became of a partition.
    struct ElectedPartition {
        /// Its number.
        index: i32,
        /// Why nobody else leads it.
        error: ErrorCode,
        /// The same in words.
        message: Option<String>,
    }
}
