//! Kafka's EndTxn API: commits or aborts a transaction. From version 5 it also bumps the producer epoch (KIP-890).

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for EndTxnRequest {
    const KEY: i16 = 26;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const FLEXIBLE: i16 = 3;
    type Response = EndTxnResponse;
}

crate::message! {
    /// Ends a transaction.
    struct EndTxnRequest {
        /// The transactional id.
        transaction: String,
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i16,
        /// Whether to commit.
        commits: bool,
    }

    /// The result, and the identity for the next transaction.
    struct EndTxnResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The producer id.
        producer: i64 [5..] = -1,
        /// The producer epoch.
        epoch: i16 [5..] = -1,
    }
}
