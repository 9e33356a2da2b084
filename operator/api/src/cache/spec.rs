//! What a user asks for.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::{CustomResource, KubeSchema};
use quorate_wire::cache as limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rules::{IMAGE, NAME, Rule, VERSION, bound};
use crate::{
    Auth, Logging, Monitoring, PodOverrides, Pods, Resources, Retention, RetentionPolicy,
    RolloutSpec, Service, Slo, Storage, Tls,
};

/// As many as anybody shards by hand.
pub const SHARDS: Rule = (
    "self >= 1 && self <= 100",
    "shards must be 1 to 100: each is a member of its own",
);

/// Each has all keys of its shard.
pub const REPLICAS: Rule = (
    "self >= 0 && self <= 5",
    "replicas must be 0 to 5: each holds all keys of its shard once more",
);

/// A majority decides who takes over: of two there is none without both.
pub const A_MAJORITY_DECIDES: Rule = (
    "self.mode != 'Cluster' || self.shards * (1 + self.replicas) >= 3",
    "shards times (1 + replicas) must be at least 3 in mode Cluster: a majority of the first three decides who takes over",
);

/// Nobody would acknowledge.
pub const WHO_ACKNOWLEDGES: Rule = (
    "self.replication.acknowledge != 'Replica' || self.replicas > 0",
    "replication.acknowledge can be Replica only with replicas: raise replicas, or let the primary acknowledge",
);

/// Who asks for replicas must not believe that there are some.
pub const REPLICAS_ARE_OF_A_CLUSTER: Rule = (
    "self.mode == 'Cluster' || self.replicas <= 1 && self.replication.acknowledge == 'Primary'",
    "replicas and replication are for mode Cluster: set mode to Cluster, or leave them out",
);

/// The members of the one know nothing of each other.
pub const MODE_IS_FIXED: Rule = (
    "self.mode == oldSelf.mode",
    "mode cannot change on a living cache: make a new one, and fill it",
);

/// Members with and without certificates do not speak to one another.
pub const TLS_STAYS: Rule = (
    "self.mode != 'Cluster' || has(self.tls) == has(oldSelf.tls)",
    "tls cannot be switched on or off on a living cache in mode Cluster: make a new one, and fill it (tls.secretName may change)",
);

/// Separate from the minimum, so that a wrong unit is not reported as too little memory.
pub const MEMORY_IS_A_QUANTITY: Rule = (
    "isQuantity(self)",
    "memory must be a quantity with a valid unit (Mi, Gi, Ti, M, G or T): write 1Gi, not 1gb or 1GB",
);

/// The engine's own tables need some.
pub const MEMORY_SUFFICES: Rule = (
    "!isQuantity(self) || quantity(self).compareTo(quantity('32Mi')) >= 0",
    "memory must be a quantity of at least 32Mi, as 1Gi or 512Mi (512m is half a byte): tables and connections use part of it",
);

/// Of a key that nobody asks for none is hot.
pub const HOT_KEY_REQUESTS: Rule = (
    "self >= 1",
    "hotKeyRequests must be at least 1: so many requests a second for one key",
);

/// A key lives for half of its time at least.
pub const TTL_JITTER: Rule = (
    "self >= 0 && self <= 50",
    "ttlJitterPercent must be 0 to 50: by so much of its time a key may expire sooner",
);

/// Else one value would push out all others.
pub const VALUES_FIT: Rule = (
    "!isQuantity(self.memory) || quantity(self.memory).compareTo(quantity('32Mi')) < 0 \
     || quantity(self.memory).asApproximateFloat() >= 4.0 * double(self.limits.maxValueBytes)",
    "memory must hold 4 values of limits.maxValueBytes, or one would push out all others: raise the one or lower the other",
);

/// As members count them.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name == 'command')",
    "slo.classes must be command: members count reads and writes as one",
);

