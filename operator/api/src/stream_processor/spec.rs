//! The spec of the StreamProcessor custom resource, and its CEL validation rules.

use quorate_wire::stream_processor as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CommitLogReference, KafkaCluster, SchemaRegistry};
use crate::rules::{Rule, attach, attach_bounds};
use crate::spec::custom_resource;
use crate::{AzureLocation, GcsLocation, S3Location, Storage, StoreLocation, VolumeLocation};

/// The metadata group of two members would need both.
const REPLICAS: Rule = (
    "self == 1 || self >= 3 && self <= 64",
    "replicas must be 1, or 3 to 64: two members have no quorum while either is down",
);

const ENOUGH_MEMBERS: Rule = (
    "self.standbyCopies == 0 || self.standbyCopies < self.replicas",
    "standbyCopies must be less than replicas: each copy needs another member",
);

const ONE_LOCATION: Rule = (
    "(has(self.s3) ? 1 : 0) + (has(self.gcs) ? 1 : 0) + (has(self.azure) ? 1 : 0) + (has(self.volume) ? 1 : 0) <= 1",
    "checkpoints can have at most one of s3, gcs, azure and volume",
);

/// A checkpoint refers to the files of earlier ones.
const LOCATION_IMMUTABLE: Rule = (
    "has(self.s3) == has(oldSelf.s3) && has(self.volume) == has(oldSelf.volume) && \
     has(self.gcs) == has(oldSelf.gcs) && has(self.azure) == has(oldSelf.azure) && \
     (!has(self.volume) || self.volume == oldSelf.volume) && \
     (!has(self.s3) || self.s3.bucket == oldSelf.s3.bucket && \
     (has(self.s3.prefix) ? self.s3.prefix : '') == (has(oldSelf.s3.prefix) ? oldSelf.s3.prefix : '')) && \
     (!has(self.gcs) || self.gcs.bucket == oldSelf.gcs.bucket && \
     (has(self.gcs.prefix) ? self.gcs.prefix : '') == (has(oldSelf.gcs.prefix) ? oldSelf.gcs.prefix : '')) && \
     (!has(self.azure) || self.azure.account == oldSelf.azure.account && \
     self.azure.container == oldSelf.azure.container && \
     (has(self.azure.prefix) ? self.azure.prefix : '') == (has(oldSelf.azure.prefix) ? oldSelf.azure.prefix : ''))",
    "checkpoints cannot move to another bucket, volume or prefix: restore a backup into a new processor",
);

const DEAD_LETTER_TOPIC: Rule = (
    "self.topic.matches('^[-._a-zA-Z0-9]+$')",
    "deadLetter.topic must be a topic name of letters, digits, '.', '_' and '-'",
);

/// The freshness threshold is a setting of the members, and exceeds the range of `withinMs`.
const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'lookup' || \
     name == 'freshness' && !has(self.classes[name].availability) && !has(self.classes[name].withinMs))",
    "slo.classes must be lookup, or freshness with only latency: its threshold is freshnessObjectiveMs",
);

