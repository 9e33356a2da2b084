//! The spec of the Cache custom resource, and its CEL validation rules.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_wire::cache as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::backends::{CacheOrigin, CachePersistence, CacheTier};
use crate::rules::{Rule, attach_bounds};
use crate::spec::custom_resource;
use crate::{Auth, AutoSizedStorage};

/// Bounds of `shards`.
pub const SHARDS: Rule = (
    "self >= 1 && self <= 100",
    "shards must be 1 to 100: each shard needs its own member",
);

/// Bounds of `replicas`.
pub const REPLICAS: Rule = (
    "self >= 0 && self <= 5",
    "replicas must be 0 to 5: each holds a full copy of its shard",
);

/// Failover needs a majority, and two members have none once either fails.
pub const CLUSTER_NEEDS_QUORUM: Rule = (
    "self.mode != 'Cluster' || !has(self.replicas) || self.shards * (1 + self.replicas) >= 3",
    "shards times (1 + replicas) must be at least 3 in mode Cluster: failover needs a majority of the first three members",
);

/// Replica acknowledgement needs a replica.
pub const REPLICA_ACK_NEEDS_REPLICAS: Rule = (
    "!has(self.replication.acknowledge) || self.replication.acknowledge != 'Replica' || !has(self.replicas) || self.replicas > 0",
    "replication.acknowledge can be Replica only with replicas: raise replicas, or let the primary acknowledge",
);

/// Rejects replication settings that mode `Standalone` would silently ignore.
pub const REPLICAS_NEED_CLUSTER_MODE: Rule = (
    "self.mode != 'Standalone' || (!has(self.replicas) || self.replicas <= 1) \
     && (!has(self.replication.acknowledge) || self.replication.acknowledge == 'Primary')",
    "replicas and replication are for mode Cluster or Replicated: set mode, or omit them",
);
/// Behind one address, independent members would each have another value for a key.
pub const SHARDS_NEED_CLIENT_SHARDING: Rule = (
    "self.mode != 'Standalone' || self.shards <= 1 || has(self.sharding)",
    "shards above 1 in mode Standalone are independent caches without a shared address: add sharding: Client if your clients \
     choose the member for each key, or create a cache in mode Cluster",
);
const SHARDING_NEEDS_STANDALONE: Rule = (
    "self.mode == 'Standalone' || !has(self.sharding)",
    "sharding is for mode Standalone: omit it",
);
/// One keyspace is one shard.
const REPLICATED_HAS_ONE_SHARD: Rule = (
    "self.mode != 'Replicated' || self.shards == 1",
    "shards must be 1 in mode Replicated: change spec.replicas for more members, or use mode Cluster",
);
/// See [`CLUSTER_NEEDS_QUORUM`].
const REPLICATED_NEEDS_QUORUM: Rule = (
    "self.mode != 'Replicated' || !has(self.replicas) || self.replicas >= 2",
    "replicas must be at least 2 in mode Replicated: failover needs a majority of three members",
);
/// Only that mode answers `SENTINEL`.
const SENTINEL_NEEDS_REPLICATED: Rule = (
    "self.mode == 'Replicated' || !has(self.sentinelMasterName)",
    "sentinelMasterName is for mode Replicated: set mode, or omit it",
);
const ANONYMOUS_SENTINEL_NEEDS_REPLICATED: Rule = (
    "self.mode == 'Replicated' || !has(self.anonymousSentinel) || !self.anonymousSentinel",
    "anonymousSentinel is for mode Replicated: set mode, or omit it",
);
/// Sentinel's messages separate their fields by spaces.
const SENTINEL_MASTER_NAME: Rule = (
    "self.matches('^[A-Za-z0-9._-]+$')",
    "sentinelMasterName must consist of letters, digits, dots, hyphens and underscores",
);
/// A write that only the failed primary has synced is lost when a replica is promoted.
const ALWAYS_NEEDS_REPLICA_ACK: Rule = (
    "!has(self.persistence) || !has(self.persistence.appendFsync) || self.persistence.appendFsync != 'Always' \
     || self.mode == 'Standalone' || has(self.replicas) && self.replicas == 0 \
     || !has(self.replication.acknowledge) || self.replication.acknowledge == 'Replica'",
    "persistence.appendFsync Always needs replication.acknowledge Replica, or a failover would lose synced writes",
);

