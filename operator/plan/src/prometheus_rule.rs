//! The Prometheus Operator's `PrometheusRule` resource, in which Quorate publishes its recording and alerting rules.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::third_party::third_party_resource;

/// The fields of a `PrometheusRule` that the operator writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PrometheusRule {
    #[serde(default = "api_version")]
    api_version: String,
    #[serde(default = "kind")]
    kind: String,
    pub metadata: ObjectMeta,
    spec: Value,
}

third_party_resource!(PrometheusRule: "monitoring.coreos.com", "v1", "prometheusrules");

impl PrometheusRule {
    pub(crate) fn new(metadata: ObjectMeta, spec: Value) -> Self {
        Self {
            api_version: api_version(),
            kind: kind(),
            metadata,
            spec,
        }
    }
}