/// An in-memory cache that speaks Redis' protocol.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.dev",
    version = "v1alpha1",
    kind = "Cache",
    doc = "An in-memory cache that speaks Redis' protocol and never takes more memory than it is given.",
    namespaced,
    status = "crate::CacheStatus",
    derive = "PartialEq",
    shortname = "che",
    category = "quorate",
    cel,
    validation = NAME,
    scale(
        spec_replicas_path = ".spec.shards",
        status_replicas_path = ".status.shards",
        label_selector_path = ".status.shardSelector"
    ),
    printcolumn(name = "Mode", type_ = "string", json_path = ".spec.mode"),
    printcolumn(name = "Shards", type_ = "integer", json_path = ".spec.shards"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Memory", type_ = "string", json_path = ".spec.memory"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.currentVersion"),
    printcolumn(name = "Budget", type_ = "string", json_path = ".status.budgetLeft"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Endpoints", type_ = "string", json_path = ".status.endpoints.client", priority = "1")
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[x_kube(
    validation = VALUES_FIT,
    validation = A_MAJORITY_DECIDES,
    validation = WHO_ACKNOWLEDGES,
    validation = REPLICAS_ARE_OF_A_CLUSTER,
    validation = MODE_IS_FIXED,
    validation = TLS_STAYS
)]
pub struct CacheSpec {
    /// How its members work together.
    #[serde(default)]
    pub mode: CacheMode,
    /// How many parts the keys are shared out to. In mode `Standalone` each is a cache by itself: with more than one, clients
    /// that share the keys out among them (a proxy, a ring) name the pods, and the Service for clients is of no use to them. In
    /// mode `Cluster` keys move when this changes, and are served meanwhile.
    #[serde(default = "default_shards")]
    #[x_kube(validation = SHARDS)]
    pub shards: i32,
    /// How many members hold the keys of a shard beside its primary, in mode `Cluster`: one of them takes over when that is
    /// gone.
    #[serde(default = "default_replicas")]
    #[x_kube(validation = REPLICAS)]
    pub replicas: i32,
    /// When a write counts, in mode `Cluster`.
    #[serde(default)]
    pub replication: Replication,
    /// The volume of each member in mode `Cluster`. It holds the slot map and no keys.
    /// The defaults of its fields depend on whether `storage` is stated, so state `size` and `retention` together.
    #[serde(default = "default_storage")]
    pub storage: Storage,
    /// What each member may take, with every overhead: beyond it keys go, by `eviction`. Its pod asks its node for an eighth
    /// and 64Mi more, for the program itself.
    #[serde(default = "default_memory")]
    #[schemars(schema_with = "crate::quantity::size_schema")]
    #[x_kube(validation = MEMORY_IS_A_QUANTITY, validation = MEMORY_SUFFICES)]
    pub memory: Quantity,
    /// Which keys go when room is needed.
    #[serde(default)]
    pub eviction: Eviction,
    /// By up to so many percent of its time to live a key expires sooner, by chance: what was written together is not missed
    /// together. Not for caches that hold locks. A point in time (`EXAT`, `EXPIREAT`) is kept as it is.
    #[serde(default)]
    #[x_kube(validation = TTL_JITTER)]
    pub ttl_jitter_percent: i32,
    /// From how many requests a second on a key counts as a hot one, in the metric `quorate_cache_hot_keys`. Members take a change
    /// over while they run.
    #[serde(default = "default_hot_key_requests")]
    #[x_kube(validation = HOT_KEY_REQUESTS)]
    pub hot_key_requests: i32,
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
    /// What each member asks of its node, and what it may not exceed. Memory is raised to what `memory` needs.
    #[serde(default)]
    pub resources: Resources,
    /// What a member takes on at most.
    #[serde(default)]
    pub limits: CacheLimits,
    /// A password that clients must give (`AUTH`). Without one anybody who reaches a member may use it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// Certificates: with them clients speak TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// How clients reach the cache.
    #[serde(default)]
    pub service: Service,
    /// How the cache is watched.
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

/// How members work together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CacheMode {
    /// Not at all.
    #[default]
    Standalone,
    /// As a Redis Cluster: shards share the slots out, and a replica takes over when a primary is gone.
    Cluster,
}

/// When a write counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Replication {
    /// Who has a write before its client hears of it.
    pub acknowledge: Acknowledge,
}

