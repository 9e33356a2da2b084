//! Kafka's DeleteAcls API: deletes the ACL bindings that match filters.

use std::ops::RangeInclusive;

use super::AclFilter;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for DeleteAclsRequest {
    const KEY: i16 = 31;
    const VERSIONS: RangeInclusive<i16> = 1..=3;
    const FLEXIBLE: i16 = 2;
    type Response = DeleteAclsResponse;
}

crate::message! {
    /// Deletes bindings.
    struct DeleteAclsRequest {
        /// The filters.
        filters: Vec<AclFilter>,
    }

    /// The results.
    struct DeleteAclsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// One entry per filter.
        results: Vec<DeletedAcls>,
    }

    /// The result for one filter.
    struct DeletedAcls {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The deleted bindings.
        acls: Vec<DeletedAcl>,
    }

    /// A deleted binding.
    struct DeletedAcl {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The resource type.
        resource_type: i8,
        /// The name.
        name: String,
        /// The pattern type.
        pattern: i8,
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
