//! Kafka's FindCoordinator API: locates the coordinator of a consumer group or a transactional id.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for FindCoordinatorRequest {
    const KEY: i16 = 10;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const FLEXIBLE: i16 = 3;
    type Response = FindCoordinatorResponse;
}

impl FindCoordinatorRequest {
    /// The key type of a consumer group.
    pub const GROUP: i8 = 0;
    /// The key type of a transactional id.
    pub const TRANSACTION: i8 = 1;
}

crate::message! {
    /// Asks for the coordinator of one or more keys.
    struct FindCoordinatorRequest {
        /// The group id.
        key: String [..=3],
        /// The key type.
        kind: i8 [1..],
        /// The keys of a batched request.
        keys: Vec<String> [4..],
    }

    /// The coordinators.
    struct FindCoordinatorResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32 [1..],
        /// The error code.
        error: ErrorCode [..=3],
        /// The error message.
        message: Option<String> [1..=3],
        /// The broker id.
        broker: i32 [..=3] = -1,
        /// The advertised host.
        host: String [..=3],
        /// The advertised port.
        port: i32 [..=3] = -1,
        /// One result per key.
        coordinators: Vec<Coordinator> [4..],
    }

    /// The coordinator of one group.
    struct Coordinator {
        /// The group id.
        key: String,
        /// The broker id.
        broker: i32 = -1,
        /// The advertised host.
        host: String,
        /// The advertised port.
        port: i32 = -1,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
    }
}