/// Only a single standalone member has the keyspace of another mode.
pub const MODE_IMMUTABLE: Rule = (
    "self.mode == oldSelf.mode || self.mode == 'Replicated' && oldSelf.mode == 'Standalone' && oldSelf.shards == 1",
    "mode cannot change, except from Standalone with one shard to Replicated: create a new cache and fill it",
);

/// A standalone member has a volume only for its tier and its persistence. Before 0.7.0, a stored spec without `persistence`
/// had none, so only the operator can check this rule and the next for such a spec.
pub const VOLUME_STAYS: Rule = (
    "self.mode != 'Standalone' || has(self.tier) && self.tier.enabled || !has(self.persistence) || self.persistence.enabled \
     || !(has(oldSelf.tier) && oldSelf.tier.enabled) && !(has(oldSelf.persistence) && oldSelf.persistence.enabled)",
    "tier or persistence must stay in mode Standalone, because the volume cannot be removed: create a new cache",
);
/// The files would stay on the volumes, and bring old keys back if persistence returned.
pub const PERSISTENCE_STAYS: Rule = (
    "self.mode == 'Standalone' || !has(self.persistence) || self.persistence.enabled \
     || !(has(oldSelf.persistence) && oldSelf.persistence.enabled)",
    "persistence cannot be turned off in mode Replicated or Cluster: keep it, or create a new cache",
);
/// The log records which writes of its shard a member has.
const REPLICATION_NEEDS_LOG: Rule = (
    "self.mode == 'Standalone' || !has(self.persistence) || self.persistence.appendOnly",
    "persistence.appendOnly can be false only in mode Standalone: omit it",
);
/// A restored member must keep its keys. Only the clients know which standalone member has a key.
const BACKUP_NEEDS_PERSISTENCE: Rule = (
    "!has(self.backup) || (!has(self.persistence) || self.persistence.enabled) && (self.mode == 'Cluster' || self.shards == 1)",
    "backup needs persistence, and one shard unless mode is Cluster",
);
const RESTORE_NEEDS_PERSISTENCE: Rule = (
    "!has(self.restoreFrom) || (!has(self.persistence) || self.persistence.enabled) && (self.mode == 'Cluster' || self.shards == 1)",
    "restoreFrom needs persistence, and one shard unless mode is Cluster",
);
/// Only evicted values reach the tier.
pub const TIER_NEEDS_EVICTION: Rule = (
    "!has(self.tier) || !self.tier.enabled || self.eviction != 'NoEviction'",
    "tier holds evicted values, and by default nothing is evicted: add eviction: S3Fifo or another policy, or remove tier",
);
/// A demoted key would still have the shortest TTL, and be evicted next.
const TIER_EXCLUDES_VOLATILE_TTL: Rule = (
    "!has(self.tier) || !self.tier.enabled || self.eviction != 'VolatileTtl'",
    "eviction VolatileTtl moves no values to the tier: choose another policy, or remove tier",
);
/// The event classes of Redis.
pub const KEYSPACE_EVENTS: Rule = (
    "self.matches('^[KEAg$lshzxetdmn]*$')",
    "notifyKeyspaceEvents must consist of the letters KEAg$lshzxetdmn, such as Egx",
);
/// Separate from the minimum, so that a wrong unit is not reported as too little memory.
pub const MEMORY_IS_A_QUANTITY: Rule = (
    "isQuantity(self)",
    "memory must be a quantity with a valid unit (Mi, Gi, Ti, M, G or T): write 1Gi, not 1gb or 1GB",
);

/// Minimum memory, which leaves room for the engine's tables.
pub const MIN_MEMORY: Rule = (
    "!isQuantity(self) || quantity(self).compareTo(quantity('32Mi')) >= 0",
    "memory must be a quantity of at least 32Mi, such as 1Gi or 512Mi (512m is half a byte): tables and connections use \
     part of it",
);

/// Lower bound of the hot key threshold.
pub const HOT_KEY_REQUESTS: Rule = (
    "self >= 1",
    "hotKeyRequests must be at least 1: it is the requests per second that make a key hot",
);

/// A key lives for at least half of its TTL.
pub const TTL_JITTER: Rule = (
    "self >= 0 && self <= 50",
    "ttlJitterPercent must be 0 to 50: it is the most by which a TTL is shortened",
);

/// Keeps one large value from evicting all others.
pub const VALUES_FIT: Rule = (
    "!isQuantity(self.memory) || quantity(self.memory).compareTo(quantity('32Mi')) < 0 \
     || quantity(self.memory).asApproximateFloat() >= 4.0 * double(self.limits.maxValueBytes)",
    "memory must hold 4 values of limits.maxValueBytes, or one value could evict all others: raise memory or lower the limit",
);

