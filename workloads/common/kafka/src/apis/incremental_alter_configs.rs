//! Kafka's IncrementalAlterConfigs API: changes individual configs of a topic.

use std::ops::RangeInclusive;

use super::AlterConfigsResponse;
use crate::frame::Request;

impl Request for IncrementalAlterConfigsRequest {
    const KEY: i16 = 44;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = 1;
    type Response = AlterConfigsResponse;
}

impl AlterConfigOp {
    /// Sets the value.
    pub const SET: i8 = 0;
    /// Resets the config to its default.
    pub const DELETE: i8 = 1;
    /// Appends to a list.
    pub const APPEND: i8 = 2;
    /// Removes items from a list.
    pub const SUBTRACT: i8 = 3;
}

crate::message! {
    /// Changes the named configs and keeps the others.
    struct IncrementalAlterConfigsRequest {
        /// The config resources.
        resources: Vec<IncrementalAlterResource>,
        /// Validate the request without applying it.
        validate_only: bool,
    }

    /// A config resource: a topic or a broker.
    struct IncrementalAlterResource {
        /// The resource type: topic or broker.
        kind: i8,
        /// The name.
        name: String,
        /// The config changes.
        settings: Vec<AlterConfigOp>,
    }

    /// A change to one config.
    struct AlterConfigOp {
        /// The name.
        name: String,
        /// The operation.
        operation: i8,
        /// The operand.
        value: Option<String>,
    }
}
