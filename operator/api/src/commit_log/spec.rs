//! The spec of the CommitLog custom resource, and its CEL validation rules.

use quorate_wire::commit_log as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CommitLogAuth, CommitLogListeners, DeclaredTopic, DeclaredUser};
use crate::Storage;
use crate::rules::{Rule, attach, attach_bounds};
use crate::spec::custom_resource;

/// Two brokers are not allowed: every write would need both.
pub const BROKERS: Rule = (
    "self == 1 || self >= 3 && self <= 100",
    "brokers must be 1, or 3 to 100: two brokers cannot accept writes while either is down",
);

/// A single broker runs without the metadata group, so a cluster cannot shrink to one.
pub const NO_SCALE_DOWN_TO_ONE: Rule = (
    "self.brokers > 1 || oldSelf.brokers == 1",
    "brokers cannot become 1 again: a cluster scales down to 3 at the least. Create a smaller commit log and copy the topics",
);

/// Certificates of the brokers' own CA open their internal ports.
pub const CLIENT_CA: Rule = (
    "!has(self.auth) || !has(self.auth.clientCaSecretName) || !has(self.tls) || self.tls.clients == 'Tls' && (!has(self.tls.secretName) || self.tls.secretName != self.auth.clientCaSecretName)",
    "auth.clientCaSecretName needs tls.clients: Tls, and must name another Secret than tls.secretName",
);

/// A token in plain text could be read and used again.
pub const OAUTH_TLS: Rule = (
    "!has(self.auth) || !has(self.auth.oauth) || !has(self.tls) || self.tls.clients == 'Tls'",
    "auth.oauth needs tls.clients: Tls",
);

/// A listener outside the cluster is never open by accident, and the waiver is never without effect.
pub const EXTERNAL_AUTH: Rule = (
    "!has(self.listeners) || (has(self.auth) && has(self.auth.anonymous) && self.auth.anonymous) == self.listeners.external.allowUnauthenticated",
    "listeners.external.allowUnauthenticated must be true with auth.anonymous, and only then",
);

/// SLO classes must be request classes that members count.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'produce')",
    "slo.classes must be produce: fetch requests mostly wait for records",
);

custom_resource! {
    /// A partitioned log that speaks the Kafka protocol.
    #[kube(
        validation = crate::SIZE_ONLY_GROWS,
        kind = "CommitLog",
        doc = "A partitioned log that speaks the Kafka protocol. An acknowledged record is on the disks of all in-sync replicas.",
        status = "crate::CommitLogStatus",
        shortname = "clg",
        scale(
            spec_replicas_path = ".spec.brokers",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Brokers", type_ = "integer", json_path = ".spec.brokers"),
        printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas")
    )]
    #[x_kube(validation = NO_SCALE_DOWN_TO_ONE, validation = CLIENT_CA, validation = EXTERNAL_AUTH)]
    #[x_kube(validation = crate::RESTORE_ONLY_AT_CREATION, validation = OAUTH_TLS)]
    pub struct CommitLogSpec {
        /// Number of brokers. A single broker keeps every acknowledged record across restarts, but not if its volume is lost. With 3
        /// or more, the default replication factor is 3, and clients continue when any one broker is lost with its volume. Scaling up
        /// from one broker replicates its topics; scaling up from several moves partitions to the new brokers. Scaling down, to no
        /// fewer than 3, removes the highest ordinals after their partitions have been reassigned.
        #[serde(default = "default_brokers")]
        #[x_kube(validation = BROKERS)]
        pub brokers: i32,
        /// Defaults for topics.
        #[serde(default)]
        pub topics: CommitLogTopics,
        /// Topics that the brokers create and keep as specified. Removing an entry keeps the topic.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 1000))]
        pub declared_topics: Vec<DeclaredTopic>,
        /// Topics to delete with all their records. They cannot be created while they are listed.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 1000), inner(length(min = 1, max = 249)))]
        pub deleted_topics: Vec<String>,
        /// The ACLs and quotas of users. Removing an entry deletes them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 500))]
        pub users: Vec<DeclaredUser>,
        /// The volume of each broker.
        #[serde(default)]
        pub storage: Storage,
        /// Per-broker limits.
        #[serde(default)]
        pub limits: CommitLogLimits,
        /// How clients authenticate. By default the operator generates the super user `admin`, and the user `app` for the
        /// binding. ACLs decide what a user may do.
        #[serde(default)]
        #[schemars(transform = crate::spec::without_default)]
        pub auth: CommitLogAuth,
        /// Access for clients outside Kubernetes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub listeners: Option<CommitLogListeners>,
        /// How partitions move between brokers.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub rebalance: Option<CommitLogRebalance>,
        /// Scheduled and on-demand backups. They are incremental.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backup: Option<crate::Backup>,
        /// The backup to start from. It can be set only at creation, and removed once the resource is Ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub restore_from: Option<crate::RestoreFrom>,
    }
    slo_classes = SLO_CLASSES;
    wide_column(name = "Backup", type_ = "date", json_path = ".status.backup.lastSuccessTime");
    describe {
        /// Container image of the brokers. Defaults to the operator's image. Set it to control when brokers are upgraded.
        image,
        /// The version that the image's binary must report. If set, an upgrade stops at the first broker that reports another
        /// version.
        version,
        /// Resource requests and limits of each broker.
        resources,
        /// The bootstrap Service. Brokers advertise the DNS names of their pods, so clients outside Kubernetes need `listeners`.
        service,
    }
}

/// Defaults for topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = topic_rules)]
pub struct CommitLogTopics {
    /// Default number of partitions, also for auto-created topics (Kafka's `num.partitions`).
    pub partitions: i64,
    /// How long records are kept, in milliseconds (`retention.ms` of a topic).
    pub retention_ms: i64,
    /// Whether a topic is created when a client first uses it (Kafka's `auto.create.topics.enable`). True when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_create: Option<bool>,
}

/// Per-broker limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct CommitLogLimits {
    /// Maximum number of partitions on a broker. A topic that would exceed it is refused. Consumer groups use 8,
    /// transactions another 8, and the schema registry 1. Their topics are created even at the limit.
    pub partitions_per_broker: i64,
    /// Maximum number of client connections. Further connections are closed.
    pub max_clients: i64,
    /// Maximum request size, in bytes. A larger request closes its connection.
    pub max_request_bytes: i64,
    /// Maximum size of the records in a fetch response, in bytes. A larger batch is sent alone.
    pub max_fetch_bytes: i64,
    /// Maximum number of series that a broker exports in each of the metrics of high watermarks and committed offsets. 1000
    /// when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_offset_series: Option<i64>,
}

/// How partitions move between brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = rebalance_rules)]
pub struct CommitLogRebalance {
    /// Whether partitions are spread evenly again after the number of brokers has changed. True when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub automatic: Option<bool>,
    /// The rate at which each broker copies moving partitions. It must exceed their write rate. 50 MiB/s when absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<i64>,
}

fn rebalance_rules(schema: &mut schemars::Schema) {
    attach(
        schema,
        &[(
            "!has(self.bytesPerSecond) || self.bytesPerSecond >= 1024",
            "rebalance.bytesPerSecond must be at least 1024",
        )],
    );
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
            max_offset_series: None,
        }
    }
}

fn topic_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "topics", &limits::LIMITS);
}

fn limit_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "limits", &limits::LIMITS);
    attach_bounds(schema, "limits", &[limits::MAX_OFFSET_SERIES]);
}
