//! Member lifecycle: startup, listeners, background tasks and graceful shutdown.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::Router;
use futures::future::OptionFuture;
use prometheus::Registry;
use quorate_node::address::own_names;
use quorate_node::conn::ClientAuth;
use quorate_node::fd_limit::FdLimit;
use quorate_node::health::{Health, Heartbeat};
use quorate_node::http::admission::Admission;
use quorate_node::http::origin_policy::OriginPolicy;
use quorate_node::http_listeners::{
    ADMIN_MAX_CONNECTIONS, ADMIN_MAX_FDS, HttpListener, HttpListeners,
};
use quorate_node::member_info::MemberInfo;
use quorate_node::patterns::Patterns;
use quorate_node::shutdown::{drain, on_signal};
use quorate_node::watched_file::WatchedFile;
use quorate_node::{listen, metrics, password, telemetry, tls};
use quorate_rate_limiter_core::ring;
use tokio::net::TcpListener;
use tokio::time::interval;
use tonic_health::server::HealthReporter;

use crate::checkpointer;
use crate::counter_store::CounterStore;
use crate::envoy::Envoy;
use crate::grpc;
use crate::http::Api;
use crate::limiter::Limiter;
use crate::metrics::Metrics;
use crate::password::{Password, guarded};
use crate::peers::{self, Cluster, Peers};
use crate::redis::Redis;
use crate::rule_store::{self, RuleStore};
use crate::settings::{MemberSettings, Mode};
use crate::status::{ClusterStatus, StatusReporter};
use crate::{FEATURE_LEVEL, KIND, VERSION};

/// How often counters are swept. Each sweep also proves that their lock is not stuck.
const TICK: Duration = Duration::from_millis(100);
/// Liveness fails after this long without a sweep.
const STALLED_AFTER: Duration = Duration::from_secs(30);
/// File descriptors reserved for the Raft group's storage and connections, and for peer connections.
const CLUSTER_FDS: usize = 2 * ADMIN_MAX_FDS + 192 + MAX_PEER_CONNECTIONS + MAX_MEMBERS;
const MAX_MEMBERS: usize = 100;
/// Inbound peer connections. Each member may have one, a second while reconnecting, and one for forwarded requests.
const MAX_PEER_CONNECTIONS: usize = 3 * MAX_MEMBERS;

