//! What a user asks for.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::{CustomResource, KubeSchema};
use quorate_wire::rate_limiter as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    RateLimitAlgorithm, RateLimitMode, RateLimitOnPartition, RateLimitRule, RateLimitSharing,
    RateLimitUnit,
};
use crate::rules::{IMAGE, NAME, Rule, VERSION, bound};
use crate::{
    Auth, Logging, Monitoring, PodOverrides, Pods, Resources, Retention, RetentionPolicy,
    RolloutSpec, Service, Slo, Storage, Tls,
};

/// As many as anybody needs.
pub const REPLICAS: Rule = ("self >= 1 && self <= 100", "replicas must be 1 to 100");

/// Nobody gets a multiple of a limit without having asked for it.
pub const ONE_KEEPS_THE_LIMITS: Rule = (
    "self.mode != 'Standalone' || self.replicas <= 1",
    "replicas must be 1 in mode Standalone: members do not share what they count, and two would let twice the limit through. \
     With mode Cluster they do; with PerMember that is what you ask for",
);

/// The first five vote on whose a counter is.
pub const A_MAJORITY_DECIDES: Rule = (
    "self.mode != 'Cluster' || self.replicas != 2",
    "replicas must be 1, or 3 and more in mode Cluster: a majority decides whose a counter is, and of two none could be away",
);

/// Those of a cluster have volumes.
pub const MODE_IS_FIXED: Rule = (
    "(self.mode == 'Cluster') == (oldSelf.mode == 'Cluster')",
    "mode Cluster cannot be taken on or given up by a living rate limiter: make a new one, nothing but counters is lost",
);

/// Members with and without certificates do not speak to one another.
pub const TLS_STAYS: Rule = (
    "self.mode != 'Cluster' || has(self.tls) == has(oldSelf.tls)",
    "tls cannot be switched on or off on a living rate limiter in mode Cluster: make a new one (tls.secretName may change)",
);

/// As members count them.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'check')",
    "slo.classes must be check: members count all questions as one class",
);

/// Says whether requests may go on.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "RateLimiter",
    doc = "Says whether requests may go on, by rules: to Envoy in its own protocol, by HTTP, and to Redis' clients.",
    namespaced,
    status = "crate::RateLimiterStatus",
    derive = "PartialEq",
    shortname = "rlm",
    category = "quorate",
    cel,
    validation = NAME,
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Mode", type_ = "string", json_path = ".spec.mode"),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".spec.replicas"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.currentVersion"),
    printcolumn(name = "Budget", type_ = "string", json_path = ".status.budgetLeft"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Endpoints", type_ = "string", json_path = ".status.endpoints.client", priority = "1")
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(
    validation = ONE_KEEPS_THE_LIMITS,
    validation = A_MAJORITY_DECIDES,
    validation = MODE_IS_FIXED,
    validation = TLS_STAYS
)]
pub struct RateLimiterSpec {
    /// Whose requests a limit is for: those of all clients, which one member keeps (`Standalone`) or several do together
    /// (`Cluster`), or those that one of several members is asked about (`PerMember`).
    #[serde(default)]
    pub mode: RateLimiterMode,
    /// How many members there are. Only in mode `Cluster` restarts forget nothing; there the first five vote on whose a counter
    /// is.
    #[serde(default = "default_replicas")]
    #[x_kube(validation = REPLICAS)]
    pub replicas: i32,
    /// The volume of each member in mode `Cluster`. It holds counter ownership and the counters of limits longer than an hour.
    /// The defaults of its fields depend on whether `storage` is stated, so state `size` and `retention` together.
    #[serde(default = "default_storage")]
    pub storage: Storage,
    /// Who is limited, and how; without this, each address (`remote_address`) to 100 requests a second. Members take changes in
    /// while they run, all of them or none, and a rule keeps its usage when its `limit` or `burst` changes.
    #[serde(default = "default_rules")]
    #[schemars(length(max = 1000))]
    pub rules: Vec<RateLimitRule>,
    /// Whether Envoy is told to add the headers `RateLimit` and `RateLimit-Policy` to what it answers, so that clients see how
    /// much they have left.
    #[serde(default)]
    pub response_headers: bool,
    /// The image of the members; the operator's own when absent. Name one to decide yourself when to upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = IMAGE)]
    pub image: Option<String>,
    /// The version that the image's binary reports. When it is given, an upgrade stops at the first member that reports
    /// another: the image is not what its name says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    #[x_kube(validation = VERSION)]
    pub version: Option<String>,
    /// What each member asks of its node, and what it may not exceed. Memory is raised to what `limits.maxCounters` need.
    #[serde(default)]
    pub resources: Resources,
    /// What a member takes on at most.
    #[serde(default)]
    pub limits: RateLimiterLimits,
    /// A password that clients must give: by `AUTH` as a Redis, and as `Authorization: Bearer` by HTTP and gRPC. Without one
    /// anybody who reaches a member may use limits up, and give them back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// Certificates: with them clients speak TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// How clients reach the members.
    #[serde(default)]
    pub service: Service,
    /// How the members are watched.
    #[serde(default)]
    pub monitoring: Monitoring,
    /// What clients may count on.
    #[serde(default)]
    #[x_kube(validation = SLO_CLASSES)]
    pub slo: Slo,
    /// What the members log.
    #[serde(default)]
    pub logging: Logging,
    /// How members come to another revision, and whether it is taken back. When absent they get it one after another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutSpec>,
    /// While true the operator changes nothing, and goes on reporting.
    #[serde(default)]
    pub paused: bool,
    /// Where and how the members' pods run.
    #[serde(default)]
    pub pods: Pods,
    /// A partial PodTemplateSpec, merged last, for what `pods` does not reach. The member's container is `member`.
    /// What carries identity, addresses or the security profile is refused, in the condition Degraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_overrides: Option<PodOverrides>,
}

