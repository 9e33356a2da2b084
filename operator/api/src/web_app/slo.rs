//! `spec.monitoring` and `spec.slo` of a WebApp.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, attach};
use crate::{AlertLabels, Share};

const MONITORING_RULES: [Rule; 1] = [(
    "self.scrapeInterval.matches('^([1-9][0-9]?s|1[01][0-9]s|120s|[12]m)$')",
    "monitoring.scrapeInterval must be from 1s to 2m, such as 30s",
)];
const SLO_RULES: [Rule; 1] = [(
    "has(self.queries) || self.withinMs in [5, 10, 25, 50, 75, 100, 250, 500, 750, 1000, 2500, 5000, 7500, 10000]",
    "slo.withinMs must be a bucket of OpenTelemetry's histogram: 5, 10, 25, 50, 75, 100, 250, 500, 750, 1000, 2500, 5000, 7500 or 10000",
)];

/// Where Prometheus scrapes the application, and the labels of its alerts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = |schema: &mut Schema| attach(schema, &MONITORING_RULES))]
pub struct Monitoring {
    /// Whether there are a ServiceMonitor and `prometheus.io/*` annotations.
    pub enabled: bool,
    /// The ServiceMonitor's interval.
    #[schemars(length(min = 1, max = 8))]
    pub scrape_interval: String,
    /// The path of the metrics.
    #[schemars(length(min = 1, max = 1024))]
    pub path: String,
    /// The port of the metrics. Defaults to `port`.
    #[schemars(range(min = 1, max = 65535))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<i32>,
    /// Labels for all of the resource's alerts, by which Alertmanager can route them, such as `team: payments`.
    #[serde(skip_serializing_if = "AlertLabels::is_empty")]
    pub alert_labels: AlertLabels,
}

impl Default for Monitoring {
    fn default() -> Self {
        Self {
            enabled: true,
            scrape_interval: "30s".into(),
            path: "/metrics".into(),
            port: None,
            alert_labels: AlertLabels::default(),
        }
    }
}

/// Objectives on OpenTelemetry's `http.server.request.duration`, or on the user's queries.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = |schema: &mut Schema| attach(schema, &SLO_RULES))]
pub struct Slo {
    /// Target share of requests without a 5xx status.
    pub availability: Share,
    /// Target share of requests served within `withinMs`.
    pub latency: Share,
    /// Latency threshold in milliseconds.
    #[schemars(range(min = 1, max = 600_000))]
    pub within_ms: i64,
    /// Length of the error budget window, in days.
    #[schemars(range(min = 7, max = 90))]
    pub window_days: i64,
    /// Minimum number of failed requests before an alert fires or an analysis fails.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub min_failures: i64,
    /// PromQL queries that replace OpenTelemetry's metric. Each gives a rate per second over the
    /// range `$window`. `$pods` stands for the label matchers of the application's pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queries: Option<Queries>,
}

impl Default for Slo {
    fn default() -> Self {
        let common = crate::Slo::default();
        Self {
            availability: common.availability,
            latency: common.latency,
            within_ms: 500,
            window_days: common.window_days,
            min_failures: common.min_failures,
            queries: None,
        }
    }
}

/// The user's SLI queries.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Queries {
    /// All requests, such as `rate(requests_total{$pods}[$window])`.
    #[schemars(length(min = 1, max = 4096))]
    pub requests: String,
    /// The failed requests.
    #[schemars(length(min = 1, max = 4096))]
    pub errors: String,
    /// The requests that took longer than `withinMs`. Without it there is no latency objective.
    #[schemars(length(min = 1, max = 4096))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow: Option<String>,
}
