//! Cluster mode: starts the Raft group that stores the map and its controller, and prepares the data thread's node.

mod admin;
mod clock;
pub mod commands;
mod node_driver;

use std::sync::Arc;

use anyhow::Context;
use prometheus::Registry;
use quorate_cache_core::cluster::control::{Controller, Event};
use quorate_cache_core::cluster::{
    Acknowledge, Endpoint, MapStateMachine, Message, Name, ProcessId, Settings,
};
use quorate_member::metadata::{MetadataGroup, MetadataOptions, QUEUE_CAPACITY};
use quorate_member::peer::PeerConfig;
use quorate_node::dial::Dialler;
use quorate_node::member_info::MemberInfo;
use quorate_node::resolve::{Resolver, split};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};

pub use admin::{AdminApi, layout_status};
pub use clock::Clock;
pub use node_driver::{NodeDriver, NodeStatus};

use crate::settings::MemberSettings;

/// What the data thread needs to run a cluster node.
pub struct ClusterContext {
    pub id: ProcessId,
    pub endpoint: Endpoint,
    pub settings: Settings,
    pub clock: Clock,
    pub peer_config: PeerConfig,
    /// The cluster bus listener.
    pub listener: TcpListener,
    pub requests: mpsc::Sender<Event>,
    pub responses: mpsc::Receiver<(Name, Message)>,
    pub step_down: Arc<Notify>,
    pub node_status: watch::Sender<NodeStatus>,
}

/// Handles to this process's Raft member and controller.
pub struct Cluster {
    pub group: MetadataGroup<MapStateMachine>,
    pub node_status: watch::Receiver<NodeStatus>,
    /// Whether this member is a Raft voter.
    pub is_voter: bool,
    pub admin_api: AdminApi,
}

/// Starts the Raft member and the controller, and returns the data thread's context.
pub async fn start(
    settings: &MemberSettings,
    peers: TcpListener,
    listener: TcpListener,
    info: &MemberInfo,
    registry: &Registry,
) -> anyhow::Result<(ClusterContext, Cluster)> {
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let data_dir = settings.data_dir.clone();
    let options = MetadataOptions {
        info: info.clone(),
        data_dir: data_dir.context("data-dir: is required in a cluster")?,
        peer_address: settings.peer_address.clone(),
        bind_address: settings.bind_address,
        resolver: Arc::clone(&resolver),
    };
    let mut group = MetadataGroup::start(options, peers, registry).await?;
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
    let (requests, events) = mpsc::channel(QUEUE_CAPACITY);
    let (outbox, responses) = mpsc::channel(QUEUE_CAPACITY);
    if is_voter {
        let controller = Controller::new(id.clone(), cluster.clone(), clock.now());
        group.spawn_controller(
            controller,
            move || clock.now(),
            events,
            move |message| {
                let _ = outbox.try_send(message);
                None
            },
        );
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
                tls: info.tls.clone(),
                timeout: cluster.replication_timeout,
            },
            cluster: settings.cluster.as_str().into(),
            domain,
            port: settings.bus_port,
        },
        settings: cluster,
        clock,
        listener,
        requests: requests.clone(),
        responses,
        step_down: Arc::clone(&step_down),
        node_status,
    };
    let admin_api = AdminApi {
        group: group.handle(),
        controller: requests,
        step_down,
        node_status: status_receiver.clone(),
    };
    let cluster = Cluster {
        group,
        node_status: status_receiver,
        is_voter,
        admin_api,
    };
    Ok((context, cluster))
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
