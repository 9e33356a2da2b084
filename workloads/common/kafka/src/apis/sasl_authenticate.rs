//! Kafka's SaslAuthenticate API: exchanges SASL tokens.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for SaslAuthenticateRequest {
    const KEY: i16 = 36;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const FLEXIBLE: i16 = 2;
    type Response = SaslAuthenticateResponse;
}

crate::message! {
    /// A client's message.
    struct SaslAuthenticateRequest {
        /// The token.
        token: Bytes,
    }

    /// The broker's message.
    struct SaslAuthenticateResponse {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The token.
        token: Bytes,
        /// When to authenticate again, or 0 for never.
        session_lifetime_ms: i64 [1..],
    }
}
