//! Kafka's CreateAcls API: adds ACL bindings.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for CreateAclsRequest {
    const KEY: i16 = 30;
    const VERSIONS: RangeInclusive<i16> = 1..=3;
    const FLEXIBLE: i16 = 2;
    type Response = CreateAclsResponse;
}

crate::message! {
    /// Adds bindings.
    struct CreateAclsRequest {
        /// The bindings.
        acls: Vec<Acl>,
    }

    /// An ACL binding.
    #[derive(PartialOrd, Ord)]
    struct Acl {
        /// The resource type.
        resource_type: i8,
        /// The resource name, a prefix, or `*`.
        name: String,
        /// The pattern type: literal or prefixed.
        pattern: i8,
        /// `User:NAME`, or `User:*`.
        principal: String,
        /// The client's IP address, or `*`.
        host: String,
        /// The operation.
        operation: i8,
        /// Allow or deny.
        permission: i8,
    }

    /// The results.
    struct CreateAclsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// One entry per binding.
        results: Vec<CreatedAcl>,
    }

    /// The result for one binding.
    struct CreatedAcl {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
    }
}
