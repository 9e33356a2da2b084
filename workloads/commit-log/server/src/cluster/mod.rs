//! Multi-broker mode: starts the metadata group and the controller, and configures the connections to other brokers.

mod admin;
mod controller;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_commit_log_core::cluster::{Envelope, FEATURE_LEVEL, Machine, Message};
use quorate_group::{Handle, Options, Running, data};
use quorate_group_core::{Config, GroupId};
use quorate_node::bus::Roads;
use quorate_node::dial::Dialler;
use quorate_node::resolve::{Resolver, split};
use quorate_node::tls::Tls;
use quorate_raft::Contact;
use quorate_rocks::{RocksOptions, RocksStore};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::settings::MemberSettings;

pub use admin::Sizes;

/// The id of the metadata group, the only raft group.
pub const GROUP: GroupId = 1;
/// The group's directory, inside the data directory.
const FOLDER: &str = "group";
/// The metadata is small, so leave the memory to the logs.
const FEW_KILOBYTES: RocksOptions = RocksOptions {
    block_cache_bytes: 1 << 20,
    write_buffer_bytes: 1 << 20,
    max_open_files: 32,
};
/// `broker.session.timeout.ms`: a broker is fenced after this long without a heartbeat.
const SILENCE: Duration = Duration::from_millis(2500);
/// Capacity of the queues to and from the controller.
const QUEUE: usize = 1024;

/// What the data thread needs to reach the other brokers.
pub struct Place {
    /// How to connect to them.
    pub roads: Roads,
    /// The broker name without its ordinal.
    pub prefix: String,
    /// The listener for their connections.
    pub listener: TcpListener,
    /// The local controller's inbox.
    pub controller: mpsc::Sender<Envelope>,
    /// The local controller's outgoing messages, with their destinations.
    pub says: mpsc::Receiver<(i32, Message)>,
}

/// This process's running member of the metadata group.
pub struct Government {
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
    let (controller, heard) = mpsc::channel(QUEUE);
    let (say, says) = mpsc::channel(QUEUE);
    let own = settings.broker();
    let (group, status) = (handle.group(GROUP), handle.status());
    tokio::spawn(controller::run(own, SILENCE, group, status, (heard, say)));
    let (host, _) = split(&settings.peer_address)?;
    let domain = host.strip_prefix(settings.name.as_str()).unwrap_or("");
    let (prefix, _) = settings.place().context("name: it does not end with a broker id")?;
    let place = Place {
        roads: Roads {
            dialler: Dialler {
                from: settings.bind_address,
                resolver,
                tls,
                patience: SILENCE,
            },
            cluster: settings.cluster.as_str().into(),
            domain: domain.into(),
            port: settings.bus_port,
        },
        prefix: prefix.to_owned(),
        listener,
        controller: controller.clone(),
        says,
    };
    let government = Government {
        handle,
        running,
        controller,
        _data: data,
    };
    Ok((place, government))
}

/// Opens the group's store. Blocks.
fn open(settings: &MemberSettings) -> anyhow::Result<data::Data> {
    let folder = settings.data_dir.join(FOLDER);
    std::fs::create_dir_all(&folder)
        .with_context(|| format!("data-dir: cannot create {}", folder.display()))?;
    let (cluster, name) = (&settings.cluster, &settings.name);
    data::open(
        &folder,
        cluster,
        name,
        |disk| disk,
        |folder| Ok(Arc::new(RocksStore::open(folder, &FEW_KILOBYTES)?)),
    )
}

fn options(settings: &MemberSettings, tls: Option<Arc<Tls>>, resolver: Arc<Resolver>) -> Options {
    let contact = Contact {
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
