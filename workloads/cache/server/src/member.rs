//! Member startup and shutdown.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_group::admin::Admin;
use quorate_node::about::About;
use quorate_node::address::own_names;
use quorate_node::conn::Demand;
use quorate_node::descriptors::Descriptors;
use quorate_node::faces::{FEW_CONNECTIONS, FEW_DESCRIPTORS, Face, Faces};
use quorate_node::health::{Health, Heartbeat};
use quorate_node::http::callers::Callers;
use quorate_node::live_file::LiveFile;
use quorate_node::patterns::Patterns;
use quorate_node::shutdown::{drain, on_signal};
use quorate_node::tls::{self, Tls};
use quorate_node::{listen, metrics, password, telemetry};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::cluster::{self, Government, Place, Shares};
use crate::data::{self, Limits, Metrics, Options, Resident};
use crate::http::Api;
use crate::settings::{MemberSettings, Mode};
use crate::vitals::MemberVitals;
use crate::{FEATURE_LEVEL, KIND, VERSION, hot_keys};

/// The data thread ticks several times per second. After this long without a tick it counts as stalled.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// File descriptors for the health and admin listeners and the Raft member's storage.
const DESCRIPTORS_OF_CLUSTER: usize = 2 * FEW_DESCRIPTORS + 256;
/// File descriptors per peer: Raft connections, the bus in both directions, and a stale bus connection after a restart.
const DESCRIPTORS_OF_MEMBER: usize = 5;
/// Descriptors are reserved for this many members. Larger clusters need a file limit above what clients may use.
const PROMISED_MEMBERS: usize = 64;
/// The maximum number of HTTP connections. They get at most an eighth of the file limit.
const MOST_CALLERS: usize = 4096;
const PARTS: usize = 8;
/// One HTTP connection is allowed per this much memory. Its buffers take a third of that.
const MEMORY_OF_CALLER: u64 = 128 << 10;
/// Once clients are drained, the Raft member only has to transfer its leadership.
const LAST_WORDS: Duration = Duration::from_secs(1);
/// The timeout of a membership change.
const ADMIN_PATIENCE: Duration = Duration::from_secs(10);

