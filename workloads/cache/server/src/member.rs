//! A member from start to end.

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
use quorate_node::{listen, metrics, password, telemetry, zone};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::cluster::{self, Government, Place, Shares};
use crate::data::{self, Limits, Metrics, Options, Resident};
use crate::http::Api;
use crate::settings::{MemberSettings, Mode};
use crate::vitals::MemberVitals;
use crate::{FEATURE_LEVEL, KIND, VERSION, hot_keys};

/// The data thread moves several times a second: one that has not for so long is wedged.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// What health, the operator and the group's disk take of a member of a cluster.
const DESCRIPTORS_OF_CLUSTER: usize = 2 * FEW_DESCRIPTORS + 256;
/// What each other member takes: of the group, and of the keys from it (once more while its process before seems to be there) and
/// to it.
const DESCRIPTORS_OF_MEMBER: usize = 5;
/// So many members are promised that. Where there are more, the limit of open files must be above what clients may take.
const PROMISED_MEMBERS: usize = 64;
/// Connections of clients who speak HTTP, where the process may have eight times as many.
const MOST_CALLERS: usize = 4096;
const PARTS: usize = 8;
/// There is one for so much of the memory: its buffers take a third of that.
const MEMORY_OF_CALLER: u64 = 128 << 10;
/// When clients are served no more nobody waits for the group's answers, and it only hands its leadership over.
const LAST_WORDS: Duration = Duration::from_secs(1);
/// How long a change of the group may take.
const ADMIN_PATIENCE: Duration = Duration::from_secs(10);

/// Runs the member until it is told to stop.
pub async fn run(mut settings: MemberSettings) -> anyhow::Result<()> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    let stop = on_signal().context("signals cannot be listened to")?;
    settings.zone = zone::resolve(&settings.zone, settings.zone_file.as_deref(), &stop).await?;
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
        // The data thread lives as long as somebody has a door to it.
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

/// Starts what a cluster needs beside the data thread.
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

/// Serves clients until the member is told to stop and they have their replies, or until `failure` says why it cannot go on.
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
            anyhow::ensure!(stop.is_cancelled(), "the data thread ended by itself");
        }
        why = failure => return Err(why),
        () = stop.cancelled() => {
            drain("replies to clients", patience, async { drop(ended.await) }).await;
        }
    }
    Ok(())
}

/// The same for one of many. Clients are served until what rests on the member is handed over; the group, which decides on
/// that, ends last.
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
                Ok(()) => anyhow::anyhow!("the group ended by itself"),
                Err(fatal) => fatal.into(),
            },
            Ok(standing) = standing.wait_for(|standing| standing.ends.is_some()) => {
                let why = standing.ends.unwrap_or_default();
                anyhow::anyhow!("{why}: another process begins in its place")
            }
        }
    };
    serve(running, stop, patience, failure).await?;
    handle.shutdown(LAST_WORDS).await;
    Ok(ended.await?)
}
