//! Kafka's AlterClientQuotas API: sets and removes quotas.

use std::ops::RangeInclusive;

use super::QuotaComponent;
use crate::error::ErrorCode;
use crate::frame::Request;
use crate::value::Float64;

impl Request for AlterClientQuotasRequest {
    const KEY: i16 = 49;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = 1;
    type Response = AlterClientQuotasResponse;
}

crate::message! {
    /// Changes quotas.
    struct AlterClientQuotasRequest {
        /// One entry per entity.
        entries: Vec<QuotaAlteration>,
        /// Validate without applying.
        validate_only: bool,
    }

    /// The changes for one entity.
    struct QuotaAlteration {
        /// The entity.
        entity: Vec<QuotaComponent>,
        /// The changes.
        operations: Vec<QuotaOperation>,
    }

    /// The change of one quota.
    struct QuotaOperation {
        /// The name.
        name: String,
        /// The new value.
        value: Float64,
        /// Whether to remove it instead.
        removes: bool,
    }

    /// The results.
    struct AlterClientQuotasResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// One entry per entity.
        entries: Vec<AlteredQuota>,
    }

    /// The result for one entity.
    struct AlteredQuota {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The entity.
        entity: Vec<QuotaComponent>,
    }
}
