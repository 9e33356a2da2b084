//! Starts the RateLimiter's cluster mode: the Raft group, which stores the hash ring (the member list) and the rules, and the
//! tasks that talk to peers.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::IntCounter;
use quorate_member_runtime::Member;
use quorate_member_runtime::metadata::MetadataGroup;
use quorate_rate_limiter_core::Checkpoint;
use quorate_rate_limiter_core::ring::{Machine, ProcessId};
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;
use quorate_server_base::metrics::{Registry, register};
use quorate_server_base::required_task::required;

use super::Peers;
use super::handover::hand_over;
use super::listener::serve_peers;
use super::membership::start_controller;
use super::notifications::run_notifier;
use super::replication::replicate;
use crate::checkpointer::{self, Checkpointer};
use crate::counter_store::CounterStore;
use crate::rule_store::RuleStore;
use crate::settings::MemberSettings;

/// The timeout of a connection attempt to a peer.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// File descriptors reserved for the Raft group's storage and connections, and for peer connections.
pub const CLUSTER_FDS: usize = 2 * ADMIN_MAX_FDS + 192 + MAX_PEER_CONNECTIONS + MAX_MEMBERS;
const MAX_MEMBERS: usize = 100;
/// Inbound peer connections. Each member may have one, a second while reconnecting, and one for forwarded requests.
const MAX_PEER_CONNECTIONS: usize = 3 * MAX_MEMBERS;

/// The parts of a member that exist only in a cluster.
pub struct Cluster {
    /// The state of counter ownership, and the connections to the other members.
    pub peers: Arc<Peers>,
    /// Checkpoints counters to the group's disk.
    pub checkpointer: Arc<Checkpointer>,
}

/// Starts the group and the admin listener, restores the checkpoint, and begins to join the ring.
pub async fn start(
    member: &Member,
    settings: &MemberSettings,
    store: &Arc<CounterStore>,
    rule_store: &Arc<RuleStore>,
) -> anyhow::Result<(Cluster, MetadataGroup<Machine>)> {
    let peer = member.bind("peer", settings.raft.peer_port).await?;
    let admin = member.bind("admin", settings.raft.admin_port).await?;
    let bus = member.bind("bus", settings.bus_port).await?;
    let data_dir = settings.data_dir.clone();
    let data_dir = data_dir.context("data-dir: is required in a cluster")?;
    let mut group = MetadataGroup::start(member, data_dir, peer).await?;
    let file = Checkpoint::new(Arc::clone(group.disk()));
    let checkpointer = Arc::new(Checkpointer::new(file, Arc::clone(store)));
    let restorer = Arc::clone(&checkpointer);
    let has_checkpoint = tokio::task::spawn_blocking(move || restorer.restore()).await?;
    member.serve_admin(admin, group.admin_routes());

    let peer_config = member.peer_config(settings.bus_port, CONNECT_TIMEOUT);
    let id = ProcessId {
        name: settings.common.name.clone(),
        incarnation: fastrand::u64(1..),
    };
    let local_fallbacks = fallback_counter(&member.registry)?;
    let (peers, events) = Peers::new(
        id,
        peer_config,
        Arc::clone(store),
        has_checkpoint,
        local_fallbacks,
    );
    let peers = Arc::new(peers);

    tokio::spawn(required(
        "peer listener",
        serve_peers(Arc::clone(&peers), bus, MAX_PEER_CONNECTIONS),
    ));
    tokio::spawn(required(
        "checkpoints",
        checkpointer::run(Arc::clone(&checkpointer)),
    ));
    tokio::spawn(required("replication", replicate(Arc::clone(&peers))));
    let (trigger, rules) = (Arc::clone(&checkpointer), Arc::clone(rule_store));
    tokio::spawn(required(
        "handover",
        hand_over(Arc::clone(&peers), move || trigger.request_checkpoint()),
    ));
    tokio::spawn(required(
        "notifications",
        run_notifier(Arc::clone(&peers), move || rules.snapshot().has_gossip),
    ));
    start_controller(
        &mut group,
        Arc::clone(&peers),
        events,
        Arc::clone(rule_store),
    );
    Ok((
        Cluster {
            peers,
            checkpointer,
        },
        group,
    ))
}

/// Creates and registers the counter of local fallbacks.
pub fn fallback_counter(registry: &Registry) -> prometheus::Result<IntCounter> {
    let counter = IntCounter::new(
        "quorate_rate_limiter_local_fallback_total",
        "Requests decided locally because the responsible members were unreachable",
    );
    register(registry, counter)
}
