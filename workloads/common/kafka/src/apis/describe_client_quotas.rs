//! Kafka's DescribeClientQuotas API: lists the quotas of users and client ids.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;
use crate::value::Float64;

impl Request for DescribeClientQuotasRequest {
    const KEY: i16 = 48;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = 1;
    type Response = DescribeClientQuotasResponse;
}

crate::message! {
    /// Lists quotas.
    struct DescribeClientQuotasRequest {
        /// The conditions, which must all hold.
        components: Vec<QuotaFilter>,
        /// Whether entities with other components are left out.
        is_strict: bool,
    }

    /// A condition on one component.
    struct QuotaFilter {
        /// `user` or `client-id`.
        kind: String,
        /// 0 for the name, 1 for the default, 2 for any.
        match_type: i8,
        /// The name.
        name: Option<String>,
    }

    /// The matching quotas.
    struct DescribeClientQuotasResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// One entry per entity.
        entries: Option<Vec<DescribedQuota>>,
    }

    /// The quotas of one entity.
    struct DescribedQuota {
        /// The entity.
        entity: Vec<QuotaComponent>,
        /// The quotas.
        values: Vec<QuotaValue>,
    }

    /// A component of an entity.
    #[derive(PartialOrd, Ord)]
    struct QuotaComponent {
        /// `user` or `client-id`.
        kind: String,
        /// The name, or null for the default.
        name: Option<String>,
    }

    /// One quota.
    struct QuotaValue {
        /// The name.
        name: String,
        /// The value.
        value: Float64,
    }
}
