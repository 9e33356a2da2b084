//! Cluster mode: starts the Raft group that stores the map and its controller, and prepares the data thread's node.

mod admin;
mod clock;
pub mod commands;
mod controller;
mod node_driver;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_cache_core::cluster::{
    Acknowledge, Endpoint, Layout, MapStateMachine, Message, Name, ProcessId, Settings,
};
use quorate_group::{Handle, Options, Running, data};
use quorate_group_core::{Config, GroupId};
use quorate_node::bus::PeerConfig;
use quorate_node::dial::Dialler;
use quorate_node::resolve::{Resolver, split};
use quorate_node::tls::Tls;
use quorate_raft::MemberAddress as Peer;
use quorate_rocks::{RocksOptions, RocksStore};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};

pub use admin::{AdminApi, layout_status};
pub use clock::Clock;
pub use node_driver::{NodeDriver, NodeStatus};

use crate::FEATURE_LEVEL;
use crate::settings::MemberSettings;

/// The only Raft group. It stores the cluster map.
pub const GROUP: GroupId = 1;
/// Small buffers: the map is only a few kilobytes, and the memory is needed for keys.
const ROCKS_OPTIONS: RocksOptions = RocksOptions {
    block_cache_bytes: 1 << 20,
    write_buffer_bytes: 1 << 20,
    max_open_files: 32,
};
/// The capacity of the queues to and from the controller.
const QUEUE_CAPACITY: usize = 1024;

/// What the data thread needs to run a cluster node.
pub struct ClusterContext {
    pub id: ProcessId,
    pub endpoint: Endpoint,
    pub settings: Settings,
    pub clock: Clock,
    pub peer_config: PeerConfig,
    /// The cluster bus listener.
    pub listener: TcpListener,
    pub requests: mpsc::Sender<(ProcessId, quorate_cache_core::cluster::ControllerRequest)>,
    pub responses: mpsc::Receiver<(Name, Message)>,
    pub step_down: Arc<Notify>,
    pub node_status: watch::Sender<NodeStatus>,
}

/// Handles to this process's Raft member and controller.
pub struct MetadataGroup {
    pub handle: Handle,
    pub running: Running,
    pub node_status: watch::Receiver<NodeStatus>,
    /// Whether this member is a Raft voter.
    pub is_voter: bool,
    /// Sends desired layouts to the controller.
    pub layouts: mpsc::Sender<Layout>,
    /// Notified when the operator asks this primary to step down.
    pub step_down: Arc<Notify>,
    /// Keeps the data directory locked.
    _data: data::Data,
}

/// Starts the Raft member and the controller, and returns the data thread's context.
pub async fn start(
    settings: &MemberSettings,
    peers: TcpListener,
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
    registry: &Registry,
) -> anyhow::Result<(ClusterContext, MetadataGroup)> {
    let opened = settings.clone();
    let data = tokio::task::spawn_blocking(move || open(&opened)).await??;
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let (handle, running) = quorate_group::start(
        options(settings, tls.clone(), Arc::clone(&resolver)),
        data.disks.clone(),
        Arc::new(MapStateMachine),
        peers,
        registry,
    )
    .await
    .context("data-dir: the member cannot start; check the disk and its free space")?;

    let (host, _) = split(&settings.peer_address)?;
    let domain: Arc<str> = host
        .strip_prefix(settings.name.as_str())
        .unwrap_or("")
        .into();
    let name: Name = settings.name.as_str().into();
    let id = ProcessId {
        name: Arc::clone(&name),
        incarnation: fastrand::u64(1..),
    };
    let cluster = cluster_settings(settings);
    cluster.validate().map_err(anyhow::Error::msg)?;
    let clock = Clock::new();
    let is_voter = cluster.group.contains(&name);
    let (requests, request_receiver) = mpsc::channel(QUEUE_CAPACITY);
    let (response_sender, responses) = mpsc::channel(QUEUE_CAPACITY);
    let (layouts, layout_receiver) = mpsc::channel(1);
    if is_voter {
        let channels = controller::Channels {
            requests: request_receiver,
            responses: response_sender,
            layouts: layout_receiver,
        };
        let (id, settings) = (id.clone(), cluster.clone());
        let (group, status) = (handle.group(GROUP), handle.status());
        tokio::spawn(controller::run(
            id, settings, clock, group, status, channels,
        ));
    }
    let (node_status, status_receiver) = watch::channel(NodeStatus::default());
    let step_down = Arc::new(Notify::new());
    // Clients cannot resolve names that are only in the members' hosts file.
    let address = resolver.in_hosts_file(host);
    let context = ClusterContext {
        endpoint: Endpoint {
            host: address.map_or_else(|| host.to_owned(), |address| address.to_string()),
            client: settings.client_port,
            http: settings.http_port,
            zone: settings.zone.clone(),
        },
        id,
        peer_config: PeerConfig {
            dialler: Dialler {
                from: settings.bind_address,
                resolver,
                tls,
                timeout: cluster.replication_timeout,
            },
            cluster: settings.cluster.as_str().into(),
            domain,
            port: settings.bus_port,
        },
        settings: cluster,
        clock,
        listener,
        requests,
        responses,
        step_down: Arc::clone(&step_down),
        node_status,
    };
    let metadata = MetadataGroup {
        handle,
        running,
        node_status: status_receiver,
        is_voter,
        layouts,
        step_down,
        _data: data,
    };
    Ok((context, metadata))
}

/// Opens the data directory. It blocks.
fn open(settings: &MemberSettings) -> anyhow::Result<data::Data> {
    let dir = settings
        .data_dir
        .as_deref()
        .context("data-dir: is required in a cluster")?;
    data::open(
        dir,
        &settings.cluster,
        &settings.name,
        |disk| disk,
        |dir| Ok(Arc::new(RocksStore::open(dir, &ROCKS_OPTIONS)?)),
    )
}

/// The Raft options. An election must take less than one lease.
fn options(settings: &MemberSettings, tls: Option<Arc<Tls>>, resolver: Arc<Resolver>) -> Options {
    let peer = Peer {
        name: settings.name.clone(),
        address: settings.peer_address.clone(),
    };
    let core = Config {
        election_timeout: Duration::from_millis(500),
        heartbeat_interval: Duration::from_millis(50),
        feature_level: FEATURE_LEVEL,
        ..Config::new(peer, fastrand::u64(..))
    };
    Options {
        resolver,
        tls,
        ..Options::new(settings.cluster.clone(), core, settings.bind_address)
    }
}

fn cluster_settings(settings: &MemberSettings) -> Settings {
    let set = settings.name.rsplit_once('-').map_or("", |(set, _)| set);
    Settings {
        acknowledge: match settings.acknowledge {
            crate::settings::Acknowledge::Replica => Acknowledge::Replica,
            crate::settings::Acknowledge::Primary => Acknowledge::Primary,
        },
        backlog: settings.memory_bytes / 16,
        group: (0..u32::from(quorate_wire::cache::VOTERS))
            .map(|ordinal| format!("{set}-{ordinal}").into())
            .collect(),
        ..Settings::default()
    }
}
