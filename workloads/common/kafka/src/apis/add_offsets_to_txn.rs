//! Kafka's AddOffsetsToTxn API: adds a group's offsets partition to a transaction.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for AddOffsetsToTxnRequest {
    const KEY: i16 = 25;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const FLEXIBLE: i16 = 3;
    type Response = AddOffsetsToTxnResponse;
}

crate::message! {
    /// Adds a group.
    struct AddOffsetsToTxnRequest {
        /// The transactional id.
        transaction: String,
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i16,
        /// The group id.
        group: String,
    }

    /// The result.
    struct AddOffsetsToTxnResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
    }
}
