//! Starts the metadata group: the Raft group that stores the ring and the rules.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::{IntCounter, Registry};
use quorate_member::metadata::{MetadataGroup, MetadataOptions};
use quorate_member::peer::PeerConfig;
use quorate_node::dial::Dialler;
use quorate_node::member_info::MemberInfo;
use quorate_node::resolve::{Resolver, split};
use quorate_rate_limiter_core::Checkpoint;
use quorate_rate_limiter_core::ring::{Machine, ProcessId};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::{Event, Peers};
use crate::checkpointer::Checkpointer;
use crate::counter_store::CounterStore;
use crate::settings::MemberSettings;

/// The timeout of a connection attempt to a peer.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The parts of a member that exist only in a cluster.
pub struct Cluster {
    /// The state of counter ownership, and the connections to the other members.
    pub peers: Arc<Peers>,
    /// This process's replica of the metadata group.
    pub group: MetadataGroup<Machine>,
    /// Checkpoints counters to the group's disk.
    pub checkpointer: Arc<Checkpointer>,
    /// The controller's inbox, until the controller starts.
    pub(super) events: Option<mpsc::Receiver<Event>>,
}

/// Starts the group and restores the checkpoint.
pub async fn start(
    settings: &MemberSettings,
    store: Arc<CounterStore>,
    listener: TcpListener,
    info: &MemberInfo,
    registry: &Registry,
) -> anyhow::Result<Cluster> {
    let resolver = Arc::new(Resolver::new(settings.hosts_file.clone()));
    let data_dir = settings.data_dir.clone();
    let options = MetadataOptions {
        info: info.clone(),
        data_dir: data_dir.context("data-dir: is required in a cluster")?,
        peer_address: settings.peer_address.clone(),
        bind_address: settings.bind_address,
        resolver: Arc::clone(&resolver),
    };
    let group = MetadataGroup::start(options, listener, registry).await?;
    let file = Checkpoint::new(Arc::clone(group.disk()));
    let checkpointer = Arc::new(Checkpointer::new(file, Arc::clone(&store)));
    let kept = Arc::clone(&checkpointer);
    let has_checkpoint = tokio::task::spawn_blocking(move || kept.restore()).await?;
    let (host, _) = split(&settings.peer_address)?;
    let peer_config = PeerConfig {
        dialler: Dialler {
            from: settings.bind_address,
            resolver,
            tls: info.tls.clone(),
            timeout: CONNECT_TIMEOUT,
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
    let (mut peers, events) = Peers::new(id, peer_config, store, has_checkpoint, local_fallbacks);
    peers.local_fallback = Some(local_fallback);
    Ok(Cluster {
        peers: Arc::new(peers),
        group,
        checkpointer,
        events: Some(events),
    })
}
