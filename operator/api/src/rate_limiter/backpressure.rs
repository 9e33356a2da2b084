//! The admission control settings of the RateLimiter custom resource: `spec.backpressure`.

use quorate_wire::rate_limiter as wire;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{RateLimitCondition, RateLimitOnPartition};

/// Admission control for services that can be overloaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Backpressure {
    /// The protected services. Each has its own concurrency limit, queue and circuit breaker.
    #[schemars(length(max = 256))]
    pub services: Vec<ProtectedService>,
}

/// A protected service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProtectedService {
    /// The service's name in requests and metrics.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// Whether requests are really queued and shed.
    #[serde(default)]
    pub mode: AdmissionMode,
    /// The fallback in mode `Cluster` of a member that cannot renew its share of the limit.
    #[serde(default)]
    pub on_partition: RateLimitOnPartition,
    /// The bounds of the adaptive limit on requests in flight. Equal bounds give a fixed limit.
    #[serde(default)]
    pub concurrency: AdmissionConcurrency,
    /// The queue for requests above the limit.
    #[serde(default)]
    pub queue: AdmissionQueue,
    /// Priority classes, highest first. A request gets the first one whose `when` matches. Other requests get the one without
    /// `when`, or else a lowest priority named `default`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub priorities: Vec<AdmissionPriority>,
    /// Weighted fair queueing between tenants, within each priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenants: Option<AdmissionTenants>,
    /// Whether admitted requests carry the header `x-quorate-degrade` while the service is at its limit.
    #[serde(default)]
    pub degrade: bool,
    /// Sheds all requests while most of them fail.
    #[serde(default)]
    pub circuit_breaker: AdmissionCircuitBreaker,
    /// Limits retries to a share of the first attempts.
    #[serde(default)]
    pub retry_budget: AdmissionRetryBudget,
    /// How long a permit that is acquired over HTTP lasts unless it is renewed or released.
    #[serde(default = "default_lease_seconds")]
    #[schemars(range(min = 1, max = wire::MAX_LEASE_SECONDS))]
    pub lease_seconds: i64,
    /// The load that the service may report in the response header `x-quorate-load`.
    #[serde(default)]
    pub load: AdmissionLoad,
    /// A Prometheus query that the limit follows, such as consumer lag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<AdmissionPrometheus>,
}

/// Whether admission decisions take effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AdmissionMode {
    /// Requests are queued and shed.
    #[default]
    Enforce,
    /// Decisions are counted, and every request is admitted at once.
    Shadow,
}

/// The bounds of the concurrency limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AdmissionConcurrency {
    /// The lowest limit.
    #[schemars(range(min = 1, max = wire::MAX_REQUESTS))]
    pub min: i64,
    /// The highest limit.
    #[schemars(range(min = 1, max = wire::MAX_REQUESTS))]
    pub max: i64,
}

/// The bounds of the queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AdmissionQueue {
    /// Maximum number of waiting requests on each member.
    #[schemars(range(min = 1, max = wire::MAX_REQUESTS))]
    pub max_length: i64,
    /// The longest wait. Envoy's `message_timeout` must be longer.
    #[schemars(range(min = 1, max = wire::MAX_QUEUE_TIMEOUT_MS))]
    pub timeout_ms: i64,
}

/// A priority class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AdmissionPriority {
    /// The priority's name in metrics.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// Conditions that must all match. With Envoy, a key is `path`, `method`, `host`, `remote_address` or a lowercase header name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub when: Vec<RateLimitCondition>,
}

/// How requests map to tenants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AdmissionTenants {
    /// The descriptor key whose value is the tenant. Requests without it share one tenant.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
    /// Weights other than 1. The first match applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub weights: Vec<AdmissionWeight>,
}

/// The weight of matching tenants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AdmissionWeight {
    /// Conditions that must all match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub when: Vec<RateLimitCondition>,
    /// The tenant's relative share of admissions.
    #[schemars(range(min = 1, max = 1000))]
    pub weight: i64,
}

/// The circuit breaker's thresholds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AdmissionCircuitBreaker {
    /// If false, the breaker never opens.
    pub enabled: bool,
    /// The share of failed requests that opens the breaker.
    #[schemars(range(min = 1, max = 100))]
    pub failure_percent: i64,
    /// The fewest requests from which that share is computed.
    #[schemars(range(min = 1, max = wire::MAX_REQUESTS))]
    pub min_requests: i64,
    /// How long the breaker stays open before it admits probes.
    #[schemars(range(min = 100, max = 3_600_000))]
    pub open_ms: i64,
    /// Number of half-open probes, for all members together.
    #[schemars(range(min = 1, max = 1000))]
    pub probes: i64,
}

/// The limit on retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AdmissionRetryBudget {
    /// Retries per 100 first attempts.
    #[schemars(range(min = 0, max = 1000))]
    pub percent: i64,
    /// Retries per second that are allowed at any traffic.
    #[schemars(range(min = 0, max = wire::MAX_REQUESTS))]
    pub min_per_second: i64,
}

/// The target for the load that a service reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AdmissionLoad {
    /// The limit falls while the reported load is above this.
    #[schemars(range(min = 1, max = 100))]
    pub target_percent: i64,
}

/// A Prometheus query that the limit follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AdmissionPrometheus {
    /// The server's base URL, such as `http://prometheus.monitoring.svc:9090`.
    #[schemars(length(min = 1, max = 2048))]
    pub url: String,
    /// An instant query.
    #[schemars(length(min = 1, max = 4096))]
    pub query: String,
    /// The limit falls while the result is above this whole number.
    #[schemars(range(min = 1))]
    pub target: i64,
    /// The time between queries.
    #[serde(default = "default_interval_seconds")]
    #[schemars(range(min = 1, max = 3600))]
    pub interval_seconds: i64,
}

fn default_lease_seconds() -> i64 {
    wire::ProtectedService::default().lease_seconds.into()
}

fn default_interval_seconds() -> i64 {
    wire::PrometheusSignal::default_interval_seconds().into()
}

/// Implements `Default` with the members' defaults.
macro_rules! default_from {
    ($api:ty, $wire:ty: $($field:ident),+) => {
        impl Default for $api {
            fn default() -> Self {
                let defaults = <$wire>::default();
                Self { $($field: defaults.$field.into()),+ }
            }
        }
    };
}

default_from!(AdmissionConcurrency, wire::Concurrency: min, max);
default_from!(AdmissionQueue, wire::Queue: max_length, timeout_ms);
default_from!(AdmissionCircuitBreaker, wire::CircuitBreaker: enabled, failure_percent, min_requests, open_ms, probes);
default_from!(AdmissionRetryBudget, wire::RetryBudget: percent, min_per_second);
default_from!(AdmissionLoad, wire::LoadSignal: target_percent);
