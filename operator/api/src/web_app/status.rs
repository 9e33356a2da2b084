//! The status of a WebApp.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Status;

/// The observed state of a WebApp.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WebAppStatus {
    /// The fields common to all kinds.
    #[serde(flatten)]
    pub common: Status,
    /// The spec fields that need Kubernetes or a missing component, or that autoscaling overrides.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored_fields: Vec<String>,
    /// The Secrets of `spec.uses`, including those that only older pods mount.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub binding_secrets: Vec<String>,
}
