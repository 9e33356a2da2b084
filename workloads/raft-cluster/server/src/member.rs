//! Member lifecycle: startup, listeners and graceful shutdown.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use quorate_group::admin::Admin;
use quorate_group::data::{self, Data};
use quorate_group::lifecycle::{probe_liveness, until_stopped};
use quorate_group::{GroupStatusSource, Handle, Options, TransportLimits};
use quorate_group_core::Config;
use quorate_node::conn::ClientAuth;
use quorate_node::fd_limit::{FdLimit, FdLimitTooLow};
use quorate_node::health::{Health, Heartbeat};
use quorate_node::http_listeners::{
    ADMIN_MAX_CONNECTIONS, ADMIN_MAX_FDS, HttpListener, HttpListeners,
};
use quorate_node::member_info::MemberInfo;
use quorate_node::resolve::{Resolver, split};
use quorate_node::shutdown::on_signal;
use quorate_node::tls::{self, Tls};
use quorate_node::{listen, metrics, telemetry};
use quorate_raft::MemberAddress;
use quorate_raft_cluster_core::KeyValue;
use quorate_rocks::{RocksOptions, RocksStore};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::GROUP;
use crate::build::Build;
use crate::http::Api;
use crate::settings::MemberSettings;
use crate::status::StatusReporter;

/// The kind of resource that the member belongs to.
const KIND: &str = "RaftCluster";
/// Extra slots in the group's queue, so that admin requests and the liveness probe get through under load.
const RESERVED_REQUESTS: usize = 64;
/// Liveness fails after a stall of this length.
const STALLED_AFTER: Duration = Duration::from_secs(60);

/// The listeners. They are bound first, so that a port conflict does not cause an election.
struct Listeners {
    client: TcpListener,
    peer: TcpListener,
    admin: TcpListener,
    health: TcpListener,
}

impl Listeners {
    async fn open(settings: &MemberSettings) -> anyhow::Result<Self> {
        let open = async |name, port, field| {
            listen::bind(name, settings.listen(port), "bind_address", field).await
        };
        Ok(Self {
            client: open("client", settings.client_port, "client_port").await?,
            peer: open("peer", settings.peer_port, "peer_port").await?,
            admin: open("admin", settings.admin_port, "admin_port").await?,
            health: open("health", settings.health_port, "health_port").await?,
        })
    }
}

/// The division of the process's file descriptors.
#[derive(Clone, Copy)]
struct FdBudget {
    tables: usize,
    peers: usize,
    clients: usize,
}

impl FdBudget {
    fn new(settings: &MemberSettings) -> Result<Self, FdLimitTooLow> {
        let descriptors = FdLimit::raise();
        let tables = usize::try_from(RocksOptions::default().max_open_files).unwrap_or_default();
        let tables = descriptors.share(tables, 4);
        let peers = descriptors.share(TransportLimits::default().incoming_connections, 8);
        // The admin and health listeners.
        let reserved = tables + peers + 2 * ADMIN_MAX_FDS;
        Ok(Self {
            tables,
            peers,
            clients: descriptors.max_clients(reserved, settings.max_connections)?,
        })
    }
}

