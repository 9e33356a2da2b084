//! The spec of the KvStore custom resource, and its CEL validation rules.

use quorate_wire::kv_store as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Storage;
use crate::rules::{Rule, attach, attach_bounds, attach_constraints};
use crate::spec::custom_resource;

/// The metadata group of two members would need both.
pub const REPLICAS: Rule = (
    "self == 1 || self >= 3 && self <= 100",
    "replicas must be 1, or 3 to 100: two members have no quorum while either is down",
);

/// An even number needs a larger quorum and tolerates no more failures.
pub const REPLICATION_FACTOR: Rule = (
    "self == 1 || self == 3 || self == 5",
    "replicationFactor must be 1, 3 or 5",
);

/// Read and write quorums must overlap for as long as the data exists.
pub const REPLICATION_FACTOR_IMMUTABLE: Rule = (
    "self == oldSelf",
    "replicationFactor cannot change, because clients choose r and w for it: restore a backup into a new store",
);

/// A member holds at most one replica of a range.
pub const ENOUGH_MEMBERS: Rule = (
    "self.replicas >= self.replicationFactor",
    "replicas must be at least replicationFactor: add members, or create the store with a lower replicationFactor",
);

/// A table's name is part of its keys and of the configuration file.
pub const TABLE_NAME: Rule = (
    "self.name.matches('^[a-z0-9]([-_a-z0-9]*[a-z0-9])?$')",
    "tables must have names of lower-case letters, digits, '-' and '_', such as user-settings",
);

/// Two entries of one name could disagree.
pub const TABLES_UNIQUE: Rule = (
    "self.all(a, self.exists_one(b, a.name == b.name))",
    "tables must have different names",
);

/// A table's mode is part of its keys, so a change would hide its data.
pub const TABLES_ONLY_GROW: Rule = (
    "oldSelf.all(a, self.exists(b, a.name == b.name && a.writes == b.writes))",
    "tables cannot be removed or change their writes: add a table and copy the keys",
);

/// The table `default` exists without being listed.
pub const DEFAULT_TABLE_IMMUTABLE: Rule = (
    "oldSelf.exists(a, a.name == 'default') || self.all(a, a.name != 'default' || a.writes == 'Mixed')",
    "tables can make the table default Strong only at creation: add a table with another name",
);

/// SLO classes must be request classes that members count.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name in ['read', 'write', 'dynamodb'])",
    "slo.classes must be read or write for the HTTP API, or dynamodb",
);

/// Tables would otherwise report a protection that nothing provides.
pub const RECOVERY_NEEDS_SCHEDULE: Rule = (
    "!has(self.dynamodb) || !self.dynamodb.backupsAsPointInTimeRecovery || has(self.backup) && has(self.backup.schedule)",
    "dynamodb.backupsAsPointInTimeRecovery needs scheduled backups: set backup.schedule",
);

custom_resource! {
    /// A sharded key-value store.
    #[kube(
        validation = crate::SIZE_ONLY_GROWS,
        kind = "KvStore",
        doc = "A sharded key-value store with consistency chosen per request, served over HTTP and DynamoDB's API.",
        status = "crate::KvStoreStatus",
        shortname = "kvs",
        scale(
            spec_replicas_path = ".spec.replicas",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Replicas", type_ = "integer", json_path = ".spec.replicas"),
        printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
        printcolumn(name = "Ranges", type_ = "integer", json_path = ".status.ranges")
    )]
    #[x_kube(validation = ENOUGH_MEMBERS)]
    #[x_kube(validation = RECOVERY_NEEDS_SCHEDULE)]
    #[x_kube(validation = crate::RESTORE_ONLY_AT_CREATION)]
    pub struct KvStoreSpec {
        /// Number of members. Scaling out moves ranges to the new members. Scaling in removes the
        /// highest ordinals after their ranges have moved.
        #[serde(default = "three")]
        #[x_kube(validation = REPLICAS)]
        pub replicas: i32,
        /// Number of members that store each range. It cannot change.
        #[serde(default = "three")]
        #[x_kube(validation = REPLICATION_FACTOR, validation = REPLICATION_FACTOR_IMMUTABLE)]
        pub replication_factor: i32,
        /// The tables of the HTTP API. The table `default` always exists, and is `Mixed` unless it
        /// is listed. Adding a table restarts the members one at a time. DynamoDB clients create
        /// their own tables.
        #[serde(default)]
        #[schemars(length(max = 64))]
        #[x_kube(validation = TABLES_UNIQUE, validation = TABLES_ONLY_GROW, validation = DEFAULT_TABLE_IMMUTABLE)]
        pub tables: Vec<KvStoreTable>,
        /// The settings of the DynamoDB API. A change restarts the members one at a time.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dynamodb: Option<KvStoreDynamoDb>,
        /// When ranges split, merge and move.
        #[serde(default)]
        pub ranges: KvStoreRanges,
        /// The volume of each member.
        #[serde(default)]
        pub storage: Storage,
        /// Scheduled and on-demand backups.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backup: Option<crate::Backup>,
        /// The backup to start from. It can be set only at creation, and removed once the resource
        /// is Ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub restore_from: Option<crate::RestoreFrom>,
        /// Per-member limits.
        #[serde(default)]
        pub limits: KvStoreLimits,
        /// The clients' credentials. HTTP clients send the Secret's `password` as
        /// `Authorization: Bearer`. For DynamoDB clients, each key of the Secret is an access key
        /// ID, and its value is the secret access key. By default the operator generates the Secret.
        #[serde(default)]
        #[schemars(transform = crate::spec::without_default)]
        pub auth: crate::Auth,
    }
    slo_classes = SLO_CLASSES;
    wide_column(name = "Backup", type_ = "date", json_path = ".status.backup.lastSuccessTime");
}

