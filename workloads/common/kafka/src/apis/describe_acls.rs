//! Kafka's DescribeAcls API: lists the ACL bindings that match a filter.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for DescribeAclsRequest {
    const KEY: i16 = 29;
    const VERSIONS: RangeInclusive<i16> = 1..=3;
    const FLEXIBLE: i16 = 2;
    type Response = DescribeAclsResponse;
}

/// A filter of ACL bindings.
pub type AclFilter = DescribeAclsRequest;

crate::message! {
    /// A filter. A field that is 1 or null matches any value.
    struct DescribeAclsRequest {
        /// The resource type.
        resource_type: i8 = 1,
        /// The resource name.
        name: Option<String>,
        /// The pattern type, or 2 for all patterns that cover the name.
        pattern: i8 = 1,
        /// The principal.
        principal: Option<String>,
        /// The host.
        host: Option<String>,
        /// The operation.
        operation: i8 = 1,
        /// Allow or deny.
        permission: i8 = 1,
    }

    /// The matching bindings.
    struct DescribeAclsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The bindings by resource pattern.
        resources: Vec<AclResource>,
    }

    /// The bindings of one resource pattern.
    struct AclResource {
        /// The resource type.
        resource_type: i8,
        /// The name.
        name: String,
        /// The pattern type.
        pattern: i8,
        /// The entries.
        entries: Vec<AclEntry>,
    }

    /// An access control entry.
    struct AclEntry {
        /// The principal.
        principal: String,
        /// The host.
        host: String,
        /// The operation.
        operation: i8,
        /// Allow or deny.
        permission: i8,
    }
}