custom_resource! {
    /// A SQL job over Kafka topics.
    #[kube(
        validation = crate::SIZE_ONLY_GROWS,
        kind = "StreamProcessor",
        doc = "A stateful SQL job over Kafka topics, with exactly-once output and rescaling without a restart.",
        status = "crate::StreamProcessorStatus",
        shortname = "stp",
        scale(
            spec_replicas_path = ".spec.replicas",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Replicas", type_ = "integer", json_path = ".spec.replicas"),
        printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
        printcolumn(name = "Job", type_ = "string", json_path = ".status.job.phase"),
        printcolumn(name = "Lag", type_ = "integer", json_path = ".status.job.lagRecords")
    )]
    #[x_kube(validation = ENOUGH_MEMBERS)]
    #[x_kube(validation = crate::RESTORE_ONLY_AT_CREATION)]
    pub struct StreamProcessorSpec {
        /// The script, in a subset of Flink SQL. An edit restarts no member and keeps compatible
        /// state. An incompatible edit needs `reset`. Without a script, the members stay idle.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        #[schemars(length(max = 131_072))]
        pub sql: String,
        /// Number of members. Scaling moves key groups while the job runs.
        #[serde(default = "default_replicas")]
        #[x_kube(validation = REPLICAS)]
        pub replicas: i32,
        /// The brokers and the schema registry of tables that name none. The operator supplies
        /// their addresses, CA and login.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub commit_log: Option<CommitLogReference>,
        /// TLS and SASL for the brokers that tables name. Other brokers get no credentials.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 16))]
        pub kafka: Vec<KafkaCluster>,
        /// TLS and logins for the schema registries that tables name.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 16))]
        pub schema_registries: Vec<SchemaRegistry>,
        /// `ExactlyOnce` publishes output in a transaction after each checkpoint. `AtLeastOnce`
        /// publishes it at once, and may repeat it after a failure.
        #[serde(default)]
        pub guarantee: DeliveryGuarantee,
        /// The interval and the location of checkpoints. Without `s3` or `volume`, the members
        /// replicate them on their own volumes.
        #[serde(default)]
        pub checkpoints: Checkpoints,
        /// Number of other members that keep each key group's state loaded, for a quicker failover.
        #[serde(default)]
        #[schemars(range(min = 0, max = 2))]
        pub standby_copies: i32,
        /// How long state that no watermark bounds is kept after its last update. The default is
        /// forever.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(range(min = 1, max = 1_000_000_000))]
        pub state_ttl_seconds: Option<i64>,
        /// Where late and undecodable records go. Without it, an undecodable record pauses the job.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dead_letter: Option<DeadLetter>,
        /// What happens to late rows without `deadLetter`. The default is `Keep`, which writes them
        /// to the topic `NAMESPACE.NAME.late`, on the brokers of the script's first Kafka sink.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub late_rows: Option<LateRows>,
        /// Any new value, such as a date, discards all state and source offsets once. Published
        /// output stays. Removing the field discards nothing.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        #[schemars(length(max = 63))]
        pub reset: String,
        /// How far output may trail its input before that counts against the freshness SLO. It
        /// must exceed `checkpoints.intervalMs`.
        #[serde(default = "default_freshness_objective_ms")]
        #[schemars(range(min = 1000, max = 86_400_000))]
        pub freshness_objective_ms: i64,
        /// The volume of each member, for state and checkpoints.
        #[serde(default)]
        pub storage: Storage,
        /// Scheduled and on-demand savepoints.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backup: Option<crate::Backup>,
        /// The savepoint to start from. It can be set only at creation, and removed once the
        /// resource is Ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub restore_from: Option<crate::RestoreFrom>,
        /// Per-member limits.
        #[serde(default)]
        pub limits: StreamProcessorLimits,
        /// The password that HTTP clients must send as `Authorization: Bearer`. By default the operator generates it.
        #[serde(default)]
        #[schemars(transform = crate::spec::without_default)]
        pub auth: crate::Auth,
    }
    slo_classes = SLO_CLASSES;
    wide_column(name = "Checkpoint", type_ = "date", json_path = ".status.job.lastCheckpoint.time");
    wide_column(name = "Backup", type_ = "date", json_path = ".status.backup.lastSuccessTime");
}

/// The delivery guarantee of the sinks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeliveryGuarantee {
    /// Consumers with `read_committed` see each row once.
    #[default]
    ExactlyOnce,
    /// Rows may repeat after a failure.
    AtLeastOnce,
}

/// What happens to a row that arrives after its window has closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LateRows {
    /// It is counted, and written to a topic.
    Keep,
    /// It is only counted.
    Drop,
}

/// The interval and the location of checkpoints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = checkpoint_rules)]
pub struct Checkpoints {
    /// The time between two checkpoints, in milliseconds.
    pub interval_ms: i64,
    /// An S3-compatible store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Location>,
    /// Google Cloud Storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gcs: Option<GcsLocation>,
    /// Azure Blob Storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub azure: Option<AzureLocation>,
    /// A shared volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeLocation>,
}

/// Where late and undecodable records go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = dead_letter_rules)]
pub struct DeadLetter {
    /// The topic.
    #[schemars(length(max = 249))]
    pub topic: String,
}

/// Per-member limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct StreamProcessorLimits {
    /// Maximum number of HTTP connections.
    pub max_connections: i64,
    /// The size of RocksDB's block cache, in bytes. If omitted, it follows the memory request, and is at least 32 MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = limits::STATE_CACHE_BYTES.min))]
    pub state_cache_bytes: Option<i64>,
    /// The bytes of state changes and output that start a checkpoint before its interval ends.
    pub state_buffer_bytes: i64,
}

fn default_replicas() -> i32 {
    3
}

fn default_freshness_objective_ms() -> i64 {
    60_000
}

impl Checkpoints {
    /// The block that is set.
    #[must_use]
    pub fn location(&self) -> Option<StoreLocation<'_>> {
        StoreLocation::first(&self.s3, &self.gcs, &self.azure, &self.volume)
    }
}

impl Default for Checkpoints {
    fn default() -> Self {
        Self {
            interval_ms: limits::CHECKPOINT_INTERVAL_MS.default,
            s3: None,
            gcs: None,
            azure: None,
            volume: None,
        }
    }
}

impl Default for StreamProcessorLimits {
    fn default() -> Self {
        Self {
            max_connections: limits::MAX_CONNECTIONS.default,
            state_cache_bytes: None,
            state_buffer_bytes: limits::STATE_BUFFER_BYTES.default,
        }
    }
}

fn checkpoint_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "checkpoints", &[limits::CHECKPOINT_INTERVAL_MS]);
    attach(schema, &[ONE_LOCATION, LOCATION_IMMUTABLE]);
}

fn dead_letter_rules(schema: &mut schemars::Schema) {
    attach(schema, &[DEAD_LETTER_TOPIC]);
}

fn limit_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "limits", &limits::LIMITS);
}
