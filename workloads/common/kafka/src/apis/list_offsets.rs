//! ListOffsets: the offset of a time.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for ListOffsetsRequest {
    const KEY: i16 = 2;
    const VERSIONS: RangeInclusive<i16> = 1..=8;
    const FLEXIBLE: i16 = 6;
    type Answer = ListOffsetsAnswer;
}

impl ListOffsetsPartition {
    /// The time that stands for the end of what can be read.
    pub const LATEST: i64 = -1;
    /// The time that stands for the oldest record.
    pub const EARLIEST: i64 = -2;
    /// The time that stands for the record with the newest one (KIP-734).
    pub const NEWEST: i64 = -3;
    /// The time that stands for the oldest record on the broker's own disk (KIP-405).
    pub const EARLIEST_LOCAL: i64 = -4;
}

crate::message! {
    /// Where are these times?
    struct ListOffsetsRequest {
        /// The broker that asks; -1: a client does.
        replica: i32 = -1,
        /// 1: only what is of no open transaction.
        isolation: i8 [2..],
        /// The topics.
        topics: Vec<ListOffsetsTopic>,
    }

    /// Times in a topic.
    struct ListOffsetsTopic {
        /// Its name.
        name: String,
        /// Its partitions.
        partitions: Vec<ListOffsetsPartition>,
    }

    /// A time in a partition.
    struct ListOffsetsPartition {
        /// Its number.
        index: i32,
        /// The epoch of the leader that the client knows; -1: it does not say.
        leader_epoch: i32 [4..] = -1,
        /// The time, in milliseconds since the epoch.
        timestamp: i64,
    }

    /// There.
    struct ListOffsetsAnswer {
        /// How long the client shall wait before it asks again.
        throttle_ms: i32 [2..],
        /// The topics.
        topics: Vec<ListedTopic>,
    }

    /// Offsets in a topic.
    struct ListedTopic {
        /// Its name.
        name: String,
        /// Its partitions.
        partitions: Vec<ListedPartition>,
    }

    /// An offset in a partition: that of the first record of the time or later; -1: there is none.
    struct ListedPartition {
        /// Its number.
        index: i32,
        /// Why it cannot be told.
        error: ErrorCode,
        /// The record's time; -1: it is not a record that was found.
        timestamp: i64 = -1,
        /// The offset.
        offset: i64 = -1,
        /// The epoch of the leader that took the record.
        leader_epoch: i32 [4..] = -1,
    }
}