/// Whose requests a limit is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RateLimiterMode {
    /// Those of all clients: there is one member, and it keeps the limits.
    #[default]
    Standalone,
    /// Those that one member is asked about. Each counts by itself, so that N members let up to N times the limit through: for
    /// limits on what a node or a client with a member of its own may do.
    PerMember,
    /// Those of all clients: each counter has an owner, whom the others ask. When a member is gone others take its counters over,
    /// and go by `onPartition` for one window.
    Cluster,
}

/// What a member takes on at most.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct RateLimiterLimits {
    /// The counters: one for each rule and combination of values that is in use. While all are, requests that need another are
    /// refused.
    pub max_counters: i64,
    /// The open client connections, of each protocol.
    pub max_connections: i64,
    /// The largest request, in bytes.
    pub max_request_bytes: i64,
    /// The requests by HTTP that are under way.
    pub max_pending_requests: i64,
    /// The bytes of requests by HTTP that are under way.
    pub max_pending_bytes: i64,
}

fn default_replicas() -> i32 {
    1
}

fn default_storage() -> Storage {
    // Nothing of worth is on it, and what is made again must not find another's claims in its way.
    let retention = Retention {
        when_deleted: RetentionPolicy::Delete,
        when_scaled: RetentionPolicy::Delete,
    };
    Storage {
        size: Quantity("1Gi".into()),
        retention,
        ..Storage::default()
    }
}

/// What does no harm to people, and stops a loop that lost its pause.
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
    }]
}

impl Default for RateLimiterSpec {
    fn default() -> Self {
        Self {
            mode: RateLimiterMode::default(),
            replicas: default_replicas(),
            storage: default_storage(),
            rules: default_rules(),
            response_headers: false,
            image: None,
            version: None,
            resources: Resources::default(),
            limits: RateLimiterLimits::default(),
            auth: None,
            tls: None,
            service: Service::default(),
            monitoring: Monitoring::default(),
            slo: Slo::default(),
            logging: Logging::default(),
            rollout: None,
            paused: false,
            pods: Pods::default(),
            pod_overrides: None,
        }
    }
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
    bound(schema, "limits", &limits::LIMITS);
}
