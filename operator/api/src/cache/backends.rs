//! The parts of the Cache spec that say where a value comes from if it is not in memory: the disk tier, snapshots and HTTP
//! origins.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::Rule;

const TIER_SIZE: Rule = (
    "isQuantity(self) && quantity(self).compareTo(quantity('16Mi')) >= 0",
    "tier.size must be a quantity of at least 16Mi, such as 10Gi",
);
const TIER_HAS_SIZE: Rule = (
    "self.enabled == has(self.size)",
    "tier needs either a size or enabled: false",
);
/// The key is appended to the URL, so the URL must end in its path.
const ORIGIN_URL: Rule = (
    "self.matches('^https?://[A-Za-z0-9.-]+(:[0-9]{1,5})?/([A-Za-z0-9._~%:=-]+/)*$')",
    "origins.url must be an http or https URL that ends in a slash, without credentials or a query, such as http://catalog:8080/products/",
);
const ORIGIN_TTL: Rule = (
    "self >= 1",
    "origins.ttlSeconds must be at least 1: it is how long a value is fresh",
);
const ORIGIN_STALE: Rule = (
    "self >= 0",
    "origins.staleSeconds must not be negative: use 0 to serve no stale values",
);
const ORIGIN_TIMEOUT: Rule = (
    "self >= 1 && self <= 10000",
    "origins.timeoutMs must be 1 to 10000: clients wait for this long",
);

const SNAPSHOT_INTERVAL: Rule = (
    "self >= 1",
    "persistence.intervalSeconds must be at least 1: it is the time between two snapshots",
);

const FSYNC_NEEDS_LOG: Rule = (
    "!has(self.appendFsync) || self.enabled && self.appendOnly",
    "persistence.appendFsync is for the log, which enabled or appendOnly turns off: remove one of them",
);

/// Snapshots of a member's keys, and an append-only log. Besides the tier, a member needs three times
/// `memory` plus 256Mi of its volume, or twice `memory` without the log.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = FSYNC_NEEDS_LOG)]
pub struct CachePersistence {
    /// If false, the cache is volatile: its keys are only in memory, and a restart loses those that no replica has.
    #[serde(default = "default_true")]
    pub enabled: bool,
    /// If false, there is no log, only snapshots. It is for mode `Standalone`.
    #[serde(default = "default_true")]
    pub append_only: bool,
    /// The time from the end of one snapshot to the start of the next. Without a log, a crash loses
    /// the writes since the last complete one.
    #[serde(default = "default_interval_seconds")]
    #[x_kube(validation = SNAPSHOT_INTERVAL)]
    pub interval_seconds: i32,
    /// When the append-only log is synced. Defaults to `EverySecond`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub append_fsync: Option<AppendFsync>,
}

impl CachePersistence {
    /// When the log is synced. `None` without a log.
    #[must_use]
    pub fn fsync(&self) -> Option<AppendFsync> {
        let policy = self.append_fsync.unwrap_or(AppendFsync::EverySecond);
        self.append_only.then_some(policy)
    }
}

impl Default for CachePersistence {
    fn default() -> Self {
        Self {
            enabled: true,
            append_only: true,
            interval_seconds: default_interval_seconds(),
            append_fsync: None,
        }
    }
}

/// When the append-only log is synced, as in Redis's `appendfsync`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AppendFsync {
    /// A power loss costs the writes of about the last second.
    EverySecond,
    /// Before each reply, so no acknowledged write is lost.
    Always,
}

/// A second tier for strings that are evicted from memory.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(validation = TIER_HAS_SIZE)]
pub struct CacheTier {
    /// If false, there is no tier. It removes the tier of a running cache, with the values in it.
    #[serde(default = "default_true")]
    pub enabled: bool,
    /// The disk space that each member uses. It may be up to 80% of `storage.size`.
    #[schemars(schema_with = "crate::quantity::size_schema")]
    #[x_kube(validation = TIER_SIZE)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Quantity>,
}

/// An HTTP service that owns the values of some keys.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CacheOrigin {
    /// The keys that start with this text belong to the origin. The longest matching prefix wins.
    #[schemars(length(min = 1, max = 256))]
    pub prefix: String,
    /// The base URL. The rest of the key is appended as one percent-encoded path segment.
    #[schemars(length(max = 1024))]
    #[x_kube(validation = ORIGIN_URL)]
    pub url: String,
    /// How long a value is served without asking the origin again.
    #[serde(default = "default_ttl_seconds")]
    #[x_kube(validation = ORIGIN_TTL)]
    pub ttl_seconds: i32,
    /// For how much longer it is served if the origin fails.
    #[serde(default = "default_stale_seconds")]
    #[x_kube(validation = ORIGIN_STALE)]
    pub stale_seconds: i32,
    /// The time limit of one request to the origin.
    #[serde(default = "default_timeout_ms")]
    #[x_kube(validation = ORIGIN_TIMEOUT)]
    pub timeout_ms: i32,
    /// Whether `SET` and `DEL` are sent to the origin, as `PUT` and `DELETE`, before they are acknowledged.
    #[serde(default)]
    pub write_through: bool,
}

fn default_true() -> bool {
    true
}

fn default_interval_seconds() -> i32 {
    300
}

fn default_ttl_seconds() -> i32 {
    60
}

fn default_stale_seconds() -> i32 {
    300
}

fn default_timeout_ms() -> i32 {
    2000
}