/// Bounds of `limits.maxCollectionBytes`.
const MAX_COLLECTION_BYTES: Rule = (
    "self >= 1",
    "limits.maxCollectionBytes must be at least 1; leave it out for no limit",
);

/// SLO classes must be request classes that members count.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'command')",
    "slo.classes must be command: members count reads and writes as one",
);

custom_resource! {
    /// An in-memory cache that speaks Redis' protocol.
    #[kube(
        validation = crate::STATED_SIZE_ONLY_GROWS,
        kind = "Cache",
        doc = "An in-memory cache that speaks the Redis protocol and stays within its memory limit.",
        status = "crate::CacheStatus",
        shortname = "che",
        scale(
            spec_replicas_path = ".spec.shards",
            status_replicas_path = ".status.shards",
            label_selector_path = ".status.shardSelector"
        ),
        printcolumn(name = "Mode", type_ = "string", json_path = ".spec.mode"),
        printcolumn(name = "Shards", type_ = "integer", json_path = ".status.shards"),
        printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
        printcolumn(name = "Memory", type_ = "string", json_path = ".status.memory")
    )]
    #[x_kube(
        validation = VALUES_FIT,
        validation = CLUSTER_NEEDS_QUORUM,
        validation = REPLICA_ACK_NEEDS_REPLICAS,
        validation = REPLICAS_NEED_CLUSTER_MODE,
        validation = SHARDS_NEED_CLIENT_SHARDING,
        validation = SHARDING_NEEDS_STANDALONE,
        validation = MODE_IMMUTABLE,
        validation = VOLUME_STAYS,
        validation = TIER_NEEDS_EVICTION,
        validation = TIER_EXCLUDES_VOLATILE_TTL,
        validation = PERSISTENCE_STAYS,
        validation = REPLICATION_NEEDS_LOG,
        validation = REPLICATED_HAS_ONE_SHARD,
        validation = REPLICATED_NEEDS_QUORUM,
        validation = SENTINEL_NEEDS_REPLICATED,
        validation = ANONYMOUS_SENTINEL_NEEDS_REPLICATED,
        validation = ALWAYS_NEEDS_REPLICA_ACK,
        validation = BACKUP_NEEDS_PERSISTENCE,
        validation = RESTORE_NEEDS_PERSISTENCE,
        validation = crate::RESTORE_ONLY_AT_CREATION
    )]
    pub struct CacheSpec {
        /// Whether members run independently, as a primary with replicas, or as a Redis Cluster.
        #[serde(default)]
        pub mode: CacheMode,
        /// Number of shards. In mode `Cluster` a change migrates slots online. In mode `Standalone` each shard is an independent
        /// cache, and more than one needs `sharding`.
        #[serde(default = "default_shards")]
        #[x_kube(validation = SHARDS)]
        pub shards: i32,
        /// Who assigns keys to the members in mode `Standalone`. With it, there is no client Service and no shared address.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub sharding: Option<Sharding>,
        /// Number of replicas per shard, in addition to the primary, in the modes `Replicated` (at
        /// least 2) and `Cluster`. One is promoted when the primary fails. Defaults to 2, so that a restart refuses no write.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[x_kube(validation = REPLICAS)]
        pub replicas: Option<i32>,
        /// When a write is acknowledged, in the modes `Replicated` and `Cluster`.
        #[serde(default)]
        pub replication: Replication,
        /// The name by which Sentinel clients ask for the primary, in mode `Replicated`. If it is
        /// omitted, the name is `mymaster`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 128))]
        #[x_kube(validation = SENTINEL_MASTER_NAME)]
        pub sentinel_master_name: Option<String>,
        /// If true, Sentinel clients find the primary without a password, as with Redis Sentinel by
        /// default. The data still needs `auth` or `acl`. It is for mode `Replicated`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub anonymous_sentinel: Option<bool>,
        /// The volume of each member, for the cluster map, the tier, the snapshots and the log. A
        /// standalone member has none if it is volatile and has no `tier`.
        #[serde(default)]
        pub storage: AutoSizedStorage,
        /// Memory limit of each member, including all overhead. `eviction` says what happens at the limit. The pod
        /// requests an eighth more, plus 64Mi, for the process itself.
        #[serde(default = "default_memory")]
        #[schemars(schema_with = "crate::quantity::size_schema")]
        #[x_kube(validation = MEMORY_IS_A_QUANTITY, validation = MIN_MEMORY)]
        pub memory: Quantity,
        /// The eviction policy. By default nothing is evicted, and writes are refused at the memory limit.
        #[serde(default)]
        pub eviction: Eviction,
        /// Shortens each TTL by a random amount of up to this percentage, so that keys written together do not expire together. Do
        /// not use it for caches that hold locks. Absolute expiry times (`EXAT`, `EXPIREAT`) are not changed.
        #[serde(default)]
        #[x_kube(validation = TTL_JITTER)]
        pub ttl_jitter_percent: i32,
        /// Requests per second from which a key counts as hot, for the metric `quorate_cache_hot_keys` and for HTTP reads with
        /// `maxStalenessMs`. A change needs no restart.
        #[serde(default = "default_hot_key_requests")]
        #[x_kube(validation = HOT_KEY_REQUESTS)]
        pub hot_key_requests: i32,
        /// Per-member limits.
        #[serde(default)]
        pub limits: CacheLimits,
        /// The password that clients must send with `AUTH`. By default the operator generates it.
        #[serde(default)]
        #[schemars(transform = crate::spec::without_default)]
        pub auth: Auth,
        /// ACL users, with their passwords, commands, keys and channels.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub acl: Option<CacheAcl>,
        /// The keyspace notifications to publish, as in Redis's `notify-keyspace-events`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 32))]
        #[x_kube(validation = KEYSPACE_EVENTS)]
        pub notify_keyspace_events: Option<String>,
        /// A second tier on each member's volume. Evicted strings move there, and return to memory when they are read.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub tier: Option<CacheTier>,
        /// How the keys are kept on each member's volume. By default there are snapshots, and a log that is synced every second.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub persistence: Option<CachePersistence>,
        /// Scheduled and on-demand backups. They need `persistence`, and in mode `Standalone` one shard.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backup: Option<crate::Backup>,
        /// The backup to start from. It can be set only at creation, and removed once the resource is Ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub restore_from: Option<crate::RestoreFrom>,
        /// HTTP services from which missing keys are read, by key prefix.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 16))]
        pub origins: Vec<CacheOrigin>,
    }
    slo_classes = SLO_CLASSES;
    wide_column(name = "Backup", type_ = "date", json_path = ".status.backup.lastSuccessTime");
    describe {
        /// Resource requests and limits of each member. Memory is raised to what `memory` needs.
        resources,
    }
}

