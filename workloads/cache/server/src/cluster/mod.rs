//! Cluster mode: starts the Raft group that stores the map and its controller, and prepares the data thread's node.

mod admin;
mod clock;
pub mod commands;
mod controller;
mod seat;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_cache_core::cluster::{
    Acknowledge, Contact, Id, Layout, Machine, Message, Name, Settings,
};
use quorate_group::{Handle, Options, Running, data};
use quorate_group_core::{Config, GroupId};
use quorate_node::bus::Roads;
use quorate_node::dial::Dialler;
use quorate_node::resolve::{Resolver, split};
use quorate_node::tls::Tls;
use quorate_raft::Contact as Peer;
use quorate_rocks::{RocksOptions, RocksStore};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};

pub use admin::{Shares, told};
pub use clock::Clock;
pub use seat::{Seat, Standing};

use crate::FEATURE_LEVEL;
use crate::settings::MemberSettings;

/// The only Raft group. It stores the cluster map.
pub const GROUP: GroupId = 1;
/// Small buffers: the map is only a few kilobytes, and the memory is needed for keys.
const FEW_KILOBYTES: RocksOptions = RocksOptions {
    block_cache_bytes: 1 << 20,
    write_buffer_bytes: 1 << 20,
    max_open_files: 32,
};
/// The capacity of the queues to and from the controller.
const QUEUE: usize = 1024;

/// What the data thread needs to run a cluster node.
pub struct Place {
    pub id: Id,
    pub contact: Contact,
    pub settings: Settings,
    pub clock: Clock,
    pub roads: Roads,
    /// The cluster bus listener.
    pub listener: TcpListener,
    pub asks: mpsc::Sender<(Id, quorate_cache_core::cluster::Ask)>,
    pub tells: mpsc::Receiver<(Name, Message)>,
    pub gives_way: Arc<Notify>,
    pub standing: watch::Sender<Standing>,
}

/// Handles to this process's Raft member and controller.
pub struct Government {
    pub handle: Handle,
    pub running: Running,
    pub standing: watch::Receiver<Standing>,
    /// Whether this member is a Raft voter.
    pub votes: bool,
    /// Sends desired layouts to the controller.
    pub wants: mpsc::Sender<Layout>,
    /// Notified when the operator asks this primary to step down.
    pub gives_way: Arc<Notify>,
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
) -> anyhow::Result<(Place, Government)> {
    let opened = settings.clone();
    let data = tokio::task::spawn_blocking(move || open(&opened)).await??;
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let (handle, running) = quorate_group::start(
        options(settings, tls.clone(), Arc::clone(&resolver)),
        data.disks.clone(),
        Arc::new(Machine),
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
    let id = Id {
        name: Arc::clone(&name),
        incarnation: fastrand::u64(1..),
    };
    let cluster = of_cluster(settings);
    cluster.validate().map_err(anyhow::Error::msg)?;
    let clock = Clock::new();
    let votes = cluster.group.contains(&name);
    let (asks, asked) = mpsc::channel(QUEUE);
    let (tell, tells) = mpsc::channel(QUEUE);
    let (wants, wanted) = mpsc::channel(1);
    if votes {
        let ends = controller::Ends {
            asks: asked,
            tells: tell,
            wants: wanted,
        };
        let (id, settings) = (id.clone(), cluster.clone());
        let (group, status) = (handle.group(GROUP), handle.status());
        tokio::spawn(controller::run(id, settings, clock, group, status, ends));
    }
    let (standing, seen) = watch::channel(Standing::default());
    let gives_way = Arc::new(Notify::new());
    // Clients cannot resolve names that are only in the members' hosts file.
    let address = resolver.in_hosts_file(host);
    let place = Place {
        contact: Contact {
            host: address.map_or_else(|| host.to_owned(), |address| address.to_string()),
            client: settings.client_port,
            http: settings.http_port,
            zone: settings.zone.clone(),
        },
        id,
        roads: Roads {
            dialler: Dialler {
                from: settings.bind_address,
                resolver,
                tls,
                patience: cluster.silence,
            },
            cluster: settings.cluster.as_str().into(),
            domain,
            port: settings.bus_port,
        },
        settings: cluster,
        clock,
        listener,
        asks,
        tells,
        gives_way: Arc::clone(&gives_way),
        standing,
    };
    let government = Government {
        handle,
        running,
        standing: seen,
        votes,
        wants,
        gives_way,
        _data: data,
    };
    Ok((place, government))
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
        |dir| Ok(Arc::new(RocksStore::open(dir, &FEW_KILOBYTES)?)),
    )
}

/// The Raft options. An election must take less than one lease.
fn options(settings: &MemberSettings, tls: Option<Arc<Tls>>, resolver: Arc<Resolver>) -> Options {
    let contact = Peer {
        name: settings.name.clone(),
        address: settings.peer_address.clone(),
    };
    let core = Config {
        election_timeout: Duration::from_millis(500),
        heartbeat_interval: Duration::from_millis(50),
        feature_level: FEATURE_LEVEL,
        ..Config::new(contact, fastrand::u64(..))
    };
    Options {
        resolver,
        tls,
        ..Options::new(settings.cluster.clone(), core, settings.bind_address)
    }
}

fn of_cluster(settings: &MemberSettings) -> Settings {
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
