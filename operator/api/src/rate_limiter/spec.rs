//! The spec of the RateLimiter custom resource, and its CEL validation rules.

use quorate_wire::rate_limiter as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Backpressure, RateLimitAlgorithm, RateLimitMode, RateLimitOnPartition, RateLimitRule,
    RateLimitSharing, RateLimitUnit,
};
use crate::rules::{Rule, attach_bounds};
use crate::spec::custom_resource;
use crate::{Auth, AutoSizedStorage};

/// Bounds of `replicas`.
pub const REPLICAS: Rule = ("self >= 1 && self <= 100", "replicas must be 1 to 100");

/// Keeps scaling from silently multiplying the limits.
pub const STANDALONE_HAS_ONE_REPLICA: Rule = (
    "self.mode != 'Standalone' || self.replicas <= 1",
    "replicas must be 1 in mode Standalone: members do not share counters, so two would allow twice the limit. Use mode \
     Cluster to share counters, or PerMember for a limit per member",
);

/// Counter ownership needs a majority of the first five members.
pub const CLUSTER_NEEDS_QUORUM: Rule = (
    "self.mode != 'Cluster' || self.replicas != 2",
    "replicas must be 1, or 3 and more in mode Cluster: counter ownership needs a majority, and two members tolerate no failure",
);

/// Members cannot join or leave a Raft group by a rolling restart.
pub const MODE_IMMUTABLE: Rule = (
    "(self.mode == 'Cluster') == (oldSelf.mode == 'Cluster')",
    "mode cannot change to or from Cluster on an existing rate limiter: create a new one; only the counters are lost",
);

/// The Raft group needs volumes.
const CLUSTER_NEEDS_PERSISTENCE: Rule = (
    "self.mode != 'Cluster' || !has(self.persistence) || self.persistence.enabled",
    "persistence cannot be turned off in mode Cluster, which keeps counter ownership on its volumes: omit it",
);

/// Before 0.7.0, a stored spec without `persistence` had no volume, so only the operator can check this rule for such a spec.
pub const VOLUME_STAYS: Rule = (
    "!has(self.persistence) || self.persistence.enabled || !(has(oldSelf.persistence) && oldSelf.persistence.enabled)",
    "persistence must stay, because the volumes cannot be removed: create a new rate limiter",
);

/// Overrides are stored in the Raft group.
pub const POLICY_API_NEEDS_CLUSTER: Rule = (
    "!has(self.policyApi) || self.mode == 'Cluster'",
    "policyApi needs mode Cluster, which may have one replica: other modes have no Raft group in which to keep overrides",
);

/// A client must not be able to raise its own limit.
pub const POLICY_API_HAS_OWN_SECRET: Rule = (
    "!has(self.policyApi) || !has(self.auth) || !has(self.auth.secretName) || self.policyApi.secretName != self.auth.secretName",
    "policyApi.secretName must differ from auth.secretName: otherwise every client could raise its own limit",
);

/// SLO classes must be request classes that members count.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'check')",
    "slo.classes must be check: members count all requests as one class",
);