/// Runs the member until shutdown.
pub async fn run(settings: MemberSettings) -> anyhow::Result<()> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    let stop = on_signal().context("cannot install signal handlers")?;
    let tls = tls::open(settings.tls_dir.as_deref(), &[])?;
    let password = settings.password_file.as_deref().map(password::read);
    let password = password.transpose()?.map(Password::from);
    let rules = rule_store::open(settings.rules_file.as_deref())?;
    let health = open(&settings, "health", settings.health_port).await?;
    let registry = metrics::registry(KIND, VERSION)?;
    let in_cluster = settings.mode == Mode::Cluster;
    let reserved = match in_cluster {
        true => ADMIN_MAX_FDS + CLUSTER_FDS,
        false => ADMIN_MAX_FDS,
    };
    let wanted = settings.max_connections.saturating_mul(2);
    let room = FdLimit::raise().max_clients(reserved, wanted)?;
    let max_connections = room.div_ceil(2);
    let listeners = HttpListeners::new(tls.clone(), &registry, stop.clone())?;
    let store = Arc::new(CounterStore::new(settings.max_counters));
    let about = MemberInfo {
        kind: KIND,
        version: VERSION,
        feature_level: FEATURE_LEVEL,
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        tls: tls.clone(),
    };
    let mut cluster = match in_cluster {
        true => Some(
            start_metadata_group(&settings, Arc::clone(&store), &about, &registry, &listeners)
                .await?,
        ),
        false => None,
    };

    let counted = Metrics::new(&registry)?;
    let secret = match in_cluster {
        true => ring::secret(&settings.cluster),
        false => (fastrand::u64(..), fastrand::u64(..)),
    };
    let rule_store = Arc::new(RuleStore::new(rules, secret, counted.clone()));
    if let Some(file) = settings.rules_file.clone() {
        tokio::spawn(rule_store::watch(
            Arc::clone(&rule_store),
            WatchedFile::new(file),
            !in_cluster,
        ));
    }
    let peers = cluster.as_ref().map(|it| Arc::clone(&it.peers));
    let store = (store, settings.max_counters);
    let limiter = Limiter::new(Arc::clone(&rule_store), store, peers, counted);
    let limiter = Arc::new(limiter);
    let cluster_status = cluster.as_ref().map(|it| ClusterStatus {
        group: it.group.status_source(stop.clone()),
        is_voter: peers::is_voter(&settings.name),
        peers: Arc::clone(&it.peers),
    });
    let heartbeat = Heartbeat::default();
    let reporter = StatusReporter::new(about, Arc::clone(&limiter), cluster_status, stop.clone());
    let reporter = Arc::new(reporter);
    let grpc_health = HealthReporter::new();
    tokio::spawn(grpc::report_health(
        grpc_health.clone(),
        Arc::clone(&reporter),
        stop.clone(),
    ));
    let health_of_member = Health {
        member: Arc::clone(&reporter),
        heartbeat: heartbeat.clone(),
        stalled_after: STALLED_AFTER,
        registry: registry.clone(),
    };
    listeners.serve_health(health, health_of_member.router());
    let of_redis = Redis {
        limiter: Arc::clone(&limiter),
        tls: tls.clone(),
        password: password.clone(),
        max_connections,
        max_request_bytes: settings.max_request_bytes,
    };
    tokio::spawn(tick(Arc::clone(&limiter), heartbeat));
    if let Some(cluster) = &mut cluster {
        let bus = open(&settings, "bus", settings.bus_port).await?;
        let peers = Arc::clone(&cluster.peers);
        tokio::spawn(peers::serve_peers(
            Arc::clone(&peers),
            bus,
            MAX_PEER_CONNECTIONS,
        ));
        let checkpointer = Arc::clone(&cluster.checkpointer);
        tokio::spawn(checkpointer::run(Arc::clone(&checkpointer)));
        tokio::spawn(peers::replicate(Arc::clone(&peers)));
        tokio::spawn(peers::hand_over(Arc::clone(&peers), move || {
            checkpointer.request_checkpoint();
        }));
        let shared_rules = Arc::clone(&rule_store);
        tokio::spawn(peers::run_notifier(Arc::clone(&peers), move || {
            shared_rules.snapshot().has_gossip
        }));
        peers::start_controller(cluster, rule_store);
    }
    let peers = cluster.as_ref().map(|it| Arc::clone(&it.peers));
    let opened = async {
        if let Some(peers) = &peers {
            peers.wait_until_ready().await;
        }
        let redis = open(&settings, "redis", settings.redis_port).await?;
        listeners.serve(HttpListener {
            name: "client",
            listener: open(&settings, "client", settings.client_port).await?,
            client_auth: ClientAuth::Disabled,
            // Envoy sends the name of its upstream cluster as the host, so any host is accepted.
            origin_policy: OriginPolicy::default(),
            max_connections,
            routes: guarded(routes(&settings, &limiter), password)
                .merge(grpc::tool_routes(&grpc_health)?),
        });
        reporter.opened();
        tracing::info!(
            version = VERSION,
            name = settings.name,
            cluster = settings.cluster,
            "serving"
        );
        anyhow::Ok(tokio::spawn(of_redis.serve(redis, stop.clone())))
    };
    let checkpointer = cluster.as_ref().map(|it| Arc::clone(&it.checkpointer));
    let drained = async {
        let redis = stop.run_until_cancelled(opened).await.transpose()?;
        stop.cancelled().await;
        let left = OptionFuture::from(peers.as_deref().map(Peers::leave));
        let ended = async {
            let _ = tokio::join!(left, listeners.drained(), OptionFuture::from(redis));
        };
        drain("replies and counters", settings.drain_timeout(), ended).await;
        if let Some(checkpointer) = checkpointer {
            checkpointer.save().await;
        }
        Ok(())
    };
    match cluster {
        Some(cluster) => cluster.group.run_until(drained).await?,
        None => drained.await?,
    }
    tracing::info!("stopped");
    Ok(())
}

async fn open(
    settings: &MemberSettings,
    name: &'static str,
    port: u16,
) -> Result<TcpListener, listen::BindError> {
    let field = format!("{name}_port");
    listen::bind(name, settings.listen(port), "bind_address", &field).await
}

/// Starts the Raft group that stores the ring, and the admin listener for the operator.
async fn start_metadata_group(
    settings: &MemberSettings,
    store: Arc<CounterStore>,
    info: &MemberInfo,
    registry: &Registry,
    listeners: &HttpListeners,
) -> anyhow::Result<Cluster> {
    let group = open(settings, "peer", settings.peer_port).await?;
    let admin = open(settings, "admin", settings.admin_port).await?;
    let cluster = peers::start(settings, store, group, info, registry).await?;
    listeners.serve(HttpListener {
        name: "admin",
        listener: admin,
        client_auth: ClientAuth::Required,
        origin_policy: OriginPolicy::new(
            own_names(&settings.name, &settings.peer_address),
            Patterns::default(),
            Patterns::default(),
        ),
        max_connections: ADMIN_MAX_CONNECTIONS,
        routes: cluster.group.admin_routes(),
    });
    Ok(cluster)
}

/// The routes of the client listener: gRPC and the JSON API.
fn routes(settings: &MemberSettings, limiter: &Arc<Limiter>) -> Router {
    let (limiter, max_request_bytes) = (Arc::clone(limiter), settings.max_request_bytes);
    let envoy = Envoy::new(Arc::clone(&limiter), settings.response_headers);
    let admission = Admission::new(settings.max_pending_requests, settings.max_pending_bytes);
    let admission = Arc::new(admission);
    let api = Api {
        limiter,
        name: settings.name.clone(),
        admission: Arc::clone(&admission),
        max_request_bytes,
    };
    api.routes()
        .merge(grpc::rate_limit_routes(envoy, admission, max_request_bytes))
}

async fn tick(limiter: Arc<Limiter>, heartbeat: Heartbeat) {
    let mut ticks = interval(TICK);
    loop {
        ticks.tick().await;
        limiter.tick();
        heartbeat.touch();
    }
}
