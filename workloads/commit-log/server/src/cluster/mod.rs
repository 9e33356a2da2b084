//! Multi-broker mode: starts the metadata group and the controller, and configures the connections to other brokers.

mod admin;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use prometheus::Registry;
use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::cluster::{Envelope, Message, MetadataMachine};
use quorate_member::metadata::{MetadataGroup, MetadataOptions, QUEUE_CAPACITY};
use quorate_member::peer::PeerConfig;
use quorate_node::dial::Dialler;
use quorate_node::member_info::MemberInfo;
use quorate_node::resolve::{Resolver, split};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::settings::MemberSettings;

pub use admin::ResizeApi;

/// The group's directory, inside the data directory.
const GROUP_DIR: &str = "group";
/// `broker.session.timeout.ms`: a broker is fenced after this long without a heartbeat.
const SESSION_TIMEOUT: Duration = Duration::from_millis(2500);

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

/// Starts the metadata group and the controller.
pub async fn start(
    settings: &MemberSettings,
    peers: TcpListener,
    listener: TcpListener,
    info: &MemberInfo,
    registry: &Registry,
) -> anyhow::Result<(ClusterLinks, MetadataGroup<MetadataMachine>)> {
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let options = MetadataOptions {
        info: info.clone(),
        data_dir: settings.data_dir.join(GROUP_DIR),
        peer_address: settings.peer_address.clone(),
        bind_address: settings.bind_address,
        resolver: Arc::clone(&resolver),
    };
    let mut group = MetadataGroup::start(options, peers, registry).await?;
    let (inbox, events) = mpsc::channel(QUEUE_CAPACITY);
    let (outbox, from_controller) = mpsc::channel(QUEUE_CAPACITY);
    let controller = Controller::new(settings.broker_id(), SESSION_TIMEOUT, Duration::ZERO);
    let origin = Instant::now();
    group.spawn_controller(
        controller,
        move || origin.elapsed(),
        events,
        move |message| {
            let _ = outbox.try_send(message);
            None
        },
    );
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
                tls: info.tls.clone(),
                timeout: SESSION_TIMEOUT,
            },
            cluster: settings.cluster.as_str().into(),
            domain: domain.into(),
            port: settings.bus_port,
        },
        prefix: prefix.to_owned(),
        listener,
        controller: inbox,
        from_controller,
    };
    Ok((links, group))
}
