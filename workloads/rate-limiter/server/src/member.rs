//! Member lifecycle: startup, listeners, background tasks and graceful shutdown.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::Router;
use futures::future::OptionFuture;
use prometheus::Registry;
use quorate_group::GroupVitals;
use quorate_group::admin::Admin;
use quorate_node::about::About;
use quorate_node::address::own_names;
use quorate_node::conn::Demand;
use quorate_node::descriptors::Descriptors;
use quorate_node::faces::{FEW_CONNECTIONS, FEW_DESCRIPTORS, Face, Faces};
use quorate_node::health::{Health, Heartbeat};
use quorate_node::http::admission::Admission;
use quorate_node::http::callers::Callers;
use quorate_node::live_file::LiveFile;
use quorate_node::patterns::Patterns;
use quorate_node::shutdown::{drain, on_signal};
use quorate_node::tls::Tls;
use quorate_node::{listen, metrics, password, telemetry, tls};
use quorate_rate_limiter_core::ring;
use tokio::net::TcpListener;
use tokio::time::interval;
use tokio_util::sync::CancellationToken;
use tonic_health::server::HealthReporter;

use crate::accept::accept;
use crate::archive;
use crate::envoy::Envoy;
use crate::grpc;
use crate::http::Api;
use crate::ledger::Ledger;
use crate::limiter::Limiter;
use crate::metrics::Metrics;
use crate::password::{Password, guarded};
use crate::peers::{self, GROUP, Government, Peers};
use crate::redis::Redis;
use crate::rulebook::{self, Rulebook};
use crate::settings::{MemberSettings, Mode};
use crate::vitals::{MemberVitals, Seated};
use crate::{FEATURE_LEVEL, KIND, VERSION};