/// The settings of the DynamoDB API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct KvStoreDynamoDb {
    /// Also refuses requests that KvStore could serve but AWS refuses, such as an expression with
    /// a reserved word. Set it if the application must also run on AWS.
    pub strict_validation: bool,
    /// Declares that the platform encrypts the members' volumes. Tables may then turn on
    /// `SSESpecification`. KvStore neither checks this nor encrypts anything itself.
    pub encrypted_volumes: bool,
    /// Declares that the backups of `backup.schedule` stand in for point-in-time recovery. Tables
    /// may then turn that on. A restore still returns to the time of a backup.
    pub backups_as_point_in_time_recovery: bool,
}

/// A table of the HTTP API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = table_rules)]
pub struct KvStoreTable {
    /// The name that requests give in `?table=`.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// `Strong` refuses eventual writes, as locks require. `Mixed` accepts both kinds. It cannot
    /// change.
    #[serde(default)]
    pub writes: KvStoreWrites,
}

/// The writes that a table accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum KvStoreWrites {
    /// Only strong writes.
    Strong,
    /// Strong and eventual writes.
    #[default]
    Mixed,
}

/// When ranges split, merge and move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = range_rules)]
pub struct KvStoreRanges {
    /// The size at which a range splits, in bytes.
    pub split_bytes: i64,
    /// The sustained request rate at which a range splits. 0 turns splits by load off.
    pub split_requests_per_second: i64,
    /// The size below which a range with little load merges into the one before it, in bytes. 0
    /// turns merges off.
    pub merge_bytes: i64,
    /// How long a member is unreachable before its replicas are created again on other members, in
    /// milliseconds.
    pub replace_after_ms: i64,
}

/// Per-member limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct KvStoreLimits {
    /// Maximum number of connections to each client port.
    pub max_connections: i64,
    /// Maximum size of a value in the HTTP API, in bytes.
    pub max_value_bytes: i64,
    /// How long a request is retried before it fails, in milliseconds.
    pub request_timeout_ms: i64,
    /// Maximum number of requests in progress. Further requests are refused.
    pub max_pending_requests: i64,
}

fn three() -> i32 {
    3
}

impl Default for KvStoreRanges {
    fn default() -> Self {
        Self {
            split_bytes: limits::SPLIT_BYTES.default,
            split_requests_per_second: limits::SPLIT_REQUESTS_PER_SECOND.default,
            merge_bytes: limits::MERGE_BYTES.default,
            replace_after_ms: limits::REPLACE_AFTER_MS.default,
        }
    }
}

impl Default for KvStoreLimits {
    fn default() -> Self {
        Self {
            max_connections: limits::MAX_CONNECTIONS.default,
            max_value_bytes: limits::MAX_VALUE_BYTES.default,
            request_timeout_ms: limits::REQUEST_TIMEOUT_MS.default,
            max_pending_requests: limits::MAX_PENDING_REQUESTS.default,
        }
    }
}

fn table_rules(schema: &mut schemars::Schema) {
    attach(schema, &[TABLE_NAME]);
}

fn range_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "ranges", &limits::LIMITS);
    attach_constraints(schema, "ranges", &limits::CONSTRAINTS);
}

fn limit_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "limits", &limits::LIMITS);
}
