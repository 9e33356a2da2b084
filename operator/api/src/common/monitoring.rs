//! `spec.monitoring` of the custom resources: Prometheus scrape settings and alert labels.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::alert_labels::AlertLabels;

/// Monitoring settings. Every member always serves `/metrics` on its health port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Monitoring {
    /// Whether pods carry the `prometheus.io/*` annotations that many Prometheus installations look for.
    pub scrape_annotations: bool,
    /// Labels for all of the resource's alerts, by which Alertmanager can route them, such as `team: payments`.
    #[serde(skip_serializing_if = "AlertLabels::is_empty")]
    pub alert_labels: AlertLabels,
}

impl Default for Monitoring {
    fn default() -> Self {
        Self {
            scrape_annotations: true,
            alert_labels: AlertLabels::default(),
        }
    }
}
