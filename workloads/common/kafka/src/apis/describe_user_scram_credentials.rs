//! Kafka's DescribeUserScramCredentials API: the users and their SCRAM mechanisms.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for DescribeUserScramCredentialsRequest {
    const KEY: i16 = 50;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const FLEXIBLE: i16 = 0;
    type Response = DescribeUserScramCredentialsResponse;
}

crate::message! {
    /// Asks for users.
    struct DescribeUserScramCredentialsRequest {
        /// The users, or null or empty for all.
        users: Option<Vec<UserName>>,
    }

    /// A user.
    struct UserName {
        /// The name.
        name: String,
    }

    /// The users.
    struct DescribeUserScramCredentialsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// One entry per user.
        users: Vec<ScramUser>,
    }

    /// One user.
    struct ScramUser {
        /// The name.
        name: String,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// One entry per mechanism.
        credentials: Vec<ScramCredential>,
    }

    /// One credential.
    struct ScramCredential {
        /// 1 for SHA-256, 2 for SHA-512.
        mechanism: i8,
        /// The PBKDF2 iterations.
        iterations: i32,
    }
}
