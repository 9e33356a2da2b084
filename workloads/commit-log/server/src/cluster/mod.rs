//! CommitLog's multi-broker mode: starts the metadata Raft group and the controller, and configures the connections to other
//! brokers.

mod admin;
mod quorum;

use std::time::{Duration, Instant};

use anyhow::Context;
use axum::Router;
use quorate_commit_log_core::cluster::control::Controller;
use quorate_commit_log_core::cluster::{Envelope, Message, MetadataMachine};
use quorate_member_runtime::Member;
use quorate_member_runtime::metadata::{MetadataGroup, QUEUE_CAPACITY};
use quorate_member_runtime::peer::PeerConfig;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::settings::MemberSettings;
use admin::ResizeApi;
pub use admin::table as admin_table;
pub use quorum::next_quorum;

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

/// Starts the metadata group and the controller. Also returns their admin routes.
pub async fn start(
    member: &Member,
    settings: &MemberSettings,
) -> anyhow::Result<(ClusterLinks, MetadataGroup<MetadataMachine>, Router)> {
    let peer = member.bind("peer", settings.raft.peer_port).await?;
    let listener = member.bind("bus", settings.bus_port).await?;

    let mut group = MetadataGroup::start(member, settings.data_dir.join(GROUP_DIR), peer).await?;
    let (inbox, events) = mpsc::channel(QUEUE_CAPACITY);
    let (outbox, from_controller) = mpsc::channel(QUEUE_CAPACITY);
    let mut controller = Controller::new(settings.broker_id(), SESSION_TIMEOUT, Duration::ZERO);
    controller.rebalances = settings.rebalance;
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
    let resize = ResizeApi {
        group: group.handle(),
        controller: inbox.clone(),
    };
    let admin_routes = group.admin_routes().merge(resize.routes());
    let (prefix, _) = settings
        .split_name()
        .context("name: it does not end with a broker id")?;
    let links = ClusterLinks {
        peers: member.peer_config(settings.bus_port, SESSION_TIMEOUT),
        prefix: prefix.to_owned(),
        listener,
        controller: inbox,
        from_controller,
    };
    Ok((links, group, admin_routes))
}
