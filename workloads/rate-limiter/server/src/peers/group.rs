//! Starts the metadata group: the Raft group that stores the ring and the rules.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use prometheus::{IntCounter, Registry};
use quorate_group::{Handle, Options, Running, data};
use quorate_group_core::{Config, GroupId};
use quorate_member::peer::PeerConfig;
use quorate_node::dial::Dialler;
use quorate_node::resolve::{Resolver, split};
use quorate_node::tls::Tls;
use quorate_raft::MemberAddress;
use quorate_rate_limiter_core::Checkpoint;
use quorate_rate_limiter_core::ring::{Machine, ProcessId};
use quorate_rocks::{RocksOptions, RocksStore};
use tokio::net::TcpListener;

use super::Peers;
use crate::FEATURE_LEVEL;
use crate::checkpointer::Checkpointer;
use crate::counter_store::CounterStore;
use crate::settings::MemberSettings;

/// The only group.
pub const GROUP: GroupId = 1;
/// The state is tiny, and the memory is needed for counters.
const ROCKS_OPTIONS: RocksOptions = RocksOptions {
    block_cache_bytes: 1 << 20,
    write_buffer_bytes: 1 << 20,
    max_open_files: 32,
};
/// Short enough to replace a dead leader before ownership leases expire.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

/// This process's replica of the metadata group.
pub struct MetadataGroup {
    /// The handle for reads and proposals.
    pub handle: Handle,
    /// Completes when the group stops.
    pub running: Running,
    /// Checkpoints counters to the same disk.
    pub checkpointer: Arc<Checkpointer>,
    /// Holds the lock on the data directory.
    _data: data::Data,
}

/// Opens the data directory, restores the checkpoint and starts the group.
pub async fn start(
    settings: &MemberSettings,
    store: Arc<CounterStore>,
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
    registry: &Registry,
) -> anyhow::Result<(Peers, MetadataGroup)> {
    let opened = settings.clone();
    let data = tokio::task::spawn_blocking(move || open(&opened)).await??;
    let file = Checkpoint::new(Arc::clone(&data.disks.disk));
    let checkpointer = Arc::new(Checkpointer::new(file, Arc::clone(&store)));
    let kept = Arc::clone(&checkpointer);
    let has_checkpoint = tokio::task::spawn_blocking(move || kept.restore()).await?;
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let member_address = MemberAddress {
        name: settings.name.clone(),
        address: settings.peer_address.clone(),
    };
    let core = Config {
        election_timeout: ELECTION_TIMEOUT,
        heartbeat_interval: HEARTBEAT_INTERVAL,
        feature_level: FEATURE_LEVEL,
        ..Config::new(member_address, fastrand::u64(..))
    };
    let options = Options {
        resolver: Arc::clone(&resolver),
        tls: tls.clone(),
        ..Options::new(settings.cluster.clone(), core, settings.bind_address)
    };
    let machine = Arc::new(Machine);
    let started = quorate_group::start(options, data.disks.clone(), machine, listener, registry);
    let (handle, running) = started
        .await
        .context("data-dir: the member cannot start; check the disk and its free space")?;
    let (host, _) = split(&settings.peer_address)?;
    let peer_config = PeerConfig {
        dialler: Dialler {
            from: settings.bind_address,
            resolver,
            tls,
            timeout: ELECTION_TIMEOUT,
        },
        cluster: settings.cluster.as_str().into(),
        domain: host
            .strip_prefix(settings.name.as_str())
            .unwrap_or("")
            .into(),
        port: settings.bus_port,
    };
    let id = ProcessId {
        name: settings.name.clone(),
        incarnation: fastrand::u64(1..),
    };
    let local_fallbacks = IntCounter::new(
        "quorate_rate_limiter_alone_total",
        "Requests decided by local fallback because other members were unreachable",
    )?;
    registry.register(Box::new(local_fallbacks.clone()))?;
    let local_fallback = IntCounter::new(
        "quorate_rate_limiter_local_fallback_total",
        "Requests decided locally because the responsible members were unreachable",
    )?;
    registry.register(Box::new(local_fallback.clone()))?;
    let metadata = MetadataGroup {
        handle,
        running,
        checkpointer,
        _data: data,
    };
    let mut peers = Peers::new(id, peer_config, store, local_fallbacks);
    peers.local_fallback = Some(local_fallback);
    peers.group = Some(metadata.handle.group(GROUP));
    peers
        .has_checkpoint
        .store(has_checkpoint, Ordering::Relaxed);
    Ok((peers, metadata))
}

/// Opens the data directory. Blocks.
fn open(settings: &MemberSettings) -> anyhow::Result<data::Data> {
    let dir = settings.data_dir.as_deref();
    data::open(
        dir.context("data-dir: is required in a cluster")?,
        &settings.cluster,
        &settings.name,
        |disk| disk,
        |dir| Ok(Arc::new(RocksStore::open(dir, &ROCKS_OPTIONS)?)),
    )
}
