//! Starts and stops the replication state machine: its store, the driver thread, the peer transport and the tasks that feed it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::IntGauge;
use quorate_geo_store_core::node::{Config, Input};
use quorate_geo_store_core::replica::{Layout, MAX_DELETED_BYTES, ReplicaConfig};
use quorate_geo_store_core::token::Tokens;
use quorate_geo_store_core::write_back::WriteBackStore;
use quorate_member_runtime::peer::PeerConfig;
use quorate_member_runtime::volume::{FreeSpace, Volume};
use quorate_server_base::health::Heartbeat;
use quorate_server_base::metrics::Registry;
use quorate_server_base::required_task::required;
use quorate_store::StateError;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::driver::Driver;
use crate::handle::Handle;
use crate::inbox::{self, Inbox};
use crate::memory::MemorySizes;
use crate::metrics::RequestMetrics;
use crate::node_metrics::NodeMetrics;
use crate::pending::Pending;
use crate::settings::MemberSettings;
use crate::shared::{Shared, Snapshot};
use crate::transport::Transport;
use crate::{data_dir, repair, topology_file};

/// Client timestamps further ahead of the member's clock are refused.
const MAX_CLOCK_OFFSET_MS: u64 = 60_000;
/// How long idempotency keys are remembered.
const IDEMPOTENCY_WINDOW_MS: u64 = 24 * 3_600_000;
/// The approximate size of a delta batch or an anti-entropy page.
const BATCH_BYTES: usize = 256 << 10;
const MAINTENANCE_ROWS: usize = 16 << 10;
/// How often each partition is compared with a peer's.
const VERIFY_INTERVAL: Duration = Duration::from_secs(3600);
const MIN_TOMBSTONE_RUN: usize = 16;
const CHUNK_ROWS: usize = 1024;
const MAX_MASKS: usize = 16;
const MAX_UNINDEXED_ROWS: usize = 128;
const BACKFILL_BYTES: usize = 1 << 20;

/// What the state machine needs from its process.
pub struct Environment {
    /// The data directory.
    pub volume: Arc<Volume>,
    /// The peer transport's configuration.
    pub peers: PeerConfig,
    /// The open replication port.
    pub listener: TcpListener,
    /// Where the metrics are registered.
    pub registry: Registry,
    /// The liveness signal.
    pub heartbeat: Heartbeat,
    /// Where the state machine's status is published.
    pub shared: Arc<Shared>,
}

/// A running replication state machine, which stops when dropped.
pub struct Runtime {
    /// The handle for the client protocols.
    pub handle: Handle,
    /// The store, for backups.
    pub store: WriteBackStore,
    driver: JoinHandle<Result<(), StateError>>,
    stop: DropGuard,
    _tasks: JoinSet<()>,
    _volume: Arc<Volume>,
}

/// A failure of a running state machine, after which the process must exit.
#[derive(Debug, thiserror::Error)]
#[error("{0}; check the disk and its free space, then start the member again")]
pub struct Fatal(String);