/// The cache's topology.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CacheMode {
    /// Independent members.
    #[default]
    Standalone,
    /// A primary with replicas. Clients see one server at one address, or use Sentinel discovery.
    Replicated,
    /// Redis Cluster: slots are distributed over shards, and a replica is promoted when its primary fails.
    Cluster,
}

impl CacheMode {
    /// Whether the members form a Raft group, whose controller chooses the primaries.
    #[must_use]
    pub fn has_controller(self) -> bool {
        self != Self::Standalone
    }
}

/// Who assigns keys to independent members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Sharding {
    /// The clients, with a hash ring or a proxy that addresses each pod.
    Client,
}

impl CacheSpec {
    /// The size of the second tier, if there is one.
    #[must_use]
    pub fn tier_size(&self) -> Option<&Quantity> {
        self.tier.as_ref()?.size.as_ref()
    }

    /// The number of replicas per shard.
    #[must_use]
    pub fn replicas(&self) -> i32 {
        match self.mode {
            CacheMode::Standalone => 0,
            CacheMode::Replicated | CacheMode::Cluster => self.replicas.unwrap_or(2),
        }
    }

    /// Which members must have a write before it is acknowledged.
    #[must_use]
    pub fn acknowledge(&self) -> Acknowledge {
        self.replication
            .acknowledge
            .unwrap_or(match self.replicas() {
                0 => Acknowledge::Primary,
                _ => Acknowledge::Replica,
            })
    }

    /// `None` if the cache is volatile.
    #[must_use]
    pub fn persistence(&self) -> Option<CachePersistence> {
        Some(self.persistence.clone().unwrap_or_default()).filter(|it| it.enabled)
    }
}

/// The source of the ACL users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CacheAcl {
    /// A Secret with the key `users.acl`, in the format of Redis's ACL file. A change of its content needs no restart.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
}

/// Replication settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Replication {
    /// Which members must have a write before it is acknowledged. Defaults to `Replica` if there are replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledge: Option<Acknowledge>,
}

