//! Multi-broker mode: starts the metadata group and the controller, and configures the connections to other brokers.

mod admin;
mod controller;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_commit_log_core::cluster::{Envelope, FEATURE_LEVEL, Message, MetadataMachine};
use quorate_group::{Handle, Options, Running, data};
use quorate_group_core::{Config, GroupId};
use quorate_node::bus::PeerConfig;
use quorate_node::dial::Dialler;
use quorate_node::resolve::{Resolver, split};
use quorate_node::tls::Tls;
use quorate_raft::MemberAddress;
use quorate_rocks::{RocksOptions, RocksStore};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::settings::MemberSettings;

pub use admin::ResizeApi;

/// The id of the metadata group, the only Raft group.
pub const GROUP: GroupId = 1;
/// The group's directory, inside the data directory.
const GROUP_DIR: &str = "group";
/// The metadata is small, so leave the memory to the logs.
const ROCKS_OPTIONS: RocksOptions = RocksOptions {
    block_cache_bytes: 1 << 20,
    write_buffer_bytes: 1 << 20,
    max_open_files: 32,
};
/// `broker.session.timeout.ms`: a broker is fenced after this long without a heartbeat.
const SESSION_TIMEOUT: Duration = Duration::from_millis(2500);
/// Capacity of the queues to and from the controller.
const QUEUE_CAPACITY: usize = 1024;

/// What the data thread needs to reach the other brokers.
pub struct ClusterLinks {
    /// How to connect to them.
    pub peers: PeerConfig,
    /// The broker name without its ordinal.
    pub prefix: String,
    /// The listener for their connections.
    pub listener: TcpListener,
    /// The local controller's inbox.
    pub controller: mpsc::Sender<Envelope>,
    /// The local controller's outgoing messages, with their destinations.
    pub from_controller: mpsc::Receiver<(i32, Message)>,
}

/// This process's running member of the metadata group.
pub struct MetadataGroup {
    pub handle: Handle,
    pub running: Running,
    /// The local controller's inbox.
    pub controller: mpsc::Sender<Envelope>,
    /// Holds the directory lock while the group runs.
    _data: data::Data,
}

/// Starts the metadata group and the controller.
pub async fn start(
    settings: &MemberSettings,
    peers: TcpListener,
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
    registry: &Registry,
) -> anyhow::Result<(ClusterLinks, MetadataGroup)> {
    let opened = settings.clone();
    let data = tokio::task::spawn_blocking(move || open(&opened)).await??;
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let (handle, running) = quorate_group::start(
        options(settings, tls.clone(), Arc::clone(&resolver)),
        data.disks.clone(),
        Arc::new(MetadataMachine),
        peers,
        registry,
    )
    .await
    .context("data-dir: the member cannot start; check the disk and its free space")?;
    let (controller, inbox) = mpsc::channel(QUEUE_CAPACITY);
    let (outbox, from_controller) = mpsc::channel(QUEUE_CAPACITY);
    let own = settings.broker_id();
    let (group, status) = (handle.group(GROUP), handle.status());
    tokio::spawn(controller::run(
        own,
        SESSION_TIMEOUT,
        group,
        status,
        (inbox, outbox),
    ));
    let (host, _) = split(&settings.peer_address)?;
    let domain = host.strip_prefix(settings.name.as_str()).unwrap_or("");
    let (prefix, _) = settings
        .split_name()
        .context("name: it does not end with a broker id")?;
    let links = ClusterLinks {
        peers: PeerConfig {
            dialler: Dialler {
                from: settings.bind_address,
                resolver,
                tls,
                timeout: SESSION_TIMEOUT,
            },
            cluster: settings.cluster.as_str().into(),
            domain: domain.into(),
            port: settings.bus_port,
        },
        prefix: prefix.to_owned(),
        listener,
        controller: controller.clone(),
        from_controller,
    };
    let metadata_group = MetadataGroup {
        handle,
        running,
        controller,
        _data: data,
    };
    Ok((links, metadata_group))
}

/// Opens the group's store. Blocks.
fn open(settings: &MemberSettings) -> anyhow::Result<data::Data> {
    let folder = settings.data_dir.join(GROUP_DIR);
    std::fs::create_dir_all(&folder)
        .with_context(|| format!("data-dir: cannot create {}", folder.display()))?;
    let (cluster, name) = (&settings.cluster, &settings.name);
    data::open(
        &folder,
        cluster,
        name,
        |disk| disk,
        |folder| Ok(Arc::new(RocksStore::open(folder, &ROCKS_OPTIONS)?)),
    )
}

fn options(settings: &MemberSettings, tls: Option<Arc<Tls>>, resolver: Arc<Resolver>) -> Options {
    let member_address = MemberAddress {
        name: settings.name.clone(),
        address: settings.peer_address.clone(),
    };
    let core = Config {
        election_timeout: Duration::from_millis(500),
        heartbeat_interval: Duration::from_millis(50),
        feature_level: FEATURE_LEVEL,
        ..Config::new(member_address, fastrand::u64(..))
    };
    Options {
        resolver,
        tls,
        ..Options::new(settings.cluster.clone(), core, settings.bind_address)
    }
}
