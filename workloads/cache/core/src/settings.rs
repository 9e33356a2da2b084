//! The startup settings of the Cache's storage engine. Those that clients can change are in `config`.

use std::time::Duration;

use quorate_lua::Stopwatch;

use crate::collection::NodeSizes;
use crate::event_classes::EventClasses;
use crate::eviction::Eviction;
use crate::origin::Origin;
use crate::progress::ProgressHook;

/// The Redis version whose commands are served. Clients choose their commands by it.
pub const REDIS_VERSION: &str = "7.4.0";

/// The engine's configuration.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The memory budget of the whole cache, in bytes.
    pub memory: u64,
    /// The eviction policy.
    pub eviction: Eviction,
    /// TTLs are shortened by a random amount of up to this percentage. Less than 100.
    pub jitter_percent: u8,
    /// Seeds the key hashes, so that clients cannot predict them, and random commands.
    pub seed: u64,
    /// Whether a cluster node assigns the role and the served slots.
    pub cluster: bool,
    /// Whether that cluster has one shard for good, and looks like a standalone server to clients:
    /// it has all databases, and a request's keys may be in any slots.
    pub is_unsharded: bool,
    /// Whether changes are recorded for replication.
    pub journal: bool,
    /// The password that clients must authenticate with.
    pub password: Option<Vec<u8>>,
    /// Whether Sentinel's discovery needs no password.
    pub is_discovery_open: bool,
    /// The keyspace notifications to publish.
    pub event_classes: EventClasses,
    /// The size of the second tier; 0 for none.
    pub tier_bytes: u64,
    /// The origins of read-through keys.
    pub origins: Vec<Origin>,
    /// The limit of a hash, list, set or sorted set, by its encoded size.
    pub max_collection_bytes: Option<usize>,
    /// The size of the pieces in which a snapshot copies a collection. Not zero.
    pub piece_bytes: usize,
    /// At most the default sizes.
    pub node_sizes: NodeSizes,
    /// The maximum size of a packed hash that is searched linearly. Members must agree on it.
    pub small_hash_bytes: usize,
    /// The maximum expiry work per tick, so that requests are not delayed. Not zero.
    pub max_expiry_steps: usize,
    /// Times scripts. The default stands still.
    pub stopwatch: Stopwatch,
    pub on_progress: ProgressHook,
}

impl Settings {
    /// Whether clients see a Redis Cluster.
    pub(crate) fn is_sharded(&self) -> bool {
        self.cluster && !self.is_unsharded
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            memory: 64 << 20,
            eviction: Eviction::default(),
            jitter_percent: 0,
            seed: 0,
            cluster: false,
            is_unsharded: false,
            journal: false,
            password: None,
            is_discovery_open: false,
            event_classes: EventClasses::default(),
            tier_bytes: 0,
            origins: Vec::new(),
            max_collection_bytes: None,
            piece_bytes: 64 << 10,
            node_sizes: NodeSizes::default(),
            small_hash_bytes: 4096,
            max_expiry_steps: 1000,
            stopwatch: Duration::default,
            on_progress: ProgressHook::default(),
        }
    }
}
