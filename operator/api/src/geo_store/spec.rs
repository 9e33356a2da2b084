//! The spec of a GeoStore and its validation rules.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::region::{GeoStoreRegion, GeoStoreRemoteRegion};
use crate::rules::Rule;
use crate::spec::custom_resource;
use crate::{Auth, Service, Storage};

/// The regions of a spec that lists none.
pub const DEFAULT_REGIONS: [&str; 3] = ["eu", "us", "ap"];

/// Bounds of `replicas`.
pub const REPLICAS: Rule = (
    "self >= 1 && self <= 32",
    "replicas must be 1 to 32: it is the number of members in each region",
);

/// Rejects a `kubectl scale` that would change nothing.
pub const REPLICAS_ARE_USED: Rule = (
    "self.replicas == oldSelf.replicas || self.regions.exists(r, !has(r.members))",
    "replicas has no effect, because every region states its members: change regions[].members instead",
);

/// A StatefulSet's name has at most 52 characters.
pub const NAMES_FIT: Rule = (
    "self.spec.regions.all(r, size(self.metadata.name) + size(r.name) <= 47)",
    "spec.regions: metadata.name and a region's name must have at most 47 characters together, because pod names hold both",
);

/// Members are identified by region name and ordinal.
pub const NAMES_ARE_UNIQUE: Rule = (
    "self.regions.all(r, self.regions.filter(o, o.name == r.name).size() == 1) && (!has(self.remoteRegions) || \
     self.remoteRegions.all(r, self.remoteRegions.filter(o, o.name == r.name).size() == 1 && \
     self.regions.all(o, o.name != r.name)))",
    "regions and remoteRegions must all have different names",
);

/// A drained region needs another one to take its data.
pub const SOME_REGION_HAS_MEMBERS: Rule = (
    "self.regions.exists(r, !has(r.members) || r.members != 0) || (has(self.remoteRegions) && size(self.remoteRegions) > 0)",
    "regions must include one with members, or no copy of the data would remain; to discard the data, delete the resource",
);

/// Removing a region deletes its volumes.
pub const ONLY_DRAINED_REGIONS_ARE_REMOVED: Rule = (
    "oldSelf.regions.all(o, (has(o.members) && o.members == 0) || self.regions.exists(r, r.name == o.name))",
    "regions: a region can be removed or renamed only after it is drained: first set its members to 0",
);

/// The resources of a multi-cluster store recognise each other by their store ID.
pub const REMOTE_REGIONS_NEED_STORE_ID: Rule = (
    "!has(self.remoteRegions) || size(self.remoteRegions) == 0 || has(self.storeId)",
    "remoteRegions needs storeId: give all resources of a multi-cluster store the same one",
);

/// The operator gives each resource its own CA, which the members in other clusters do not trust.
pub const CLUSTERS_SHARE_A_CA: Rule = (
    "!has(self.memberService) && (!has(self.remoteRegions) || size(self.remoteRegions) == 0) || \
     has(self.tls) && (has(self.tls.secretName) || has(self.tls.certManager))",
    "memberService and remoteRegions need a CA that all clusters share, but the operator gives each resource its own: \
     set tls.certManager to an issuer with the same CA in every cluster, or tls.secretName to a certificate from that CA",
);

/// `remotePeers` narrows a rule that only the policy of a multi-cluster store has.
pub const REMOTE_PEERS_ARE_USED: Rule = (
    "!has(self.remotePeers) || (has(self.memberService) || has(self.remoteRegions) && size(self.remoteRegions) > 0) && \
     (!has(self.networkPolicy) || !has(self.networkPolicy.enabled) || self.networkPolicy.enabled)",
    "remotePeers needs remoteRegions or memberService, and networkPolicy.enabled: true",
);

/// The syntax of `storeId`.
pub const STORE_ID: Rule = (
    "self.matches('^[a-zA-Z0-9][-a-zA-Z0-9_.]*$')",
    "storeId must be letters, digits, '-', '_' and '.', such as carts-prod",
);

