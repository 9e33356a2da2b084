//! The spec of the RaftCluster custom resource, and its CEL validation rules.

use quorate_wire::raft_cluster as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::etcd::{
    CLIENT_CA, CLIENT_CA_NEEDS_AUTH, HISTORY_IS_COMPACTED, RaftClusterEtcd, RaftClusterHistory,
};
use crate::Storage;
use crate::rules::{Rule, attach, attach_bounds, attach_constraints};
use crate::spec::custom_resource;

/// An even number needs a larger quorum and tolerates no more failures.
pub const MEMBERS_ARE_ODD: Rule = (
    "self < 1 || self > 7 || self % 2 == 1",
    "members must be 1, 3, 5 or 7: an even number tolerates no more failures than the odd one below it",
);

/// Every additional member replicates every write.
pub const MAX_MEMBERS: Rule = (
    "self <= 7",
    "members must be 1, 3, 5 or 7: more would only slow every write, which a majority must have on disk",
);

/// A cluster with no members could never be scaled up again.
pub const MEMBERS_NOT_ZERO: Rule = (
    "self != 0",
    "members must be 1, 3, 5 or 7: 0 would leave no member to hold the data; to remove a cluster, delete its resource",
);

/// Catches a stray minus sign.
pub const MEMBERS_NOT_NEGATIVE: Rule = (
    "self >= 0",
    "members must be 1, 3, 5 or 7: it cannot be negative",
);

/// A log that is due for compaction, its snapshot and the reserve must fit at once, or members refuse writes forever. The sum
/// uses doubles to avoid integer overflow. Other rules report an invalid size.
pub const STORAGE_FITS_LOG: Rule = (
    "!isQuantity(self.storage.size) || quantity(self.storage.size).compareTo(quantity('512Mi')) < 0 \
     || quantity(self.storage.size).asApproximateFloat() \
     >= double(self.limits.freeSpaceReserveBytes) \
     + 2.0 * double(has(self.snapshots.compactAfterBytes) ? self.snapshots.compactAfterBytes : 67108864)",
    "storage.size must hold limits.freeSpaceReserveBytes and twice snapshots.compactAfterBytes (the log and a snapshot), \
     or members would refuse every write: raise the size or lower these settings",
);

/// A key beyond the limit can be neither read nor deleted.
pub const KEY_LIMIT_ONLY_GROWS: Rule = (
    "self.maxKeyBytes >= oldSelf.maxKeyBytes",
    "limits.maxKeyBytes can only grow: longer keys that are there already could be neither read nor deleted",
);

/// SLO classes must be request classes that members count.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name in ['read', 'write', 'etcd'])",
    "slo.classes must be read or write for the HTTP API, or etcd",
);

custom_resource! {
    /// A replicated key-value store: one raft group of 1, 3, 5 or 7 members.
    #[kube(
        validation = crate::SIZE_ONLY_GROWS,
        kind = "RaftCluster",
        doc = "A replicated key-value store: one raft group of 1, 3, 5 or 7 members, served over HTTP and etcd's v3 API.",
        status = "crate::RaftClusterStatus",
        shortname = "rcl",
        scale(
            spec_replicas_path = ".spec.members",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Members", type_ = "integer", json_path = ".spec.members"),
        printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
        printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader")
    )]
    #[x_kube(validation = STORAGE_FITS_LOG)]
    #[x_kube(validation = crate::RESTORE_ONLY_AT_CREATION)]
    #[x_kube(validation = CLIENT_CA, validation = CLIENT_CA_NEEDS_AUTH, validation = HISTORY_IS_COMPACTED)]
    pub struct RaftClusterSpec {
        /// Number of voting members. 3 tolerate one failure, 5 two, 7 three, and 1 none.
        #[serde(default = "default_members")]
        #[x_kube(validation = MEMBERS_ARE_ODD, validation = MAX_MEMBERS)]
        #[x_kube(validation = MEMBERS_NOT_ZERO, validation = MEMBERS_NOT_NEGATIVE)]
        pub members: i32,
        /// The volume of each member.
        #[serde(default)]
        pub storage: Storage,
        /// Serves etcd's v3 API on port 2379, on the same keys as `/kv`. `etcd: {}` enables it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub etcd: Option<RaftClusterEtcd>,
        /// Automatic compaction of past revisions. Its defaults also apply without this block.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub history: Option<RaftClusterHistory>,
        /// Scheduled and on-demand backups.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backup: Option<crate::Backup>,
        /// The backup to start from. It can be set only at creation, and removed once the resource is Ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub restore_from: Option<crate::RestoreFrom>,
        /// Raft election and heartbeat timing.
        #[serde(default)]
        pub timing: RaftClusterTiming,
        /// Log compaction thresholds.
        #[serde(default)]
        pub snapshots: RaftClusterSnapshots,
        /// Per-member limits. A request that exceeds one is refused with an error that names the limit.
        #[serde(default)]
        pub limits: RaftClusterLimits,
        /// The password that clients must send as `Authorization: Bearer`, and that of the etcd user `root`. By default
        /// the operator generates it.
        #[serde(default)]
        #[schemars(transform = crate::spec::without_default)]
        pub auth: crate::Auth,
    }
    slo_classes = SLO_CLASSES;
    wide_column(name = "Term", type_ = "integer", json_path = ".status.term");
    wide_column(name = "Backup", type_ = "date", json_path = ".status.backup.lastSuccessTime");
}