/// Runs the member until it receives a stop signal.
pub async fn run(settings: MemberSettings) -> anyhow::Result<()> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    let stop = on_signal().context("cannot install signal handlers")?;
    let tls = tls::open(settings.tls_dir.as_deref(), &[])?;
    let clients = open(&settings, "client", settings.client_port).await?;
    let of_http = open(&settings, "http", settings.http_port).await?;
    let health = open(&settings, "health", settings.health_port).await?;
    let registry = metrics::registry(KIND, VERSION)?;
    let in_cluster = settings.mode == Mode::Cluster;
    let promised = if in_cluster {
        DESCRIPTORS_OF_CLUSTER + DESCRIPTORS_OF_MEMBER * PROMISED_MEMBERS
    } else {
        FEW_DESCRIPTORS
    };
    let descriptors = Descriptors::claim();
    let callers = MOST_CALLERS.min((settings.memory_bytes / MEMORY_OF_CALLER) as usize);
    let callers = descriptors.part(settings.max_clients.min(callers), PARTS);
    let room = descriptors.clients(promised + callers + FEW_DESCRIPTORS, settings.max_clients)?;
    let faces = Faces::new(tls.clone(), &registry, stop.clone())?;
    let (place, government) = match in_cluster {
        true => {
            let (place, government) = govern(&settings, tls.clone(), &registry, &faces).await?;
            (Some(place), Some(government))
        }
        false => (None, None),
    };

    let heartbeat = Heartbeat::default();
    let limits = Limits {
        clients: room,
        key: settings.max_key_bytes,
        value: settings.max_value_bytes,
        request: settings.max_request_bytes,
        output: settings.max_output_bytes,
    };
    let (door, errands) = data::open();
    let options = Options {
        place,
        errands,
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
        resident: Some(Resident::open().context("/proc must be mounted")?),
        tls: tls.clone(),
        heartbeat: heartbeat.clone(),
        metrics: Metrics::new(&registry)?,
    };
    let running = data::start(clients, options, stop.clone())?;
    if let Some(file) = settings.hot_key_requests_file.clone() {
        // The data thread runs until all handles are dropped.
        let (watched, stop) = (
            hot_keys::watch(LiveFile::new(file), door.clone()),
            stop.clone(),
        );
        tokio::spawn(async move { stop.run_until_cancelled(watched).await });
    }
    let standing = government.as_ref().map(|it| it.standing.clone());
    let scheme = if tls.is_some() { "https" } else { "http" };
    faces.serve_frugally(Face {
        name: "http",
        listener: of_http,
        demand: Demand::Nothing,
        callers: settings.callers(),
        max_connections: callers,
        routes: Api::new(door, standing, limits, (scheme, settings.http_port)).routes(),
    });
    let about = About {
        kind: KIND,
        version: VERSION,
        feature_level: FEATURE_LEVEL,
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        tls,
    };
    let seen = Health {
        member: MemberVitals::new(
            about,
            running.reports.clone(),
            government.as_ref(),
            stop.clone(),
        ),
        heartbeat,
        stalled_after: STALLED_AFTER,
        registry: registry.clone(),
    };
    faces.serve_health(health, seen.router());
    tracing::info!(
        version = VERSION,
        name = settings.name,
        cluster = settings.cluster,
        "serving"
    );
    let patience = settings.drain_timeout();
    match government {
        Some(government) => serve_as_one_of_many(running, government, &stop, patience).await?,
        None => serve(running, &stop, patience, std::future::pending()).await?,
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

/// Starts the Raft member, the controller and the admin listener.
async fn govern(
    settings: &MemberSettings,
    tls: Option<Arc<Tls>>,
    registry: &Registry,
    faces: &Faces,
) -> anyhow::Result<(Place, Government)> {
    let peers = open(settings, "peer", settings.peer_port).await?;
    let bus = open(settings, "bus", settings.bus_port).await?;
    let admin = open(settings, "admin", settings.admin_port).await?;
    let (place, government) = cluster::start(settings, peers, bus, tls, registry).await?;
    let group = government.handle.group(cluster::GROUP);
    let shares = Shares {
        group: group.clone(),
        wants: government.wants.clone(),
        gives_way: Arc::clone(&government.gives_way),
        standing: government.standing.clone(),
    };
    faces.serve(Face {
        name: "admin",
        listener: admin,
        demand: Demand::Certificate,
        callers: Callers::of(
            own_names(&settings.name, &settings.peer_address),
            Patterns::default(),
            Patterns::default(),
        ),
        max_connections: FEW_CONNECTIONS,
        routes: Admin::new(group, ADMIN_PATIENCE)
            .routes()
            .merge(shares.routes()),
    });
    Ok((place, government))
}

/// Waits for a stop signal and drains the clients, or returns the error of `failure`.
async fn serve(
    running: data::Running,
    stop: &CancellationToken,
    patience: Duration,
    failure: impl Future<Output = anyhow::Error>,
) -> anyhow::Result<()> {
    let mut ended = pin!(running.ended());
    tokio::select! {
        ended = &mut ended => {
            ended?;
            anyhow::ensure!(stop.is_cancelled(), "the data thread exited unexpectedly");
        }
        why = failure => return Err(why),
        () = stop.cancelled() => {
            drain("replies to clients", patience, async { drop(ended.await) }).await;
        }
    }
    Ok(())
}

/// [`serve`] in cluster mode. Clients are served until the failover is done. The Raft member stops last, because the failover
/// needs it.
async fn serve_as_one_of_many(
    running: data::Running,
    government: Government,
    stop: &CancellationToken,
    patience: Duration,
) -> anyhow::Result<()> {
    let Government {
        handle,
        running: mut group,
        mut standing,
        ..
    } = government;
    let mut ended = pin!(group.wait());
    let failure = async {
        tokio::select! {
            ended = &mut ended => match ended {
                Ok(()) => anyhow::anyhow!("the Raft group exited unexpectedly"),
                Err(fatal) => fatal.into(),
            },
            Ok(standing) = standing.wait_for(|standing| standing.ends.is_some()) => {
                let why = standing.ends.unwrap_or_default();
                anyhow::anyhow!("{why}: exiting so that the member is restarted")
            }
        }
    };
    serve(running, stop, patience, failure).await?;
    handle.shutdown(LAST_WORDS).await;
    Ok(ended.await?)
}
