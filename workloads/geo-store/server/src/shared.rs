//! The state that the runtime publishes for the listeners.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, LazyLock, OnceLock, Weak};
use std::time::Instant;

use quorate_geo_store_core::node::Status;
use quorate_geo_store_core::redis::{self, ScriptLimits};
use quorate_rocks::CachedStore;
use quorate_server_base::client_memory;
use quorate_server_base::refusals::{self, Cause};
use quorate_wire::geo_store::Topology;
use tokio::sync::watch;

use crate::channels::Channels;
use crate::conflict_log::ConflictLog;
use crate::watches::Watches;

/// What the read cache keeps during a large step.
const RELEASED_CACHE_BYTES: usize = 4 << 20;

/// What the listeners read without a round trip to the driver.
#[derive(Default)]
pub struct Shared {
    /// The latest snapshot; replaced at every tick.
    pub snapshot: watch::Sender<Snapshot>,
    /// Why the topology file cannot be used, if it cannot.
    pub topology_problem: watch::Sender<Option<String>>,
    /// Whether the store was found corrupt.
    pub integrity: watch::Sender<Integrity>,
    /// The bytes that scans have read from the store, beginning with the scan that opens it.
    pub scanned_bytes: Arc<AtomicU64>,
    /// Recent conflicts.
    pub conflicts: ConflictLog,
    /// The watched keys.
    pub watches: Watches,
    /// The state of Redis commands.
    pub redis: RedisState,
}

/// The core's Redis state, with the real clock and the subscribers.
pub struct RedisState {
    pub core: Arc<redis::Shared>,
    pub channels: Arc<Channels>,
    /// The cache whose memory a large step takes. The driver's next tick resizes it.
    pub read_cache: Arc<OnceLock<Weak<CachedStore>>>,
}

impl RedisState {
    pub fn new(script_limits: ScriptLimits) -> Self {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        let channels = Arc::new(Channels::new(client_memory::global().clone()));
        let read_cache = Arc::<OnceLock<Weak<CachedStore>>>::default();
        let mut core = redis::Shared::new(|| START.elapsed());
        core.script_limits = script_limits;
        core.on_abort = Box::new(|error| refusals::record(Cause::ScriptLimit, error));
        let counted = Arc::clone(&channels);
        core.count_subscribers = Box::new(move |channel| counted.count_subscribers(channel));
        let released = Arc::clone(&read_cache);
        core.release_caches = Box::new(move || {
            if let Some(cache) = released.get().and_then(Weak::upgrade) {
                cache.resize(RELEASED_CACHE_BYTES);
            }
        });
        Self {
            core: Arc::new(core),
            channels,
            read_cache,
        }
    }
}

impl Default for RedisState {
    fn default() -> Self {
        Self::new(ScriptLimits::MIN)
    }
}

/// What is known about corruption of the store, with its cause.
#[derive(Clone, Default)]
pub enum Integrity {
    /// None was found recently.
    #[default]
    Intact,
    /// The member is copying what it has lost.
    Repairing(String),
    /// The member has its data again.
    Repaired(String),
    /// The user must act.
    Unrepairable(String),
}

/// The state machine's status with the inputs that it reflects. The operator relies on their consistency: a status from before a
/// scale-in, reported with the new topology, would let it remove a member that has not handed off its data.
#[derive(Clone, Default)]
pub struct Snapshot {
    /// The state machine's status.
    pub status: Arc<Status>,
    /// The identity of the member's disk.
    pub incarnation: u64,
    /// The state machine's topology; empty until the store is open.
    pub topology: Arc<Topology>,
    /// Whether the state machine refuses writes because the disk is below its reserve.
    pub is_disk_full: bool,
}

impl Shared {
    /// The state machine's latest status.
    pub fn status(&self) -> Arc<Status> {
        Arc::clone(&self.snapshot.borrow().status)
    }
}
