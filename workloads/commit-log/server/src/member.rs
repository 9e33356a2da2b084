//! Startup and shutdown of a broker process.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_commit_log_core::cluster::{FEATURE_LEVEL, MetadataMachine};
use quorate_commit_log_core::{Broker, StandaloneController};
use quorate_member::metadata::MetadataGroup;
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
use quorate_node::{listen, metrics, telemetry, tls, zone};
use quorate_store::{Disk, RealFs};
use tokio::net::TcpListener;

use crate::cluster::{self, ClusterLinks, ResizeApi};
use crate::data::{self, Metrics, Mode, Options};
use crate::http::Api;
use crate::settings::MemberSettings;
use crate::status::StatusReporter;
use crate::{KIND, VERSION, disk_space};

/// The data thread ticks several times a second. After this long without a tick, liveness fails.
const STALLED_AFTER: Duration = Duration::from_secs(30);
/// File descriptors reserved in a cluster for the operator, the metadata group and the other brokers.
const DESCRIPTORS_OF_CLUSTER: usize = ADMIN_MAX_FDS + 512;
/// A partition has two handles to its active segment and one to its recovery point file.
const DESCRIPTORS_OF_PARTITION: usize = 3;
/// The connections' memory budget, as a multiple of the largest request plus the largest response.
const BUDGET_FACTOR: usize = 4;
/// The minimum budget, because many small requests also add up.
const MIN_BUDGET_BYTES: usize = 64 << 20;

/// Runs the broker until a signal stops it.
pub async fn run(mut settings: MemberSettings) -> anyhow::Result<()> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    let stop = on_signal().context("cannot install the signal handlers")?;
    settings.zone = zone::resolve(&settings.zone, settings.zone_file.as_deref(), &stop).await?;
    let tls = tls::open(settings.tls_dir.as_deref(), &[])?;
    let clients = bind(&settings, "client", settings.client_port).await?;
    let of_http = bind(&settings, "http", settings.http_port).await?;
    let health = bind(&settings, "health", settings.health_port).await?;
    let registry = metrics::registry(KIND, VERSION)?;
    let files = settings.partitions_per_broker * DESCRIPTORS_OF_PARTITION;
    let others = if settings.brokers > 1 {
        DESCRIPTORS_OF_CLUSTER
    } else {
        0
    };
    let reserved = 2 * ADMIN_MAX_FDS + files + others;
    let max_clients = FdLimit::raise().max_clients(reserved, settings.max_clients)?;
    let folder = settings.data_dir.display();
    let disk = RealFs::open(&settings.data_dir)
        .with_context(|| format!("data-dir: {folder} cannot be used"))?;
    let disk: Disk = Arc::new(disk);
    disk_space::watch(Arc::clone(&disk), &registry)?;
    let broker = Broker::open(Arc::clone(&disk), settings.broker_settings(), data::now())
        .with_context(|| format!("data-dir: cannot load the data in {folder}"))?;
    let incarnation = format!("{:016x}", broker.incarnation());
    let about = MemberInfo {
        kind: KIND,
        version: VERSION,
        feature_level: FEATURE_LEVEL,
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        tls: tls.clone(),
    };
    let listeners = HttpListeners::new(tls.clone(), &registry, stop.clone())?;
    let broker_id = settings.broker_id();
    let (mode, metadata_group) = if settings.brokers > 1 {
        let (links, metadata_group) =
            start_cluster(&settings, &about, &registry, &listeners).await?;
        (
            Mode::Cluster(Box::new(links), broker_id),
            Some(metadata_group),
        )
    } else {
        let controller = StandaloneController::open(disk, broker_id)
            .with_context(|| format!("data-dir: cannot load the metadata in {folder}"))?;
        (Mode::Standalone(Box::new(controller)), None)
    };
    let heartbeat = Heartbeat::default();
    let options = Options {
        max_clients,
        max_request_bytes: settings.max_request_bytes,
        max_held_bytes: MIN_BUDGET_BYTES
            .max(BUDGET_FACTOR * (settings.max_request_bytes + settings.max_fetch_bytes)),
        tls: tls.clone(),
        heartbeat: heartbeat.clone(),
        metrics: Metrics::new(&registry)?,
    };
    let running = data::start(clients, broker, mode, options, stop.clone())?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    listeners.serve(HttpListener {
        name: "http",
        listener: of_http,
        client_auth: ClientAuth::Disabled,
        origin_policy: settings.callers(),
        max_connections: ADMIN_MAX_CONNECTIONS,
        routes: Api::new(
            running.broker.clone(),
            broker_id,
            (scheme, settings.http_port),
        )
        .routes(),
    });
    let group = metadata_group.as_ref();
    let group = group.map(|group| group.status_source(stop.clone()));
    let health_of_member = Health {
        member: StatusReporter {
            about,
            group,
            incarnation,
            reports: running.reports.clone(),
            stop: stop.clone(),
        },
        heartbeat,
        stalled_after: STALLED_AFTER,
        registry: registry.clone(),
    };
    listeners.serve_health(health, health_of_member.router());
    tracing::info!(version = VERSION, name = settings.name, "serving");
    let mut reports = running.reports.clone();
    let ended = running.join();
    tokio::pin!(ended);
    let drained = async {
        tokio::select! {
            ended = &mut ended => {
                ended?;
                anyhow::ensure!(stop.is_cancelled(), "the data thread exited unexpectedly");
            }
            Ok(_) = reports.wait_for(|report| report.is_replaced) => {
                anyhow::bail!("another process has registered with this broker id");
            }
            () = stop.cancelled() => {
                drain("in-flight requests", settings.drain_timeout(), async { drop(ended.await) }).await;
            }
        }
        Ok(())
    };
    match metadata_group {
        Some(group) => group.run_until(drained).await?,
        None => drained.await?,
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

/// Starts the metadata group, the controller and the admin listener.
async fn start_cluster(
    settings: &MemberSettings,
    info: &MemberInfo,
    registry: &Registry,
    listeners: &HttpListeners,
) -> anyhow::Result<(ClusterLinks, MetadataGroup<MetadataMachine>)> {
    let peers = bind(settings, "peer", settings.peer_port).await?;
    let bus = bind(settings, "bus", settings.bus_port).await?;
    let admin = bind(settings, "admin", settings.admin_port).await?;
    let (links, metadata_group) = cluster::start(settings, peers, bus, info, registry).await?;
    let resize = ResizeApi {
        group: metadata_group.handle(),
        controller: links.controller.clone(),
    };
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
        routes: metadata_group.admin_routes().merge(resize.routes()),
    });
    Ok((links, metadata_group))
}