/// Which members must have a write before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Acknowledge {
    /// The primary only. An unplanned failover loses the writes that were not yet replicated, and is reported.
    Primary,
    /// The primary and all in-sync replicas, so no single failure loses a write. Writes are refused while no replica is in sync.
    Replica,
}

/// The eviction policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Eviction {
    /// S3-FIFO: keys that were accessed only once are evicted first, so a scan does not evict the working set.
    S3Fifo,
    /// Least recently used.
    Lru,
    /// Least frequently used, with decay.
    Lfu,
    /// ARC: balances recency and frequency according to recent misses.
    Arc,
    /// SIEVE: a FIFO queue that skips accessed keys.
    Sieve,
    /// Least recently used, among the keys with a TTL. If there are none, writes get the error `OOM`.
    VolatileLru,
    /// Least frequently used, among the keys with a TTL.
    VolatileLfu,
    /// A random key with a TTL.
    VolatileRandom,
    /// The key with the shortest TTL.
    VolatileTtl,
    /// Nothing is evicted. At the memory limit, writes get the error `OOM`.
    #[default]
    NoEviction,
}

impl Eviction {
    /// Which keys it protects: 0 for none, 1 for those without a TTL, and 2 for all.
    pub fn protection(self) -> u8 {
        match self {
            Self::S3Fifo | Self::Lru | Self::Lfu | Self::Arc | Self::Sieve => 0,
            Self::VolatileLru | Self::VolatileLfu | Self::VolatileRandom | Self::VolatileTtl => 1,
            Self::NoEviction => 2,
        }
    }
}

/// Per-member limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct CacheLimits {
    /// Maximum number of client connections. Further clients get an error and are disconnected.
    pub max_clients: i64,
    /// The longest key, in bytes.
    pub max_key_bytes: i64,
    /// The largest value, in bytes: a string, or one element of a hash, list, set, sorted set or stream.
    pub max_value_bytes: i64,
    /// The largest hash, list, set, sorted set or stream, in bytes: its elements plus up to 10 bytes each (a stream: about 30).
    /// A write beyond it gets an
    /// error. Without it, a collection may fill `memory`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{ "rule": MAX_COLLECTION_BYTES.0, "message": MAX_COLLECTION_BYTES.1 }]))]
    pub max_collection_bytes: Option<i64>,
    /// Maximum size of an incomplete command, in bytes. A client that exceeds it is disconnected.
    pub max_request_bytes: i64,
    /// Maximum size of a client's output buffer, in bytes. A client that exceeds it, or a quarter of `memory`, is disconnected.
    pub max_output_bytes: i64,
}

fn default_shards() -> i32 {
    1
}

fn default_hot_key_requests() -> i32 {
    1000
}

fn default_memory() -> Quantity {
    Quantity(format!("{}Mi", limits::MEMORY_BYTES.default >> 20))
}

impl Default for CacheLimits {
    fn default() -> Self {
        Self {
            max_clients: limits::MAX_CLIENTS.default,
            max_key_bytes: limits::MAX_KEY_BYTES.default,
            max_value_bytes: limits::MAX_VALUE_BYTES.default,
            max_collection_bytes: None,
            max_request_bytes: limits::MAX_REQUEST_BYTES.default,
            max_output_bytes: limits::MAX_OUTPUT_BYTES.default,
        }
    }
}

fn limit_rules(schema: &mut schemars::Schema) {
    attach_bounds(schema, "limits", &limits::LIMITS);
}

#[cfg(test)]
mod tests {
    use quorate_wire::Comparison;

    use super::*;

    #[test]
    fn largest_allowed_cluster_equals_max_members() {
        let max_of = |(rule, _): Rule| rule.rsplit_once("<= ").unwrap().1.parse::<usize>().unwrap();
        assert_eq!(max_of(SHARDS) * (1 + max_of(REPLICAS)), limits::MAX_MEMBERS);
    }

    /// A CEL rule is a string constant, so it repeats the number from the limit table.
    #[test]
    fn memory_rules_match_the_limit_table() {
        let min = format!("'{}Mi'", limits::MEMORY_BYTES.min >> 20);
        for (rule, _) in [MIN_MEMORY, VALUES_FIT] {
            assert!(rule.contains(&min), "{rule}");
        }
        let Comparison::AtLeastTimes(times) = limits::VALUES_FIT.comparison else {
            panic!("{:?}", limits::VALUES_FIT)
        };
        let (rule, message) = VALUES_FIT;
        assert!(rule.contains(&format!(">= {times}.0 *")), "{rule}");
        assert!(message.contains(&format!("{times} values")), "{message}");
    }
}
