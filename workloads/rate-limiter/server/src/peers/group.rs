//! The group that keeps the ring.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use prometheus::{IntCounter, Registry};
use quorate_group::{Handle, Options, Running, data};
use quorate_group_core::{Config, GroupId};
use quorate_node::bus::Roads;
use quorate_node::dial::Dialler;
use quorate_node::resolve::{Resolver, split};
use quorate_node::tls::Tls;
use quorate_raft::Contact;
use quorate_rate_limiter_core::Checkpoint;
use quorate_rate_limiter_core::ring::{Id, Machine};
use quorate_rocks::{RocksOptions, RocksStore};
use tokio::net::TcpListener;

use super::Peers;
use crate::FEATURE_LEVEL;
use crate::archive::Archive;
use crate::ledger::Ledger;
use crate::settings::MemberSettings;

/// The only group.
pub const GROUP: GroupId = 1;
/// The ring is small, and the memory is the counters'.
const FEW_KILOBYTES: RocksOptions = RocksOptions {
    block_cache_bytes: 1 << 20,
    write_buffer_bytes: 1 << 20,
    max_open_files: 32,
};
/// A leader that is gone must be replaced while members still may decide.
const ELECTION: Duration = Duration::from_millis(500);
const HEARTBEAT: Duration = Duration::from_millis(50);

/// The group in this process.
pub struct Government {
    /// Access to it.
    pub handle: Handle,
    /// Its end.
    pub running: Running,
    /// The counters on its disk.
    pub archive: Arc<Archive>,
    /// Locked as long as it lives.
    _data: data::Data,
}

/// Starts it.
pub async fn start(
    settings: &MemberSettings,
    ledger: Arc<Ledger>,
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
    registry: &Registry,
) -> anyhow::Result<(Peers, Government)> {
    let opened = settings.clone();
    let data = tokio::task::spawn_blocking(move || open(&opened)).await??;
    let file = Checkpoint::new(Arc::clone(&data.disks.disk));
    let archive = Arc::new(Archive::new(file, Arc::clone(&ledger)));
    let kept = Arc::clone(&archive);
    let returns = tokio::task::spawn_blocking(move || kept.read()).await?;
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let contact = Contact {
        name: settings.name.clone(),
        address: settings.peer_address.clone(),
    };
    let core = Config {
        election_timeout: ELECTION,
        heartbeat_interval: HEARTBEAT,
        feature_level: FEATURE_LEVEL,
        ..Config::new(contact, fastrand::u64(..))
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
    let roads = Roads {
        dialler: Dialler {
            from: settings.bind_address,
            resolver,
            tls,
            patience: ELECTION,
        },
        cluster: settings.cluster.as_str().into(),
        domain: host
            .strip_prefix(settings.name.as_str())
            .unwrap_or("")
            .into(),
        port: settings.bus_port,
    };
    let id = Id {
        name: settings.name.clone(),
        incarnation: fastrand::u64(1..),
    };
    let alone = IntCounter::new(
        "quorate_rate_limiter_alone_total",
        "Requests that were decided on without the members that should have had a part in it",
    )?;
    registry.register(Box::new(alone.clone()))?;
    let local_fallback = IntCounter::new(
        "quorate_rate_limiter_local_fallback_total",
        "Requests decided locally because the responsible members were unreachable",
    )?;
    registry.register(Box::new(local_fallback.clone()))?;
    let government = Government {
        handle,
        running,
        archive,
        _data: data,
    };
    let mut peers = Peers::new(id, roads, ledger, alone);
    peers.local_fallback = Some(local_fallback);
    peers.group = Some(government.handle.group(GROUP));
    peers.returns.store(returns, Ordering::Relaxed);
    Ok((peers, government))
}

/// Blocks.
fn open(settings: &MemberSettings) -> anyhow::Result<data::Data> {
    let dir = settings.data_dir.as_deref();
    data::open(
        dir.context("data-dir: is required in a cluster")?,
        &settings.cluster,
        &settings.name,
        |disk| disk,
        |dir| Ok(Arc::new(RocksStore::open(dir, &FEW_KILOBYTES)?)),
    )
}