/// Who has a write before its client hears of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Acknowledge {
    /// The primary alone: what no replica had yet is lost with it.
    #[default]
    Primary,
    /// All replicas in sync too: no single failure loses it. Writes are refused while there is none.
    Replica,
}

/// Which keys go when room is needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Eviction {
    /// Those that were asked for once go first (S3-FIFO): a scan pushes out nothing that is in use.
    #[default]
    S3Fifo,
    /// The one that was not asked for for the longest time.
    Lru,
    /// The one that is asked for least often, as of late.
    Lfu,
    /// Between the two, by what the last misses were (ARC).
    Arc,
    /// A queue that passes over what was asked for (SIEVE).
    Sieve,
}

/// What a member takes on at most.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(transform = limit_rules)]
pub struct CacheLimits {
    /// The open client connections; those beyond are told so, and closed.
    pub max_clients: i64,
    /// The longest key, in bytes.
    pub max_key_bytes: i64,
    /// The largest value, in bytes: a string, or a hash with all its fields.
    pub max_value_bytes: i64,
    /// What a client may have sent of a command that is not complete, in bytes; beyond it the connection is closed.
    pub max_request_bytes: i64,
    /// What may wait to be taken by a client, in bytes; beyond it the connection is closed.
    pub max_output_bytes: i64,
}

fn default_shards() -> i32 {
    1
}

fn default_replicas() -> i32 {
    1
}

fn default_hot_key_requests() -> i32 {
    1000
}

fn default_storage() -> Storage {
    // No key is on it: a cache that is made again begins anew, and must not find another's claims in its way.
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

fn default_memory() -> Quantity {
    Quantity(format!("{}Mi", limits::MEMORY_BYTES.default >> 20))
}

impl Default for CacheSpec {
    fn default() -> Self {
        Self {
            mode: CacheMode::default(),
            shards: default_shards(),
            replicas: default_replicas(),
            replication: Replication::default(),
            storage: default_storage(),
            memory: default_memory(),
            eviction: Eviction::default(),
            ttl_jitter_percent: 0,
            hot_key_requests: default_hot_key_requests(),
            image: None,
            version: None,
            resources: Resources::default(),
            limits: CacheLimits::default(),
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

impl Default for CacheLimits {
    fn default() -> Self {
        Self {
            max_clients: limits::MAX_CLIENTS.default,
            max_key_bytes: limits::MAX_KEY_BYTES.default,
            max_value_bytes: limits::MAX_VALUE_BYTES.default,
            max_request_bytes: limits::MAX_REQUEST_BYTES.default,
            max_output_bytes: limits::MAX_OUTPUT_BYTES.default,
        }
    }
}

fn limit_rules(schema: &mut schemars::Schema) {
    bound(schema, "limits", &limits::LIMITS);
}

#[cfg(test)]
mod tests {
    use quorate_wire::Least;

    use super::*;

    #[test]
    fn the_largest_cluster_is_the_one_that_members_have_room_for() {
        let most = |(rule, _): Rule| rule.rsplit_once("<= ").unwrap().1.parse::<usize>().unwrap();
        assert_eq!(most(SHARDS) * (1 + most(REPLICAS)), limits::MOST_MEMBERS);
    }

    /// A rule is a text, and cannot take the number from its row.
    #[test]
    fn the_least_memory_is_the_members_own() {
        let least = format!("'{}Mi'", limits::MEMORY_BYTES.least >> 20);
        for (rule, _) in [MEMORY_SUFFICES, VALUES_FIT] {
            assert!(rule.contains(&least), "{rule}");
        }
        let Least::Times(times) = limits::VALUES_FIT.least else {
            panic!("{:?}", limits::VALUES_FIT)
        };
        let (rule, words) = VALUES_FIT;
        assert!(rule.contains(&format!(">= {times}.0 *")), "{rule}");
        assert!(words.contains(&format!("{times} values")), "{words}");
    }
}