/// Runs the member until shutdown (`Ok`) or a fatal error.
pub async fn run(settings: MemberSettings, build: Build) -> anyhow::Result<()> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    let stop = on_signal().context("cannot install signal handlers")?;
    let (host, _) = split(&settings.peer_address)?;
    let tls = tls::open(settings.tls_dir.as_deref(), &[host])?;
    let listeners = Listeners::open(&settings).await?;
    let fd_budget = FdBudget::new(&settings)?;
    let opened = settings.clone();
    let data = tokio::task::spawn_blocking(move || open_data(&opened, build, fd_budget)).await??;
    let registry = metrics::registry(KIND, build.version)?;
    tracing::info!(version = build.version, name = settings.name, cluster = settings.cluster, incarnation = %data.disks.identity.id, "starting");
    let (handle, running) = quorate_group::start(
        options(&settings, build, tls.clone(), fd_budget),
        data.disks.clone(),
        Arc::new(KeyValue),
        listeners.peer,
        &registry,
    )
    .await
    .with_context(|| {
        let dir = settings.data_dir.display();
        format!("data-dir: the member cannot start on {dir}; check the disk and its free space")
    })?;

    let heartbeat = Heartbeat::default();
    let health = Health {
        member: status_reporter(&settings, build, tls.clone(), &handle, stop.clone()),
        heartbeat: heartbeat.clone(),
        stalled_after: STALLED_AFTER,
        registry: registry.clone(),
    };
    let group = handle.group(GROUP);
    let http_listeners = HttpListeners::new(tls, &registry, stop.clone())?;
    http_listeners.serve(HttpListener {
        name: "client",
        listener: listeners.client,
        client_auth: ClientAuth::Disabled,
        origin_policy: settings.origin_policy(),
        max_connections: fd_budget.clients,
        routes: (build.wrap_routes)(Api::new(group.clone(), settings.clone()).routes()),
    });
    http_listeners.serve(HttpListener {
        name: "admin",
        listener: listeners.admin,
        client_auth: ClientAuth::Required,
        origin_policy: settings.origin_policy(),
        max_connections: ADMIN_MAX_CONNECTIONS,
        routes: Admin::new(group, settings.request_timeout() * 2).routes(),
    });
    http_listeners.serve_health(listeners.health, health.router());
    tokio::spawn(probe_liveness(handle.clone(), GROUP, heartbeat));
    until_stopped(
        handle,
        running,
        &http_listeners,
        &stop,
        settings.drain_timeout(),
    )
    .await
}

/// Opens the data directory. Blocks.
fn open_data(settings: &MemberSettings, build: Build, fd_budget: FdBudget) -> anyhow::Result<Data> {
    let options = RocksOptions {
        max_open_files: i32::try_from(fd_budget.tables)?,
        ..RocksOptions::default()
    };
    let (cluster, name) = (&settings.cluster, &settings.name);
    data::open(&settings.data_dir, cluster, name, build.wrap_disk, |dir| {
        Ok(Arc::new(RocksStore::open(dir, &options)?))
    })
}

fn status_reporter(
    settings: &MemberSettings,
    build: Build,
    tls: Option<Arc<Tls>>,
    handle: &Handle,
    stop: CancellationToken,
) -> StatusReporter {
    let info = MemberInfo {
        kind: KIND,
        version: build.version,
        feature_level: build.feature_level,
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        tls,
    };
    let status_source = GroupStatusSource {
        info,
        group: GROUP,
        groups: handle.status(),
        stop,
    };
    StatusReporter {
        group: status_source,
        build,
    }
}

fn options(
    settings: &MemberSettings,
    build: Build,
    tls: Option<Arc<Tls>>,
    fd_budget: FdBudget,
) -> Options {
    let contact = MemberAddress {
        name: settings.name.clone(),
        address: settings.peer_address.clone(),
    };
    let core = Config {
        election_timeout: Duration::from_millis(settings.election_timeout_ms),
        heartbeat_interval: Duration::from_millis(settings.heartbeat_interval_ms),
        lag_bound_entries: settings.lag_bound_entries,
        max_pending_requests: settings.max_pending_requests + RESERVED_REQUESTS,
        max_pending_bytes: settings.max_pending_command_bytes(),
        request_timeout: settings.request_timeout(),
        max_sessions: settings.max_sessions as u64,
        compact_after_entries: settings.compact_after_entries,
        compact_after_bytes: settings.compact_after_bytes,
        keep_entries: settings.keep_entries,
        feature_level: build.feature_level,
        ..Config::new(contact, fastrand::u64(..))
    };
    let mut cluster = settings.cluster.clone();
    if build.has_wrong_cluster_id {
        cluster += "-of-another";
    }
    Options {
        resolver: Arc::new(Resolver::new(settings.hosts_file.clone())),
        tls,
        free_space_reserve_bytes: settings.free_space_reserve_bytes,
        transport: TransportLimits {
            incoming_connections: fd_budget.peers,
            ..TransportLimits::default()
        },
        ..Options::new(cluster, core, settings.bind_address)
    }
}