/// Members with different store IDs reject each other.
pub const STORE_ID_IMMUTABLE: Rule = (
    "has(self.storeId) == has(oldSelf.storeId) && (!has(self.storeId) || self.storeId == oldSelf.storeId)",
    "storeId cannot be set, changed or removed on an existing store: create a new store and copy the data",
);

/// Bounds of `cacheSize`.
pub const CACHE_SIZE: Rule = (
    "isQuantity(self) && quantity(self).compareTo(quantity('1Mi')) >= 0 && quantity(self).compareTo(quantity('1Ti')) <= 0",
    "cacheSize must be a quantity of 1Mi to 1Ti, such as 256Mi",
);

/// Bounds of `maxHintSize`.
pub const MAX_HINT_SIZE: Rule = (
    "isQuantity(self) && quantity(self).compareTo(quantity('1Mi')) >= 0 && quantity(self).compareTo(quantity('4Gi')) <= 0",
    "maxHintSize must be a quantity of 1Mi to 4Gi, such as 64Mi",
);

/// SLO classes must be classes that members count.
pub const SLO_CLASSES: Rule = (
    "!has(self.classes) || self.classes.all(name, name in ['read', 'write'] || (name == 'divergence' && \
     !has(self.classes[name].availability) && !has(self.classes[name].withinMs)))",
    "slo.classes must be read, write or divergence, and divergence takes only latency: its threshold is divergenceObjectiveMs",
);

