//! What a user asks for.

use kube::{CustomResource, KubeSchema};
use quorate_wire::commit_log as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{IMAGE, NAME, Rule, VERSION, bound};
use crate::{
    Logging, Monitoring, PodOverrides, Pods, Resources, RolloutSpec, Service, Slo, Storage, Tls,
};

/// Of two, both would be needed for every record.
pub const BROKERS: Rule = (
    "self == 1 || self >= 3 && self <= 100",
    "brokers must be 1, or 3 to 100: of two, none could be away while anything is written",
);

/// What several agree on one by itself would not know.
pub const BROKERS_STAY: Rule = (
    "self.brokers > 1 || oldSelf.brokers == 1",
    "brokers cannot become 1 again: three are the fewest that take over what others keep. Make a smaller commit log, and copy \
     the topics",
);

/// Brokers with and without certificates do not speak to one another.
pub const TLS_STAYS: Rule = (
    "oldSelf.brokers == 1 || has(self.tls) == has(oldSelf.tls)",
    "tls cannot be switched on or off on a living commit log of several brokers: make a new one (tls.secretName may change)",
);

/// As members count them.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'produce')",
    "slo.classes must be produce: those who consume mostly wait for records",
);

/// Topics of records, for clients who speak Kafka's protocol.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "CommitLog",
    doc = "Topics of records, for clients who speak Kafka's protocol. What is acknowledged is on the disks of all in-sync replicas.",
    namespaced,
    status = "crate::CommitLogStatus",
    derive = "PartialEq",
    shortname = "clg",
    category = "quorate",
    cel,
    validation = NAME,
    scale(
        spec_replicas_path = ".spec.brokers",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Brokers", type_ = "integer", json_path = ".spec.brokers"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.currentVersion"),
    printcolumn(name = "Budget", type_ = "string", json_path = ".status.budgetLeft"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Endpoints", type_ = "string", json_path = ".status.endpoints.client", priority = "1")
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = BROKERS_STAY, validation = TLS_STAYS)]
pub struct CommitLogSpec {
    /// How many brokers there are. One survives its restarts with every acknowledged record, and not the loss of its volume. Of 3
    /// and more, three keep each topic, unless it says otherwise itself: any of them may be lost with its volume, and clients go on.
    /// More can be added: to the first one, which then shares what it has, and to several, which then keep new topics together. There
    /// can be fewer, down to 3: those with the highest numbers go when others have all that they kept.
    #[serde(default = "default_brokers")]
    #[x_kube(validation = BROKERS)]
    pub brokers: i32,
    /// What holds for topics that do not say otherwise themselves.
    #[serde(default)]
    pub topics: CommitLogTopics,
    /// The image of the brokers; the operator's own when absent. Name one to decide yourself when to upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = IMAGE)]
    pub image: Option<String>,
    /// The version that the image's binary reports. When it is given, an upgrade stops at the first broker that reports
    /// another: the image is not what its name says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    #[x_kube(validation = VERSION)]
    pub version: Option<String>,
    /// The volume of each broker.
    #[serde(default)]
    pub storage: Storage,
    /// What each broker asks of its node, and what it may not exceed.
    #[serde(default)]
    pub resources: Resources,
    /// What a broker takes on at most.
    #[serde(default)]
    pub limits: CommitLogLimits,
    /// Certificates: with them clients speak TLS, and brokers to each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// How clients find the first broker that they ask. They are sent on to brokers by the names of their pods.
    #[serde(default)]
    pub service: Service,
    /// How the brokers are watched.
    #[serde(default)]
    pub monitoring: Monitoring,
    /// What clients may count on.
    #[serde(default)]
    #[x_kube(validation = SLO_CLASSES)]
    pub slo: Slo,
    /// What the brokers log.
    #[serde(default)]
    pub logging: Logging,
    /// How members come to another revision, and whether it is taken back. When absent they get it one after another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutSpec>,
    /// While true the operator changes nothing, and goes on reporting.
    #[serde(default)]
    pub paused: bool,
    /// Where and how the brokers' pods run.
    #[serde(default)]
    pub pods: Pods,
    /// A partial PodTemplateSpec, merged last, for what `pods` does not reach. The broker's container is `member`.
    /// What carries identity, addresses or the security profile is refused, in the condition Degraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_overrides: Option<PodOverrides>,
}

/// What holds for topics that do not say otherwise themselves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = topic_rules)]
pub struct CommitLogTopics {
    /// How many partitions a topic has that is made without a number, or by its first use.
    pub partitions: i64,
    /// How long records are kept, in milliseconds (`retention.ms` of a topic).
    pub retention_ms: i64,
    /// Whether a topic is created when a client first uses it (Kafka's `auto.create.topics.enable`). True when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_create: Option<bool>,
}

/// What a broker takes on at most.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct CommitLogLimits {
    /// The partitions of all topics; a topic for which there is no room is refused. Consumer groups take 8.
    pub partitions_per_broker: i64,
    /// The open client connections; those beyond are closed.
    pub max_clients: i64,
    /// The longest request, in bytes; a longer one ends its connection.
    pub max_request_bytes: i64,
    /// The records in an answer, in bytes; a larger batch is sent alone.
    pub max_fetch_bytes: i64,
}

fn default_brokers() -> i32 {
    1
}

impl Default for CommitLogTopics {
    fn default() -> Self {
        Self {
            partitions: limits::PARTITIONS.default,
            retention_ms: limits::RETENTION_MS.default,
            auto_create: None,
        }
    }
}

impl Default for CommitLogLimits {
    fn default() -> Self {
        Self {
            partitions_per_broker: limits::PARTITIONS_PER_BROKER.default,
            max_clients: limits::MAX_CLIENTS.default,
            max_request_bytes: limits::MAX_REQUEST_BYTES.default,
            max_fetch_bytes: limits::MAX_FETCH_BYTES.default,
        }
    }
}

fn topic_rules(schema: &mut schemars::Schema) {
    bound(schema, "topics", &limits::LIMITS);
}

fn limit_rules(schema: &mut schemars::Schema) {
    bound(schema, "limits", &limits::LIMITS);
}