/// Raft election and heartbeat timing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = timing_rules)]
pub struct RaftClusterTiming {
    /// Election timeout in milliseconds, randomized up to twice this value. Raise it if the network between zones is slow.
    pub election_timeout_ms: i64,
    /// The leader's heartbeat interval, in milliseconds.
    pub heartbeat_interval_ms: i64,
    /// How often the members compare hashes of their data, in milliseconds; by default every hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_check_interval_ms: Option<i64>,
}

/// Log compaction thresholds. The log is compacted when either is reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = snapshot_rules)]
pub struct RaftClusterSnapshots {
    /// Number of applied entries that triggers compaction.
    pub compact_after_entries: i64,
    /// Log size in bytes that triggers compaction. If omitted, it follows the memory request, up to 64 MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = limits::COMPACT_AFTER_BYTES.min))]
    pub compact_after_bytes: Option<i64>,
    /// Number of entries kept after compaction, so that a slightly lagging member needs no snapshot.
    pub keep_entries: i64,
}

/// Per-member limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct RaftClusterLimits {
    /// The longest key, in bytes (414 beyond). It can be raised later, not lowered.
    pub max_key_bytes: i64,
    /// The largest value, in bytes (413 beyond).
    pub max_value_bytes: i64,
    /// Maximum number of conditions, and of operations, in one batch (400 beyond).
    pub max_batch_operations: i64,
    /// Maximum body size of a batch, in bytes (413 beyond).
    pub max_batch_bytes: i64,
    /// Maximum number of entries in one page.
    pub max_page_entries: i64,
    /// Maximum bytes of uncommitted writes (429 beyond).
    pub max_pending_bytes: i64,
    /// Maximum number of pending requests (429 beyond).
    pub max_pending_requests: i64,
    /// Maximum number of client connections.
    pub max_connections: i64,
    /// Maximum number of client sessions in the group (429 beyond).
    pub max_sessions: i64,
    /// How long a session lives after its last write, in milliseconds.
    pub session_lifetime_ms: i64,
    /// How long a request may take, in milliseconds.
    pub request_timeout_ms: i64,
    /// How many entries a voter may lag and still be Ready.
    pub lag_bound_entries: i64,
    /// Free disk space in bytes below which client writes are refused. Internal writes continue.
    pub free_space_reserve_bytes: i64,
}

fn default_members() -> i32 {
    3
}

impl Default for RaftClusterTiming {
    fn default() -> Self {
        Self {
            election_timeout_ms: limits::ELECTION_TIMEOUT_MS.default,
            heartbeat_interval_ms: limits::HEARTBEAT_INTERVAL_MS.default,
            hash_check_interval_ms: None,
        }
    }
}

impl Default for RaftClusterSnapshots {
    fn default() -> Self {
        Self {
            compact_after_entries: limits::COMPACT_AFTER_ENTRIES.default,
            compact_after_bytes: None,
            keep_entries: limits::KEEP_ENTRIES.default,
        }
    }
}

impl Default for RaftClusterLimits {
    fn default() -> Self {
        Self {
            max_key_bytes: limits::MAX_KEY_BYTES.default,
            max_value_bytes: limits::MAX_VALUE_BYTES.default,
            max_batch_operations: limits::MAX_BATCH_OPERATIONS.default,
            max_batch_bytes: limits::MAX_BATCH_BYTES.default,
            max_page_entries: limits::MAX_PAGE_ENTRIES.default,
            max_pending_bytes: limits::MAX_PENDING_BYTES.default,
            max_pending_requests: limits::MAX_PENDING_REQUESTS.default,
            max_connections: limits::MAX_CONNECTIONS.default,
            max_sessions: limits::MAX_SESSIONS.default,
            session_lifetime_ms: limits::SESSION_LIFETIME_MS.default,
            request_timeout_ms: limits::REQUEST_TIMEOUT_MS.default,
            lag_bound_entries: limits::LAG_BOUND_ENTRIES.default,
            free_space_reserve_bytes: limits::FREE_SPACE_RESERVE_BYTES.default,
        }
    }
}

fn timing_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "timing", &limits::LIMITS);
    attach_bounds(schema, "timing", &limits::OPTIONAL_LIMITS);
    attach_constraints(schema, "timing", &limits::CONSTRAINTS);
}

fn snapshot_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "snapshots", &limits::LIMITS);
    attach_constraints(schema, "snapshots", &limits::CONSTRAINTS);
}

fn limit_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "limits", &limits::LIMITS);
    attach_constraints(schema, "limits", &limits::CONSTRAINTS);
    attach(schema, &[KEY_LIMIT_ONLY_GROWS]);
}
