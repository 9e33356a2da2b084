//! Starts the Cache server's cluster mode: the Raft group that stores the cluster map, the failover controller, and this node's
//! replication state.

mod admin;
pub mod bus_thread;
mod clock;
pub mod commands;
pub mod forwarder;
mod node_driver;
mod primary_tracker;
mod relay;
mod reporting_controller;
pub mod sentinel;

use std::sync::Arc;

use anyhow::Context;
use quorate_cache_core::cluster::control::{Controller, Event};
use quorate_cache_core::cluster::{
    Acknowledge, Endpoint, MapStateMachine, Message, Name, ProcessId, Settings,
};
use quorate_member_runtime::Member;
use quorate_member_runtime::metadata::{MetadataGroup, QUEUE_CAPACITY};
use quorate_member_runtime::peer::PeerConfig;
use quorate_server_base::dial::Dialler;
use quorate_server_base::health::Heartbeat;
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;

pub use admin::{layout_status, table as admin_table};
pub use clock::Clock;
pub use node_driver::{NodeDriver, NodeStatus};
pub use primary_tracker::primary_of;
pub use reporting_controller::LossyFailovers;

use crate::settings::{MemberSettings, Mode};
use admin::AdminApi;
use forwarder::Forwarder;
use primary_tracker::PrimaryTracker;
use reporting_controller::ReportingController;

/// What the data thread and the bus thread need to run a cluster node.
pub struct ClusterContext {
    pub id: ProcessId,
    pub endpoint: Endpoint,
    pub settings: Settings,
    pub clock: Clock,
    /// Shows when the data thread last made progress.
    pub heartbeat: Heartbeat,
    pub peer_config: PeerConfig,
    /// Set in mode Replicated.
    pub primary_tracker: Option<PrimaryTracker>,
    /// In mode Replicated: the Sentinel port, and what serves the client port.
    pub forwarding: Option<(std::net::TcpListener, Forwarder)>,
    /// The cluster bus listener.
    pub listener: TcpListener,
    pub requests: mpsc::Sender<Event>,
    pub responses: mpsc::Receiver<(Name, Message)>,
    pub step_down: Arc<Notify>,
    pub node_status: watch::Sender<NodeStatus>,
}

impl ClusterContext {
    /// Makes the client port lead to the primary, and the Sentinel port to this member.
    async fn follow_primary(
        &mut self,
        member: &Member,
        settings: &MemberSettings,
    ) -> anyhow::Result<()> {
        let listener = member
            .bind_public("sentinel", settings.sentinel_port)
            .await?;
        let tracker = PrimaryTracker::new(settings.sentinel_master_name.clone());
        let forwarder = Forwarder {
            dialler: Dialler {
                tls: None,
                ..self.peer_config.dialler.clone()
            },
            location: tracker.location.subscribe(),
            stop: CancellationToken::new(),
        };
        self.endpoint.client = settings.sentinel_port;
        self.primary_tracker = Some(tracker);
        self.forwarding = Some((listener.into_std()?, forwarder));
        Ok(())
    }
}

/// Handles to this process's Raft member and controller.
pub struct Cluster {
    pub admin_routes: axum::Router,
    pub group: MetadataGroup<MapStateMachine>,
    pub node_status: watch::Receiver<NodeStatus>,
    pub lossy_failovers: watch::Receiver<LossyFailovers>,
    /// Whether this member is a Raft voter.
    pub is_voter: bool,
}

/// Starts the Raft member and the controller, and returns the data thread's context.
pub async fn start(
    member: &Member,
    settings: &MemberSettings,
) -> anyhow::Result<(ClusterContext, Cluster)> {
    let peer = member.bind("peer", settings.raft.peer_port).await?;
    let listener = member.bind("bus", settings.bus_port).await?;
    let data_dir = settings.data_dir.clone();
    let data_dir = data_dir.context("data-dir: is required in a cluster")?;
    let mut group = MetadataGroup::start(member, data_dir, peer).await?;
    let name: Name = settings.common.name.as_str().into();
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
    let (failover_sender, lossy_failovers) = watch::channel(LossyFailovers::new());
    if is_voter {
        let controller = ReportingController {
            controller: Controller::new(id.clone(), cluster.clone(), clock.now()),
            lossy_failovers: failover_sender,
        };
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
    let host = settings.common.peer_host();
    let address = member.resolver.in_hosts_file(host);
    let mut context = ClusterContext {
        endpoint: Endpoint {
            host: address.map_or_else(|| host.to_owned(), |address| address.to_string()),
            client: settings.client_port,
            http: settings.http_port,
            zone: settings.placement.zone.clone(),
        },
        id,
        peer_config: member.peer_config(settings.bus_port, cluster.replication_timeout),
        primary_tracker: None,
        forwarding: None,
        settings: cluster,
        clock,
        heartbeat: member.heartbeat.clone(),
        listener,
        requests: requests.clone(),
        responses,
        step_down: Arc::clone(&step_down),
        node_status,
    };
    if settings.mode == Mode::Replicated {
        context.follow_primary(member, settings).await?;
    }
    let admin_api = AdminApi {
        group: group.handle(),
        controller: requests,
        step_down,
        node_status: status_receiver.clone(),
    };
    let cluster = Cluster {
        admin_routes: group.admin_routes().merge(admin_api.routes()),
        group,
        node_status: status_receiver,
        lossy_failovers,
        is_voter,
    };
    Ok((context, cluster))
}

/// Completes if the cluster node reports a fatal error.
pub async fn failure(node_status: Option<watch::Receiver<NodeStatus>>) -> anyhow::Error {
    if let Some(mut node_status) = node_status
        && let Ok(status) = node_status.wait_for(|status| status.fatal.is_some()).await
    {
        let why = status.fatal.unwrap_or_default();
        return anyhow::anyhow!("{why}: exiting so that the member is restarted");
    }
    std::future::pending().await
}

fn cluster_settings(settings: &MemberSettings) -> Settings {
    let set = settings
        .common
        .name
        .rsplit_once('-')
        .map_or("", |(set, _)| set);
    Settings {
        acknowledge: match settings.acknowledge {
            crate::settings::Acknowledge::Replica => Acknowledge::Replica,
            crate::settings::Acknowledge::Primary => Acknowledge::Primary,
        },
        is_persistent: settings.append_fsync.is_some(),
        backlog: settings.memory_bytes / 16,
        group: (0..u32::from(quorate_wire::cache::VOTERS))
            .map(|ordinal| format!("{set}-{ordinal}").into())
            .collect(),
        ..Settings::default()
    }
}
