//! AlterConfigs: replaces all configs of a topic.

use std::ops::RangeInclusive;

use super::NewSetting;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for AlterConfigsRequest {
    const KEY: i16 = 33;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const FLEXIBLE: i16 = 2;
    type Answer = AlterConfigsAnswer;
}

crate::message! {
    /// Sets these configs and resets all others to their defaults.
    struct AlterConfigsRequest {
        /// The config resources.
        resources: Vec<ReplacedResource>,
        /// Validate the request without applying it.
        only_validates: bool,
    }

    /// A config resource: a topic or a broker.
    struct ReplacedResource {
        /// The resource type: topic or broker.
        kind: i8,
        /// The name.
        name: String,
        /// The configs.
        settings: Vec<NewSetting>,
    }

    /// The response to AlterConfigs and IncrementalAlterConfigs.
    struct AlterConfigsAnswer {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The config resources.
        resources: Vec<AlteredResource>,
    }

    /// The result for one resource.
    struct AlteredResource {
        /// The error code.
        error: ErrorCode,
        /// The error message.
        message: Option<String>,
        /// The resource type: topic or broker.
        kind: i8,
        /// The name.
        name: String,
    }
}