impl Runtime {
    /// Opens the store, which takes one scan of it, and starts the state machine.
    pub async fn start(
        settings: &MemberSettings,
        environment: Environment,
    ) -> anyhow::Result<Self> {
        let Environment {
            volume,
            peers,
            listener,
            registry,
            heartbeat,
            shared,
        } = environment;
        let topology = topology_file::read(&settings.topology_file, &settings.region)?;
        let (own_settings, own_topology) = (settings.clone(), topology.clone());
        let own_shared = Arc::clone(&shared);
        let opened = tokio::task::spawn_blocking(move || {
            let config = node_config(&own_settings)?;
            repair::open(&own_settings, &config, &own_topology, &own_shared)
        });
        let in_dir = || format!("data-dir: {}", settings.data_dir.display());
        let (mut node, data, clock) = opened.await?.with_context(in_dir)?;
        // A store with an ID may be about to join the regions of an older release.
        if node.replica().is_new() && settings.store_id.is_none() {
            node.allow_migration();
        }
        node.set_redis_state(Arc::clone(&shared.redis.core));

        let read_cache = Arc::new(data.read_cache);
        let lent = shared.redis.read_cache.set(Arc::downgrade(&read_cache));
        assert!(lent.is_ok(), "a member starts one runtime");

        let (inbox, receivers) = inbox::channel();
        let mut driver = Driver {
            node,
            store: data.store.clone(),
            read_cache,
            block_cache: data.block_cache,
            memory: MemorySizes::of(settings),
            clock,
            receivers,
            prefetched: VecDeque::new(),
            pending: Pending::default(),
            spans: Default::default(),
            transport: Transport::new(peers, inbox.clone(), &registry)?,
            snapshot: Snapshot {
                topology: Arc::new(topology.clone()),
                incarnation: data.incarnation,
                ..Snapshot::default()
            },
            shared: Arc::clone(&shared),
            metrics: NodeMetrics::new(&registry, settings.divergence_objective_ms)?,
            heartbeat,
        };
        driver.publish();

        let mut tasks = JoinSet::new();
        let redis = Arc::clone(&shared.redis.core);
        let peers = driver
            .transport
            .listen(listener, redis.script_limits.reply_bytes);
        tasks.spawn(required("peer listener", peers));
        tasks.spawn(required(
            "busy notices",
            driver.transport.notify_while_busy(redis),
        ));
        tasks.spawn(repair::finish(Arc::clone(&data.disk), Arc::clone(&shared)));
        let (path, region) = (settings.topology_file.clone(), settings.region.clone());
        let problem = shared.topology_problem.clone();
        tasks.spawn(required(
            "topology reload",
            topology_file::reload(path, region, topology, inbox.clone(), problem),
        ));
        volume.add_store(data.space);
        let gauge = driver.metrics.free_bytes.clone();
        tasks.spawn(required(
            "free space",
            follow_free_space(volume.free_space(), gauge, inbox.clone()),
        ));

        let tokens = Tokens::new(settings.store_id().as_bytes());
        let timeout = Duration::from_millis(settings.request_timeout_ms);
        let handle = Handle::new(
            inbox,
            shared,
            tokens,
            RequestMetrics::new(&registry)?,
            timeout,
        );
        let (runtime, stop) = (tokio::runtime::Handle::current(), CancellationToken::new());
        let rounds = driver.run(stop.clone());
        Ok(Self {
            handle,
            store: data.store,
            driver: tokio::task::spawn_blocking(move || runtime.block_on(rounds)),
            stop: stop.drop_guard(),
            _tasks: tasks,
            _volume: volume,
        })
    }

    /// Completes only if the driver fails. The runtime must then be dropped, not stopped.
    pub async fn failed(&mut self) -> anyhow::Error {
        let ended = join(&mut self.driver).await;
        ended
            .err()
            .unwrap_or_else(|| Fatal("the driver ended".into()))
            .into()
    }

    /// Ends the current round and closes the store.
    pub async fn stop(mut self) -> Result<(), Fatal> {
        drop(self.stop);
        join(&mut self.driver).await
    }
}

async fn join(driver: &mut JoinHandle<Result<(), StateError>>) -> Result<(), Fatal> {
    let ended = driver.await.map_err(|panic| Fatal(panic.to_string()))?;
    ended.map_err(|error| Fatal(error.to_string()))
}

async fn follow_free_space(mut space: watch::Receiver<FreeSpace>, gauge: IntGauge, inbox: Inbox) {
    let mut was_full = false;
    space.mark_changed();
    while space.changed().await.is_ok() {
        let free = *space.borrow_and_update();
        gauge.set(i64::try_from(free.bytes).unwrap_or(i64::MAX));
        if std::mem::replace(&mut was_full, free.is_full) != free.is_full {
            inbox.send(Input::DiskFull(free.is_full)).await;
        }
    }
}

/// The state machine's configuration, with a new actor.
pub fn node_config(settings: &MemberSettings) -> anyhow::Result<Config> {
    Ok(Config {
        me: settings.member_id(),
        replica: ReplicaConfig {
            actor: data_dir::os_random()?,
            layout: Layout::STANDARD,
            max_clock_offset_ms: MAX_CLOCK_OFFSET_MS,
            idempotency_window_ms: IDEMPOTENCY_WINDOW_MS,
            min_tombstone_run: MIN_TOMBSTONE_RUN,
            chunk_rows: CHUNK_ROWS,
            max_deleted_bytes: MAX_DELETED_BYTES,
            max_reset_bytes: MAX_DELETED_BYTES,
            max_masks: MAX_MASKS,
            max_unindexed_rows: MAX_UNINDEXED_ROWS,
            change_log_bytes: usize::try_from(MemorySizes::of(settings).change_log_bytes)?,
        },
        request_timeout: Duration::from_millis(settings.request_timeout_ms),
        session_timeout: Duration::from_millis(settings.session_timeout_ms),
        max_hint_bytes: usize::try_from(settings.max_hint_bytes)?,
        max_hint_age: Duration::from_millis(settings.max_hint_age_ms),
        batch_bytes: BATCH_BYTES,
        maintenance_rows: MAINTENANCE_ROWS,
        backfill_bytes: BACKFILL_BYTES,
        verify_interval: VERIFY_INTERVAL,
        requires_single_winner: settings.single_winner,
    })
}
