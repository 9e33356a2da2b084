//! A member from start to end.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use prometheus::Registry;
use quorate_commit_log_core::cluster::FEATURE_LEVEL;
use quorate_commit_log_core::{Alone, Broker};
use quorate_group::GroupVitals;
use quorate_group::admin::Admin;
use quorate_node::about::About;
use quorate_node::address::own_names;
use quorate_node::conn::Demand;
use quorate_node::descriptors::Descriptors;
use quorate_node::faces::{FEW_CONNECTIONS, FEW_DESCRIPTORS, Face, Faces};
use quorate_node::health::{Health, Heartbeat};
use quorate_node::http::callers::Callers;
use quorate_node::patterns::Patterns;
use quorate_node::shutdown::{drain, on_signal};
use quorate_node::tls::Tls;
use quorate_node::{listen, metrics, telemetry, tls, zone};
use quorate_store::{Disk, RealFs};
use tokio::net::TcpListener;

use crate::cluster::{self, Government, Place, Sizes};
use crate::data::{self, Metrics, Neighbours, Options};
use crate::http::Api;
use crate::settings::MemberSettings;
use crate::vitals::MemberVitals;
use crate::{KIND, VERSION, space};

/// The data thread moves several times a second: one that has not for so long is wedged.
const STALLED_AFTER: Duration = Duration::from_secs(30);
/// What the operator, the group and its disk, and the other brokers take in a cluster of several.
const DESCRIPTORS_OF_CLUSTER: usize = FEW_DESCRIPTORS + 512;
/// The group is waited for so long when clients are served no more: it only hands its leadership over.
const LAST_WORDS: Duration = Duration::from_secs(1);
/// How long a change of the group may take.
const ADMIN_PATIENCE: Duration = Duration::from_secs(10);
/// A partition has its last segment open twice, and a note beside it.
const DESCRIPTORS_OF_PARTITION: usize = 3;
/// All connections together may hold so many of the longest requests and answers.
const HELD: usize = 4;
/// However short these are, there may be many.
const LEAST_HELD: usize = 64 << 20;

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
    let files = settings.partitions_per_broker * DESCRIPTORS_OF_PARTITION;
    let others = if settings.brokers > 1 {
        DESCRIPTORS_OF_CLUSTER
    } else {
        0
    };
    let promised = 2 * FEW_DESCRIPTORS + files + others;
    let room = Descriptors::claim().clients(promised, settings.max_clients)?;
    let folder = settings.data_dir.display();
    let disk = RealFs::open(&settings.data_dir)
        .with_context(|| format!("data-dir: {folder} cannot be used"))?;
    let disk: Disk = Arc::new(disk);
    space::watch(Arc::clone(&disk), &registry)?;
    let broker = Broker::open(Arc::clone(&disk), settings.of_broker(), data::now())
        .with_context(|| format!("data-dir: what {folder} holds cannot be used"))?;
    let incarnation = format!("{:016x}", broker.incarnation());
    let faces = Faces::new(tls.clone(), &registry, stop.clone())?;
    let own = settings.broker();
    let (neighbours, mut government) = if settings.brokers > 1 {
        let (place, government) = govern(&settings, tls.clone(), &registry, &faces).await?;
        (Neighbours::Many(Box::new(place), own), Some(government))
    } else {
        let alone = Alone::open(disk, own)
            .with_context(|| format!("data-dir: what {folder} holds cannot be used"))?;
        (Neighbours::None(Box::new(alone)), None)
    };
    let heartbeat = Heartbeat::default();
    let options = Options {
        max_clients: room,
        max_request_bytes: settings.max_request_bytes,
        max_held_bytes: LEAST_HELD
            .max(HELD * (settings.max_request_bytes + settings.max_fetch_bytes)),
        tls: tls.clone(),
        heartbeat: heartbeat.clone(),
        metrics: Metrics::new(&registry)?,
    };
    let running = data::start(clients, broker, neighbours, options, stop.clone())?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    faces.serve(Face {
        name: "http",
        listener: of_http,
        demand: Demand::Nothing,
        callers: settings.callers(),
        max_connections: FEW_CONNECTIONS,
        routes: Api::new(running.door.clone(), own, (scheme, settings.http_port)).routes(),
    });
    let about = About {
        kind: KIND,
        version: VERSION,
        feature_level: FEATURE_LEVEL,
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        tls,
    };
    let group = government.as_ref().map(|government| GroupVitals {
        about: about.clone(),
        group: cluster::GROUP,
        groups: government.handle.status(),
        stop: stop.clone(),
    });
    let health_of_member = Health {
        member: MemberVitals {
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
    faces.serve_health(health, health_of_member.router());
    tracing::info!(version = VERSION, name = settings.name, "serving");
    let mut reports = running.reports.clone();
    let ended = running.ended();
    tokio::pin!(ended);
    tokio::select! {
        ended = &mut ended => {
            ended?;
            anyhow::ensure!(stop.is_cancelled(), "the data thread ended by itself");
        }
        Ok(_) = reports.wait_for(|report| report.is_replaced) => {
            anyhow::bail!("another process has taken the number of this broker");
        }
        why = failure(government.as_mut()) => return Err(why),
        () = stop.cancelled() => {
            drain("answers to clients", settings.drain_timeout(), async { drop(ended.await) }).await;
        }
    }
    if let Some(mut government) = government {
        government.handle.shutdown(LAST_WORDS).await;
        government.running.wait().await?;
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

/// Starts what several brokers need beside the data thread.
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
    let sizes = Sizes {
        group: group.clone(),
        controller: government.controller.clone(),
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
            .merge(sizes.routes()),
    });
    Ok((place, government))
}

/// Why the group cannot go on, if it ever cannot.
async fn failure(government: Option<&mut Government>) -> anyhow::Error {
    match government {
        Some(government) => match government.running.wait().await {
            Ok(()) => anyhow::anyhow!("the group ended by itself"),
            Err(fatal) => fatal.into(),
        },
        None => std::future::pending().await,
    }
}