custom_resource! {
    /// A multi-region key-value store.
    #[kube(
        validation = crate::SIZE_ONLY_GROWS,
        kind = "GeoStore",
        doc = "A key-value store of CRDTs that accepts reads and writes in every region, even during a partition.",
        status = "crate::GeoStoreStatus",
        shortname = "geo",
        validation = NAMES_FIT,
        scale(
            spec_replicas_path = ".spec.replicas",
            status_replicas_path = ".status.replicas",
            label_selector_path = ".status.selector"
        ),
        printcolumn(name = "Regions", type_ = "string", json_path = ".status.readyRegions"),
        printcolumn(name = "Members", type_ = "string", json_path = ".status.readyMembers"),
        printcolumn(name = "Divergence", type_ = "string", json_path = ".status.divergence")
    )]
    #[x_kube(
        validation = REPLICAS_ARE_USED,
        validation = NAMES_ARE_UNIQUE,
        validation = SOME_REGION_HAS_MEMBERS,
        validation = ONLY_DRAINED_REGIONS_ARE_REMOVED,
        validation = REMOTE_REGIONS_NEED_STORE_ID,
        validation = CLUSTERS_SHARE_A_CA,
        validation = REMOTE_PEERS_ARE_USED,
        validation = STORE_ID_IMMUTABLE
    )]
    #[x_kube(validation = crate::RESTORE_ONLY_AT_CREATION)]
    pub struct GeoStoreSpec {
        /// The regions that this resource runs. Adding or resizing one restarts no pod. A region can be removed once it has
        /// `members: 0`; its volumes are then deleted, whatever `storage.retention` says.
        #[serde(default = "default_regions")]
        #[schemars(length(min = 1, max = 16))]
        pub regions: Vec<GeoStoreRegion>,
        /// Number of members in each region that does not state `members`. `kubectl scale` sets it. `status.replicas` and
        /// `status.selector` describe the first such region.
        #[serde(default = "default_replicas")]
        #[x_kube(validation = REPLICAS)]
        pub replicas: i32,
        /// The regions of the same store that other resources run. Every resource must list all regions of the others.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(length(max = 16))]
        pub remote_regions: Vec<GeoStoreRemoteRegion>,
        /// Names a multi-cluster store in each cluster. It can be set only at creation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(length(max = 63))]
        #[x_kube(validation = STORE_ID)]
        pub store_id: Option<String>,
        /// A Service for each member's replication port, named after its pod, for regions in other clusters. `{member}` in an
        /// annotation's value is replaced by that name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub member_service: Option<Service>,
        /// The NetworkPolicy peers from which the members of remote regions connect. Absent opens the replication port to all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "crate::common::network_policy::peers")]
        pub remote_peers: Option<Vec<NetworkPolicyPeer>>,
        /// The volume of each member.
        #[serde(default)]
        pub storage: Storage,
        /// Scheduled and on-demand backups.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub backup: Option<crate::Backup>,
        /// The backup to start from. It can be set only at creation, and removed once the resource is Ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub restore_from: Option<crate::RestoreFrom>,
        /// Size of each member's read cache. If omitted, the cache has at least 32Mi, and also uses what is free of the memory request.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(schema_with = "crate::quantity::size_schema")]
        #[x_kube(validation = CACHE_SIZE)]
        pub cache_size: Option<Quantity>,
        /// Memory of each member for updates that peers have not acknowledged. Beyond it, anti-entropy delivers them.
        #[serde(default = "default_max_hint_size")]
        #[schemars(schema_with = "crate::quantity::size_schema")]
        #[x_kube(validation = MAX_HINT_SIZE)]
        pub max_hint_size: Quantity,
        /// How long a request waits for other replicas in its region.
        #[serde(default = "default_milliseconds::<3000>")]
        #[schemars(range(min = 10, max = 60_000))]
        pub request_timeout_ms: i64,
        /// How long a request waits for the updates that its session token names.
        #[serde(default = "default_milliseconds::<2000>")]
        #[schemars(range(min = 10, max = 60_000))]
        pub session_timeout_ms: i64,
        /// How far a region may be behind another. `slo.classes.divergence.latency` is the share of time for which that must
        /// hold, by default `slo.latency`.
        #[serde(default = "default_milliseconds::<5000>")]
        #[schemars(range(min = 10, max = 3_600_000))]
        pub divergence_objective_ms: i64,
        /// Refuse, with `CROSSSLOT`, a Redis transaction, script or command with several keys that cannot run isolated on one
        /// member. That happens in a region with more members than its `replicationFactor`, unless the keys share a hash tag.
        /// The default is true. With false, such a request runs key by key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub strict_isolation: Option<bool>,
        /// Run the requests that promise one winner, such as `SET NX`, `WATCH` and pops, although several clients can then win.
        /// The default is false: a store with more than one member refuses them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub allow_multiple_winners: Option<bool>,
        /// The password that clients must send: with `AUTH` over the Redis protocol, as `Authorization: Bearer` over HTTP and gRPC.
        /// By default the operator generates it.
        #[serde(default)]
        #[schemars(transform = crate::spec::without_default)]
        pub auth: Auth,
    }
    slo_classes = SLO_CLASSES;
    wide_column(name = "Backup", type_ = "date", json_path = ".status.backup.lastSuccessTime");
    describe {
        /// Resource requests and limits of each member. Memory is raised to what `cacheSize` and `maxHintSize` need.
        resources,
        /// TLS certificates. By default the operator issues them, and clients must use TLS. Your own certificate must cover every region: TAG is `geo-REGION`.
        tls,
        /// The client Service of each region.
        service,
    }
}

impl GeoStoreSpec {
    /// `strictIsolation`, with its default.
    #[must_use]
    pub fn has_strict_isolation(&self) -> bool {
        self.strict_isolation.unwrap_or(true)
    }

    /// `allowMultipleWinners`, with its default.
    #[must_use]
    pub fn allows_multiple_winners(&self) -> bool {
        self.allow_multiple_winners.unwrap_or(false)
    }
}

fn default_regions() -> Vec<GeoStoreRegion> {
    DEFAULT_REGIONS.map(GeoStoreRegion::named).into()
}

fn default_replicas() -> i32 {
    1
}

fn default_max_hint_size() -> Quantity {
    Quantity("16Mi".into())
}

fn default_milliseconds<const MILLISECONDS: i64>() -> i64 {
    MILLISECONDS
}