custom_resource! {
    /// A rate limit service.
    #[kube(
        validation = crate::STATED_SIZE_ONLY_GROWS,
        kind = "RateLimiter",
        doc = "A rule-based rate limit service for Envoy (gRPC), HTTP and Redis clients.",
        status = "crate::RateLimiterStatus",
        shortname = "rlm",
        scale(
            spec_replicas_path = ".spec.replicas",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Mode", type_ = "string", json_path = ".spec.mode"),
        printcolumn(name = "Replicas", type_ = "integer", json_path = ".spec.replicas"),
        printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas")
    )]
    #[x_kube(
        validation = STANDALONE_HAS_ONE_REPLICA,
        validation = CLUSTER_NEEDS_QUORUM,
        validation = CLUSTER_NEEDS_PERSISTENCE,
        validation = VOLUME_STAYS,
        validation = POLICY_API_NEEDS_CLUSTER,
        validation = POLICY_API_HAS_OWN_SECRET,
        validation = MODE_IMMUTABLE
    )]
    pub struct RateLimiterSpec {
        /// The scope of a limit: global on one member (`Standalone`), global across several members (`Cluster`), or separate for each
        /// member (`PerMember`).
        #[serde(default)]
        pub mode: RateLimiterMode,
        /// Number of members. In mode `Cluster`, the first five vote on counter ownership.
        #[serde(default = "default_replicas")]
        #[x_kube(validation = REPLICAS)]
        pub replicas: i32,
        /// Whether members keep the counters of long windows on a volume. By default they do.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub persistence: Option<RateLimiterPersistence>,
        /// The volume of each member, for the counters of long windows, and in mode `Cluster` for counter ownership.
        #[serde(default)]
        pub storage: AutoSizedStorage,
        /// The rate limit rules. The default allows each `remote_address` 100 requests per second. Members reload changes atomically
        /// without a restart, and a rule keeps its usage when its `limit` or `burst` changes.
        #[serde(default = "default_rules")]
        #[schemars(length(max = 1000))]
        pub rules: Vec<RateLimitRule>,
        /// Whether Envoy adds the headers `RateLimit` and `RateLimit-Policy` to its responses, so that clients see their remaining
        /// quota.
        #[serde(default)]
        pub response_headers: bool,
        /// Per-member limits.
        #[serde(default)]
        pub limits: RateLimiterLimits,
        /// The password that clients must send: with `AUTH` over the Redis protocol, as `Authorization: Bearer` over HTTP and gRPC.
        /// By default the operator generates it.
        #[serde(default)]
        #[schemars(transform = crate::spec::without_default)]
        pub auth: Auth,
        /// Admission control: adaptive concurrency limits, priority queues and circuit breakers. Members reload changes without a
        /// restart.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backpressure: Option<Backpressure>,
        /// Turns on the policy API, which lists the rules and overrides a tenant's limit. It needs mode `Cluster`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub policy_api: Option<PolicyApi>,
    }
    slo_classes = SLO_CLASSES;
    describe {
        /// Resource requests and limits of each member. Memory is raised to what `limits.maxCounters` needs.
        resources,
    }
}

impl RateLimiterSpec {
    /// Whether the members have volumes.
    #[must_use]
    pub fn is_persistent(&self) -> bool {
        self.persistence.as_ref().is_none_or(|it| it.enabled)
    }
}

/// Checkpoints of the counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RateLimiterPersistence {
    /// If false, members have no volume, and a restart resets their counters. It is not for mode `Cluster`.
    pub enabled: bool,
}

impl Default for RateLimiterPersistence {
    fn default() -> Self {
        Self { enabled: true }
    }
}

/// The administrator's credential for the policy API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PolicyApi {
    /// A Secret with the key `password`, other than that of `auth`. Members reload it when it changes.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
}

/// The scope of a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimiterMode {
    /// One member enforces global limits.
    #[default]
    Standalone,
    /// Each member counts separately, so N members allow up to N times the limit. Use it for per-node limits, or for clients that
    /// have their own member.
    PerMember,
    /// Global limits: members forward requests to each counter's owner. When a member fails, others take over its counters and
    /// apply `onPartition` for one window.
    Cluster,
}

/// Per-member limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct RateLimiterLimits {
    /// Maximum number of counters, one per rule and combination of values in use. At the limit, requests that need a new counter
    /// are refused.
    pub max_counters: i64,
    /// Maximum number of client connections per protocol.
    pub max_connections: i64,
    /// The largest request, in bytes.
    pub max_request_bytes: i64,
    /// Maximum number of HTTP requests in flight.
    pub max_pending_requests: i64,
    /// Maximum bytes of HTTP requests in flight.
    pub max_pending_bytes: i64,
}

fn default_replicas() -> i32 {
    1
}

/// A default that does not affect human users but stops a runaway loop.
fn default_rules() -> Vec<RateLimitRule> {
    vec![RateLimitRule {
        name: "per-address".into(),
        domain: None,
        when: vec![],
        by: vec!["remote_address".into()],
        by_network: None,
        limit: Some(100),
        unit: RateLimitUnit::Second,
        every: 1,
        burst: None,
        algorithm: RateLimitAlgorithm::TokenBucket,
        mode: RateLimitMode::Enforce,
        overdraft: false,
        replaces: vec![],
        sharing: RateLimitSharing::Owner,
        on_partition: RateLimitOnPartition::Local,
        scale_with: None,
    }]
}

impl Default for RateLimiterLimits {
    fn default() -> Self {
        Self {
            max_counters: limits::MAX_COUNTERS.default,
            max_connections: limits::MAX_CONNECTIONS.default,
            max_request_bytes: limits::MAX_REQUEST_BYTES.default,
            max_pending_requests: limits::MAX_PENDING_REQUESTS.default,
            max_pending_bytes: limits::MAX_PENDING_BYTES.default,
        }
    }
}

fn limit_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "limits", &limits::LIMITS);
}
