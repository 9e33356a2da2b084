//! RateLimiter's admission control settings, `spec.backpressure`, with their defaults and
//! validation. The operator and the servers use the same form.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::rule::{NAME_FORMAT, is_name};
use super::{Condition, Mode, OnPartition, Rule, RuleError};

/// The gRPC metadata by which Envoy names the protected service.
pub const SERVICE_HEADER: &str = "x-quorate-service";
/// The request header that asks the service for a cheaper response.
pub const DEGRADE_HEADER: &str = "x-quorate-degrade";
/// The request header with the attempt number. A value above 1 marks a retry.
pub const ATTEMPT_HEADER: &str = "x-quorate-attempt";
/// The response header in which a service reports its load, in percent.
pub const LOAD_HEADER: &str = "x-quorate-load";
/// The response header that says why a request was shed.
pub const SHED_REASON_HEADER: &str = "x-quorate-shed-reason";
/// The descriptor keys that ext_proc takes from the request itself. Any other key names a header.
pub const REQUEST_KEYS: [&str; 4] = ["path", "method", "host", "remote_address"];
/// The implicit lowest priority, which exists if every listed priority has conditions.
pub const DEFAULT_PRIORITY: &str = "default";
/// The upper bound of [`Queue::timeout_ms`].
pub const MAX_QUEUE_TIMEOUT_MS: u32 = 600_000;
/// The upper bound of [`ProtectedService::lease_seconds`].
pub const MAX_LEASE_SECONDS: u32 = 86_400;
/// The upper bound of every number of requests.
pub const MAX_REQUESTS: u32 = 1_000_000;

/// The admission control settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Backpressure {
    /// The protected services.
    pub services: Vec<ProtectedService>,
}

/// A service with its own concurrency limit, queue and circuit breaker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ProtectedService {
    /// Its name in requests and metrics.
    pub name: String,
    /// Whether requests are really queued and shed.
    pub mode: AdmissionMode,
    /// The fallback of a member that cannot renew its share of the limit.
    pub on_partition: OnPartition,
    /// The bounds of the adaptive limit.
    pub concurrency: Concurrency,
    /// The bounds of the queue.
    pub queue: Queue,
    /// Highest first. A request gets the first priority whose conditions match, else the one
    /// without conditions, else [`DEFAULT_PRIORITY`].
    pub priorities: Vec<Priority>,
    /// Fair queueing within a priority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenants: Option<Tenants>,
    /// Whether admitted requests carry [`DEGRADE_HEADER`] while the service is at its limit.
    pub degrade: bool,
    pub circuit_breaker: CircuitBreaker,
    pub retry_budget: RetryBudget,
    /// The default lease of a permit that is acquired over HTTP.
    pub lease_seconds: u32,
    /// The load that the service reports.
    pub load: LoadSignal,
    /// A query that the limit follows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<PrometheusSignal>,
}

/// Whether admission decisions take effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdmissionMode {
    /// Requests are queued and shed.
    #[default]
    Enforce,
    /// Decisions are counted, and every request is admitted at once.
    Shadow,
}

/// The bounds of the concurrency limit, for all members together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Concurrency {
    /// The lowest limit.
    pub min: u32,
    /// The highest limit.
    pub max: u32,
}

/// The bounds of a member's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Queue {
    /// The most waiting requests.
    pub max_length: u32,
    /// The longest wait.
    pub timeout_ms: u32,
}

/// A priority class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Priority {
    /// Its name in metrics.
    pub name: String,
    /// Conditions that must all match.
    #[serde(default)]
    pub when: Vec<Condition>,
}

/// How requests map to tenants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tenants {
    /// The descriptor key whose value is the tenant.
    pub key: String,
    /// The first match applies. The weight is 1 without one.
    #[serde(default)]
    pub weights: Vec<TenantWeight>,
}

/// The weight of matching tenants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TenantWeight {
    /// Conditions that must all match.
    #[serde(default)]
    pub when: Vec<Condition>,
    /// The relative share of admissions.
    pub weight: u32,
}

/// The circuit breaker's thresholds, for all members together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CircuitBreaker {
    /// If false, the breaker never opens.
    pub enabled: bool,
    /// The share of failed requests that opens it.
    pub failure_percent: u32,
    /// The fewest requests from which that share is computed.
    pub min_requests: u32,
    /// How long it stays open before it admits probes.
    pub open_ms: u32,
    /// The number of half-open probes.
    pub probes: u32,
}

/// The limit on retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RetryBudget {
    /// Retries per 100 first attempts.
    pub percent: u32,
    /// Retries per second that are allowed at any traffic.
    pub min_per_second: u32,
}

/// The target for the load that a service reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct LoadSignal {
    /// The limit falls while the load is above this.
    pub target_percent: u32,
}

/// A Prometheus query that the limit follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PrometheusSignal {
    /// The server's base URL.
    pub url: String,
    /// An instant query.
    pub query: String,
    /// The limit falls while the result is above this.
    pub target: u64,
    /// The time between queries.
    #[serde(default = "PrometheusSignal::default_interval_seconds")]
    pub interval_seconds: u32,
}

impl PrometheusSignal {
    /// The default of [`Self::interval_seconds`].
    #[must_use]
    pub fn default_interval_seconds() -> u32 {
        5
    }
}

impl Default for ProtectedService {
    fn default() -> Self {
        Self {
            name: String::new(),
            mode: AdmissionMode::default(),
            on_partition: OnPartition::default(),
            concurrency: Concurrency::default(),
            queue: Queue::default(),
            priorities: Vec::new(),
            tenants: None,
            degrade: false,
            circuit_breaker: CircuitBreaker::default(),
            retry_budget: RetryBudget::default(),
            lease_seconds: 60,
            load: LoadSignal::default(),
            prometheus: None,
        }
    }
}

