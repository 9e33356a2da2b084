//! Member startup and shutdown.

use std::pin::pin;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_node::address::own_names;
use quorate_node::conn::ClientAuth;
use quorate_node::fd_limit::FdLimit;
use quorate_node::health::{Health, Heartbeat};
use quorate_node::http::origin_policy::OriginPolicy;
use quorate_node::http_listeners::{
    ADMIN_MAX_CONNECTIONS, ADMIN_MAX_FDS, HttpListener, HttpListeners,
};
use quorate_node::member_info::MemberInfo;
use quorate_node::patterns::Patterns;
use quorate_node::shutdown::{drain, on_signal};
use quorate_node::tls;
use quorate_node::watched_file::WatchedFile;
use quorate_node::{listen, metrics, password, telemetry, zone};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::cluster::{self, Cluster, ClusterContext};
use crate::data::{self, Limits, Metrics, Options, RssSampler};
use crate::http::Api;
use crate::settings::{MemberSettings, Mode};
use crate::status::CacheStatusSource;
use crate::{FEATURE_LEVEL, KIND, VERSION, hot_keys};

/// The data thread ticks several times per second. After this long without a tick it counts as stalled.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// File descriptors for the health and admin listeners and the Raft member's storage.
const CLUSTER_FDS: usize = 2 * ADMIN_MAX_FDS + 256;
/// File descriptors per peer: Raft connections, the bus in both directions, and a stale bus connection after a restart.
const FDS_PER_PEER: usize = 5;
/// Descriptors are reserved for this many members. Larger clusters need a file limit above what clients may use.
const RESERVED_PEERS: usize = 64;
/// The maximum number of HTTP connections. They get at most an eighth of the file limit.
const MAX_HTTP_CONNECTIONS: usize = 4096;
const HTTP_FD_DIVISOR: usize = 8;
/// One HTTP connection is allowed per this much memory. Its buffers take a third of that.
const MEMORY_PER_HTTP_CONNECTION: u64 = 128 << 10;

/// Runs the member until it receives a stop signal.
pub async fn run(mut settings: MemberSettings) -> anyhow::Result<()> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    let stop = on_signal().context("cannot install signal handlers")?;
    settings.zone = zone::resolve(&settings.zone, settings.zone_file.as_deref(), &stop).await?;
    let tls = tls::open(settings.tls_dir.as_deref(), &[])?;
    let clients = bind(&settings, "client", settings.client_port).await?;
    let http_listener = bind(&settings, "http", settings.http_port).await?;
    let health = bind(&settings, "health", settings.health_port).await?;
    let registry = metrics::registry(KIND, VERSION)?;
    let in_cluster = settings.mode == Mode::Cluster;
    let reserved = if in_cluster {
        CLUSTER_FDS + FDS_PER_PEER * RESERVED_PEERS
    } else {
        ADMIN_MAX_FDS
    };
    let descriptors = FdLimit::raise();
    let http_connections =
        MAX_HTTP_CONNECTIONS.min((settings.memory_bytes / MEMORY_PER_HTTP_CONNECTION) as usize);
    let http_connections =
        descriptors.share(settings.max_clients.min(http_connections), HTTP_FD_DIVISOR);
    let max_clients = descriptors.max_clients(
        reserved + http_connections + ADMIN_MAX_FDS,
        settings.max_clients,
    )?;
    let about = MemberInfo {
        kind: KIND,
        version: VERSION,
        feature_level: FEATURE_LEVEL,
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        tls: tls.clone(),
    };
    let listeners = HttpListeners::new(tls.clone(), &registry, stop.clone())?;
    let (context, metadata) = match in_cluster {
        true => {
            let (context, metadata) =
                start_cluster(&settings, &about, &registry, &listeners).await?;
            (Some(context), Some(metadata))
        }
        false => (None, None),
    };

    let heartbeat = Heartbeat::default();
    let limits = Limits {
        clients: max_clients,
        key: settings.max_key_bytes,
        value: settings.max_value_bytes,
        request: settings.max_request_bytes,
        output: settings.max_output_bytes,
    };
    let (data_handle, jobs) = data::job_channel();
    let options = Options {
        cluster: context,
        jobs,
        engine: quorate_cache_core::Settings {
            memory: settings.memory_bytes,
            eviction: settings.eviction.into(),
            jitter_percent: settings.ttl_jitter_percent,
            seed: fastrand::u64(..),
            cluster: in_cluster,
            journal: in_cluster,
            password: settings
                .password_file
                .as_deref()
                .map(password::read)
                .transpose()?,
        },
        limits,
        rss: Some(RssSampler::open().context("/proc must be mounted")?),
        tls: tls.clone(),
        heartbeat: heartbeat.clone(),
        metrics: Metrics::new(&registry)?,
    };
    let running = data::start(clients, options, stop.clone())?;
    if let Some(file) = settings.hot_key_requests_file.clone() {
        // The data thread runs until all handles are dropped.
        let (watched, stop) = (
            hot_keys::watch(WatchedFile::new(file), data_handle.clone()),
            stop.clone(),
        );
        tokio::spawn(async move { stop.run_until_cancelled(watched).await });
    }
    let node_status = metadata.as_ref().map(|it| it.node_status.clone());
    let scheme = if tls.is_some() { "https" } else { "http" };
    listeners.serve_low_memory(HttpListener {
        name: "http",
        listener: http_listener,
        client_auth: ClientAuth::Disabled,
        origin_policy: settings.callers(),
        max_connections: http_connections,
        routes: Api::new(
            data_handle,
            node_status,
            limits,
            (scheme, settings.http_port),
        )
        .routes(),
    });
    let health_state = Health {
        member: CacheStatusSource::new(
            about,
            running.reports.clone(),
            metadata.as_ref(),
            stop.clone(),
        ),
        heartbeat,
        stalled_after: STALLED_AFTER,
        registry: registry.clone(),
    };
    listeners.serve_health(health, health_state.router());
    tracing::info!(
        version = VERSION,
        name = settings.name,
        cluster = settings.cluster,
        "serving"
    );
    let drain_timeout = settings.drain_timeout();
    match metadata {
        Some(metadata) => serve_in_cluster(running, metadata, &stop, drain_timeout).await?,
        None => serve(running, &stop, drain_timeout, std::future::pending()).await?,
    }
    tracing::info!("stopped");
    Ok(())
}

