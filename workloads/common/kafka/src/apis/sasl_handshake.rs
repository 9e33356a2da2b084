//! Kafka's SaslHandshake API: selects a SASL mechanism. After version 0, tokens travel in frames without a header.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for SaslHandshakeRequest {
    const KEY: i16 = 17;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = i16::MAX;
    type Response = SaslHandshakeResponse;
}

crate::message! {
    /// Selects a mechanism.
    struct SaslHandshakeRequest {
        /// Its name.
        mechanism: String,
    }

    /// The result.
    struct SaslHandshakeResponse {
        /// The error code.
        error: ErrorCode,
        /// The enabled mechanisms.
        mechanisms: Vec<String>,
    }
}