impl Default for Concurrency {
    fn default() -> Self {
        Self {
            min: 2,
            max: 10_000,
        }
    }
}

impl Default for Queue {
    fn default() -> Self {
        Self {
            max_length: 1000,
            timeout_ms: 1000,
        }
    }
}

impl Default for CircuitBreaker {
    fn default() -> Self {
        Self {
            enabled: true,
            failure_percent: 50,
            min_requests: 20,
            open_ms: 2000,
            probes: 3,
        }
    }
}

impl Default for RetryBudget {
    fn default() -> Self {
        Self {
            percent: 20,
            min_per_second: 10,
        }
    }
}

impl Default for LoadSignal {
    fn default() -> Self {
        Self { target_percent: 80 }
    }
}

impl Backpressure {
    /// Whether no service is protected.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    /// Returns all semantic errors, including those of the rules that scale with a service.
    #[must_use]
    pub fn validate(&self, rules: &[Rule]) -> Vec<RuleError> {
        let (mut names, mut errors) = (BTreeSet::new(), Vec::new());
        for (at, service) in self.services.iter().enumerate() {
            let mut add = |field: &str, message: &str| {
                errors.push(RuleError {
                    field: format!("backpressure.services[{at}].{field}"),
                    message: message.to_owned(),
                });
            };
            if !is_name(&service.name) {
                add("name", NAME_FORMAT);
            }
            if !names.insert(&service.name) {
                add("name", "must be unique");
            }
            service.validate_numbers(&mut add);
            service.validate_priorities(&mut add);
            let weights = service.tenants.iter().flat_map(|it| &it.weights);
            for (at, weight) in weights.enumerate() {
                let field = format!("tenants.weights[{at}]");
                validate_conditions(&field, &weight.when, &mut add);
                if !(1..=1000).contains(&weight.weight) {
                    add(&format!("{field}.weight"), "must be 1 to 1000");
                }
            }
        }
        for (at, rule) in rules.iter().enumerate() {
            let message = match &rule.scale_with {
                Some(_) if rule.mode == Mode::Unlimited => {
                    "must be left out where mode is Unlimited"
                }
                Some(name) if !names.contains(name) => {
                    "must be the name of one of backpressure.services"
                }
                _ => continue,
            };
            errors.push(RuleError {
                field: format!("rules[{at}].scaleWith"),
                message: message.to_owned(),
            });
        }
        errors
    }
}

impl ProtectedService {
    fn validate_numbers(&self, add: &mut dyn FnMut(&str, &str)) {
        let (limit, queue) = (self.concurrency, self.queue);
        let (breaker, retries) = (self.circuit_breaker, self.retry_budget);
        let mut check = |field: &str, value: u32, min: u32, max: u32| {
            if !(min..=max).contains(&value) {
                add(field, &format!("must be {min} to {max}"));
            }
        };
        check("concurrency.min", limit.min, 1, MAX_REQUESTS);
        check("concurrency.max", limit.max, 1, MAX_REQUESTS);
        check("queue.maxLength", queue.max_length, 1, MAX_REQUESTS);
        check("queue.timeoutMs", queue.timeout_ms, 1, MAX_QUEUE_TIMEOUT_MS);
        check(
            "circuitBreaker.failurePercent",
            breaker.failure_percent,
            1,
            100,
        );
        check(
            "circuitBreaker.minRequests",
            breaker.min_requests,
            1,
            MAX_REQUESTS,
        );
        check("circuitBreaker.openMs", breaker.open_ms, 100, 3_600_000);
        check("circuitBreaker.probes", breaker.probes, 1, 1000);
        check("retryBudget.percent", retries.percent, 0, 1000);
        check(
            "retryBudget.minPerSecond",
            retries.min_per_second,
            0,
            MAX_REQUESTS,
        );
        check("leaseSeconds", self.lease_seconds, 1, MAX_LEASE_SECONDS);
        check("load.targetPercent", self.load.target_percent, 1, 100);
        if let Some(signal) = &self.prometheus {
            check(
                "prometheus.intervalSeconds",
                signal.interval_seconds,
                1,
                3600,
            );
            if signal.target == 0 {
                add(
                    "prometheus.target",
                    "must be at least 1: scale a fraction in the query",
                );
            }
        }
        if limit.min > limit.max {
            add(
                "concurrency.min",
                &format!("is {}, and must be at most concurrency.max", limit.min),
            );
        }
    }

    fn validate_priorities(&self, add: &mut dyn FnMut(&str, &str)) {
        let mut names = BTreeSet::new();
        let fallback = self.priorities.iter().position(|it| it.when.is_empty());
        for (at, priority) in self.priorities.iter().enumerate() {
            let field = format!("priorities[{at}]");
            let name = format!("{field}.name");
            if !is_name(&priority.name) {
                add(&name, NAME_FORMAT);
            }
            if !names.insert(&priority.name) {
                add(&name, "must be unique");
            }
            if fallback.is_none() && priority.name == DEFAULT_PRIORITY {
                add(
                    &name,
                    "is the name for unmatched requests: choose another, or remove when",
                );
            }
            if priority.when.is_empty() && fallback != Some(at) {
                add(
                    &format!("{field}.when"),
                    "must be set: only one priority can take the unmatched requests",
                );
            }
            validate_conditions(&field, &priority.when, add);
        }
    }
}

fn validate_conditions(field: &str, when: &[Condition], add: &mut dyn FnMut(&str, &str)) {
    for (at, condition) in when.iter().enumerate() {
        if let Some(message) = condition.validate() {
            add(&format!("{field}.when[{at}]"), message);
        }
    }
}