/// How often counters are swept. Each sweep also proves that their lock is not stuck.
const TICK: Duration = Duration::from_millis(100);
/// Liveness fails after this long without a sweep.
const STALLED_AFTER: Duration = Duration::from_secs(30);
/// File descriptors reserved for the Raft group's storage and connections, and for peer connections.
const DESCRIPTORS_OF_CLUSTER: usize = 2 * FEW_DESCRIPTORS + 192 + MOST_PEERS + MOST_MEMBERS;
const MOST_MEMBERS: usize = 100;
/// Inbound peer connections. Each member may have one, a second while reconnecting, and one for forwarded requests.
const MOST_PEERS: usize = 3 * MOST_MEMBERS;
/// The timeout of a Raft membership change.
const ADMIN_PATIENCE: Duration = Duration::from_secs(10);
/// Clients have drained by then, so the group only needs time to transfer leadership.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// Runs the member until shutdown.
pub async fn run(settings: MemberSettings) -> anyhow::Result<()> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    let stop = on_signal().context("cannot install signal handlers")?;
    let tls = tls::open(settings.tls_dir.as_deref(), &[])?;
    let password = settings.password_file.as_deref().map(password::read);
    let password = password.transpose()?.map(Password::from);
    let rules = rulebook::open(settings.rules_file.as_deref())?;
    let health = open(&settings, "health", settings.health_port).await?;
    let registry = metrics::registry(KIND, VERSION)?;
    let in_cluster = settings.mode == Mode::Cluster;
    let promised = match in_cluster {
        true => FEW_DESCRIPTORS + DESCRIPTORS_OF_CLUSTER,
        false => FEW_DESCRIPTORS,
    };
    let wanted = settings.max_connections.saturating_mul(2);
    let room = Descriptors::claim().clients(promised, wanted)?;
    let max_connections = room.div_ceil(2);
    let faces = Faces::new(tls.clone(), &registry, stop.clone())?;
    let ledger = Arc::new(Ledger::new(settings.max_counters));
    let cluster = match in_cluster {
        true => {
            let tls = tls.clone();
            Some(govern(&settings, Arc::clone(&ledger), tls, &registry, &faces).await?)
        }
        false => None,
    };

    let counted = Metrics::new(&registry)?;
    let secret = match in_cluster {
        true => ring::secret(&settings.cluster),
        false => (fastrand::u64(..), fastrand::u64(..)),
    };
    let rulebook = Arc::new(Rulebook::new(rules, secret, counted.clone()));
    if let Some(file) = settings.rules_file.clone() {
        tokio::spawn(rulebook::watch(
            Arc::clone(&rulebook),
            LiveFile::new(file),
            !in_cluster,
        ));
    }
    let peers = cluster.as_ref().map(|(peers, _)| Arc::clone(peers));
    let ledger = (ledger, settings.max_counters);
    let limiter = Limiter::new(Arc::clone(&rulebook), ledger, peers, counted);
    let limiter = Arc::new(limiter);
    let about = About {
        kind: KIND,
        version: VERSION,
        feature_level: FEATURE_LEVEL,
        cluster: settings.cluster.clone(),
        name: settings.name.clone(),
        tls: tls.clone(),
    };
    let seated = cluster.as_ref().map(|(peers, government)| Seated {
        group: GroupVitals {
            about: about.clone(),
            group: GROUP,
            groups: government.handle.status(),
            stop: stop.clone(),
        },
        votes: peers::votes(&settings.name),
        peers: Arc::clone(peers),
    });
    let heartbeat = Heartbeat::default();
    let vitals = MemberVitals::new(about, Arc::clone(&limiter), seated, stop.clone());
    let vitals = Arc::new(vitals);
    let told = HealthReporter::new();
    tokio::spawn(grpc::tell(told.clone(), Arc::clone(&vitals), stop.clone()));
    let health_of_member = Health {
        member: Arc::clone(&vitals),
        heartbeat: heartbeat.clone(),
        stalled_after: STALLED_AFTER,
        registry: registry.clone(),
    };
    faces.serve_health(health, health_of_member.router());
    let of_redis = Redis {
        limiter: Arc::clone(&limiter),
        tls: tls.clone(),
        password: password.clone(),
        max_connections,
        max_request_bytes: settings.max_request_bytes,
    };
    tokio::spawn(tick(Arc::clone(&limiter), heartbeat));
    if let Some((peers, government)) = &cluster {
        let bus = open(&settings, "bus", settings.bus_port).await?;
        let (peers, cluster) = (Arc::clone(peers), settings.cluster.as_str().into());
        tokio::spawn(answer_peers(bus, Arc::clone(&peers), tls, cluster));
        let archive = Arc::clone(&government.archive);
        tokio::spawn(archive::keep(Arc::clone(&archive)));
        tokio::spawn(peers::copy(Arc::clone(&peers)));
        tokio::spawn(peers::hand_over(Arc::clone(&peers), move || {
            archive.is_due();
        }));
        let book = Arc::clone(&rulebook);
        tokio::spawn(peers::tell(Arc::clone(&peers), move || {
            book.page().has_gossip
        }));
        match peers::votes(&settings.name) {
            true => tokio::spawn(peers::keep(peers, rulebook, government.handle.group(GROUP))),
            false => tokio::spawn(peers::petition(peers, rulebook)),
        };
    }
    let peers = cluster.as_ref().map(|(peers, _)| Arc::clone(peers));
    let opened = async {
        if let Some(peers) = &peers {
            peers.can_answer().await;
        }
        let redis = open(&settings, "redis", settings.redis_port).await?;
        faces.serve(Face {
            name: "client",
            listener: open(&settings, "client", settings.client_port).await?,
            demand: Demand::Nothing,
            // Envoy sends the name of its upstream cluster as the host, so any host is accepted.
            callers: Callers::default(),
            max_connections,
            routes: guarded(routes(&settings, &limiter), password).merge(grpc::routes(&told)?),
        });
        vitals.opened();
        tracing::info!(
            version = VERSION,
            name = settings.name,
            cluster = settings.cluster,
            "serving"
        );
        anyhow::Ok(tokio::spawn(of_redis.serve(redis, stop.clone())))
    };
    let archive = cluster.as_ref().map(|(_, it)| Arc::clone(&it.archive));
    let drained = async {
        let redis = stop.run_until_cancelled(opened).await.transpose()?;
        stop.cancelled().await;
        let left = OptionFuture::from(peers.as_deref().map(Peers::leave));
        let ended = async {
            let _ = tokio::join!(left, faces.drained(), OptionFuture::from(redis));
        };
        drain("replies and counters", settings.drain_timeout(), ended).await;
        if let Some(archive) = archive {
            archive.save().await;
        }
        Ok(())
    };
    match cluster {
        Some((_, government)) => until_either_ends(government, drained).await?,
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
async fn govern(
    settings: &MemberSettings,
    ledger: Arc<Ledger>,
    tls: Option<Arc<Tls>>,
    registry: &Registry,
    faces: &Faces,
) -> anyhow::Result<(Arc<Peers>, Government)> {
    let group = open(settings, "peer", settings.peer_port).await?;
    let admin = open(settings, "admin", settings.admin_port).await?;
    let (peers, government) = peers::start(settings, ledger, group, tls, registry).await?;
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
        routes: Admin::new(government.handle.group(GROUP), ADMIN_PATIENCE).routes(),
    });
    Ok((Arc::new(peers), government))
}

/// Serves peer connections until the process exits.
async fn answer_peers(
    listener: TcpListener,
    peers: Arc<Peers>,
    tls: Option<Arc<Tls>>,
    cluster: Arc<str>,
) {
    let stop = CancellationToken::new();
    let serve = |stream, is_let_in| {
        let (peers, tls) = (Arc::clone(&peers), tls.clone());
        let (cluster, stop) = (Arc::clone(&cluster), stop.clone());
        async move {
            match is_let_in {
                true => peers::answer(peers, tls, cluster, stream, stop).await,
                false => Ok(()),
            }
        }
    };
    accept(listener, MOST_PEERS, stop.clone(), serve).await;
}

/// Waits for clients to drain and then stops the Raft group. Fails if the group stops first.
async fn until_either_ends(
    government: Government,
    drained: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let Government {
        handle,
        mut running,
        ..
    } = government;
    let mut ended = std::pin::pin!(running.wait());
    tokio::select! {
        ended = &mut ended => {
            ended?;
            anyhow::bail!("the Raft group stopped unexpectedly");
        }
        drained = drained => drained?,
    }
    handle.shutdown(LAST_WORDS).await;
    Ok(ended.await?)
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
        .merge(grpc::limits(envoy, admission, max_request_bytes))
}

async fn tick(limiter: Arc<Limiter>, heartbeat: Heartbeat) {
    let mut ticks = interval(TICK);
    loop {
        ticks.tick().await;
        limiter.tick();
        heartbeat.touch();
    }
}
