//! Fetch: batches from an offset on. The first one holds the offset, and may begin before it. Sessions (7 on) are a client's to
//! ask for and the broker's to grant: an answer with session 0 grants none.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for FetchRequest {
    const KEY: i16 = 1;
    const VERSIONS: RangeInclusive<i16> = 4..=15;
    const FLEXIBLE: i16 = 12;
    type Answer = FetchAnswer;
}

crate::message! {
    /// Give me what follows.
    struct FetchRequest {
        /// The broker that asks; -1: a client does.
        replica: i32 [..=14] = -1,
        /// How long to wait for `min_bytes`.
        max_wait_ms: i32,
        /// As long as there is less, there is no hurry.
        min_bytes: i32,
        /// No more than that, unless the first batch is larger.
        max_bytes: i32,
        /// 1: only what is of no open or given up transaction.
        isolation: i8,
        /// The session.
        session: i32 [7..],
        /// The number of this request in it; -1: there is no session, and none is wanted.
        session_epoch: i32 [7..] = -1,
        /// From where.
        topics: Vec<FetchTopic>,
        /// What leaves the session.
        forgotten: Vec<ForgottenTopic> [7..],
        /// The zone of the client.
        rack: String [11..],
    }

    /// Places in a topic.
    struct FetchTopic {
        /// Its name.
        name: String [..=12],
        /// The topic id.
        id: u128 [13..],
        /// Its partitions.
        partitions: Vec<FetchPartition>,
    }

    /// A place in a partition.
    struct FetchPartition {
        /// The partition's number.
        index: i32,
        /// The epoch of the leader that the client knows; -1: it does not say.
        leader_epoch: i32 [9..] = -1,
        /// The offset.
        offset: i64,
        /// The epoch of the last batch that the asker has; -1: it does not say.
        last_epoch: i32 [12..] = -1,
        /// The oldest offset that a replica has.
        log_start: i64 [5..] = -1,
        /// No more than that of this partition.
        max_bytes: i32,
    }

    /// Partitions that leave a session.
    struct ForgottenTopic {
        /// Their topic.
        name: String [..=12],
        /// The topic id.
        id: u128 [13..],
        /// Their numbers.
        partitions: Vec<i32>,
    }

    /// Here it is.
    struct FetchAnswer {
        /// How long the client shall wait before it asks again.
        throttle_ms: i32,
        /// Why nothing was looked at.
        error: ErrorCode [7..],
        /// The session; 0: there is none.
        session: i32 [7..],
        /// The topics.
        topics: Vec<FetchedTopic>,
    }

    /// What there is of a topic.
    struct FetchedTopic {
        /// Its name.
        name: String [..=12],
        /// The topic id.
        id: u128 [13..],
        /// Its partitions.
        partitions: Vec<FetchedPartition>,
    }

    /// What there is of a partition.
    struct FetchedPartition {
        /// Its number.
        index: i32,
        /// Why there is nothing.
        error: ErrorCode,
        /// Every record below this offset is on all replicas that are in sync.
        high_watermark: i64 = -1,
        /// No transaction is open below this offset.
        last_stable: i64 = -1,
        /// The oldest offset.
        log_start: i64 [5..] = -1,
        /// Transactions among the records that were given up.
        aborted: Option<Vec<AbortedTransaction>>,
        /// A replica that is nearer to the client.
        preferred_replica: i32 [11..] = -1,
        /// The batches.
        records: Option<Bytes>,
    }

    /// A transaction that was given up.
    struct AbortedTransaction {
        /// Whose it was.
        producer: i64,
        /// Where it began.
        first_offset: i64,
    }
}
