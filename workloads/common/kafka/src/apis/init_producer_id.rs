//! Kafka's InitProducerId API: gives an idempotent producer its id and epoch.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for InitProducerIdRequest {
    const KEY: i16 = 22;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const FLEXIBLE: i16 = 2;
    type Response = InitProducerIdResponse;
}

crate::message! {
    /// Asks for a producer id.
    struct InitProducerIdRequest {
        /// The transactional id.
        transaction: Option<String>,
        /// The transaction timeout in milliseconds.
        transaction_timeout_ms: i32,
        /// The current producer id, or -1.
        producer: i64 [3..] = -1,
        /// The current producer epoch.
        epoch: i16 [3..] = -1,
    }

    /// The allocated producer id.
    struct InitProducerIdResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The producer id.
        producer: i64 = -1,
        /// The producer epoch.
        epoch: i16 = -1,
    }
}