async fn bind(
    settings: &MemberSettings,
    name: &'static str,
    port: u16,
) -> Result<TcpListener, listen::BindError> {
    let field = format!("{name}_port");
    listen::bind(name, settings.listen(port), "bind_address", &field).await
}

/// Starts the Raft member, the controller and the admin listener.
async fn start_cluster(
    settings: &MemberSettings,
    info: &MemberInfo,
    registry: &Registry,
    listeners: &HttpListeners,
) -> anyhow::Result<(ClusterContext, Cluster)> {
    let peers = bind(settings, "peer", settings.peer_port).await?;
    let bus = bind(settings, "bus", settings.bus_port).await?;
    let admin = bind(settings, "admin", settings.admin_port).await?;
    let (context, metadata) = cluster::start(settings, peers, bus, info, registry).await?;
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
        routes: metadata
            .group
            .admin_routes()
            .merge(metadata.admin_api.clone().routes()),
    });
    Ok((context, metadata))
}

/// Waits for a stop signal and drains the clients, or returns the error of `failure`.
async fn serve(
    running: data::Running,
    stop: &CancellationToken,
    drain_timeout: Duration,
    failure: impl Future<Output = anyhow::Error>,
) -> anyhow::Result<()> {
    let mut ended = pin!(running.join());
    tokio::select! {
        ended = &mut ended => {
            ended?;
            anyhow::ensure!(stop.is_cancelled(), "the data thread exited unexpectedly");
        }
        why = failure => return Err(why),
        () = stop.cancelled() => {
            drain("replies to clients", drain_timeout, async { drop(ended.await) }).await;
        }
    }
    Ok(())
}

/// [`serve`] in cluster mode. Clients are served until the failover is done. The Raft member stops last, because the failover
/// needs it.
async fn serve_in_cluster(
    running: data::Running,
    mut cluster: Cluster,
    stop: &CancellationToken,
    drain_timeout: Duration,
) -> anyhow::Result<()> {
    let failure = async {
        let Ok(why) = cluster
            .node_status
            .wait_for(|status| status.fatal.is_some())
            .await
            .map(|status| status.fatal)
        else {
            return std::future::pending().await;
        };
        anyhow::anyhow!(
            "{}: exiting so that the member is restarted",
            why.unwrap_or_default()
        )
    };
    let drained = serve(running, stop, drain_timeout, failure);
    cluster.group.run_until(drained).await
}
