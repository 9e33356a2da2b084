//! The requests and limits of a JobQueue's pods.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Deref;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use crate::Resources;

/// [`Resources`] that also record whether the manifest states `requests`, because omitted ones
/// follow a worker pool's `capacity`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StatedResources", into = "StatedResources")]
pub struct JobQueueResources {
    with_defaults: Resources,
    has_requests: bool,
}

/// Resource requests and limits of each pod.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct StatedResources {
    /// Resource requests (`cpu`, `memory`). If omitted, a worker requests its pool's `capacity`.
    /// Without that, a pod requests 200m and 256Mi.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    requests: Option<BTreeMap<String, Quantity>>,
    /// Resource limits. None by default.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "crate::quantity::map_schema")]
    limits: BTreeMap<String, Quantity>,
}

impl JobQueueResources {
    /// Whether the requests are stated.
    #[must_use]
    pub fn has_requests(&self) -> bool {
        self.has_requests
    }
}

impl Deref for JobQueueResources {
    type Target = Resources;

    fn deref(&self) -> &Resources {
        &self.with_defaults
    }
}

impl From<Resources> for JobQueueResources {
    fn from(stated: Resources) -> Self {
        Self {
            with_defaults: stated,
            has_requests: true,
        }
    }
}

impl From<StatedResources> for JobQueueResources {
    fn from(StatedResources { requests, limits }: StatedResources) -> Self {
        let has_requests = requests.is_some();
        let requests = requests.unwrap_or_else(|| Resources::default().requests);
        Self {
            with_defaults: Resources { requests, limits },
            has_requests,
        }
    }
}

impl From<JobQueueResources> for StatedResources {
    fn from(resources: JobQueueResources) -> Self {
        let Resources { requests, limits } = resources.with_defaults;
        Self {
            requests: resources.has_requests.then_some(requests),
            limits,
        }
    }
}

impl JsonSchema for JobQueueResources {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "JobQueueResources".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        StatedResources::json_schema(generator)
    }
}
