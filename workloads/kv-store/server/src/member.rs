//! Starts the KvStore server's components, and shuts them down in order.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_kv_store_core::level;
use quorate_kv_store_core::node::{Input, Node};
use quorate_member_runtime::backup::Backups;
use quorate_member_runtime::volume::FreeSpace;
use quorate_member_runtime::{ClientListener, Kind, Member};
use quorate_multi_raft::admin::Admin;
use quorate_multi_raft::lifecycle::run_until;
use quorate_multi_raft::{EventLoop, Fatal, GroupStatusSource};
use quorate_multi_raft_core::Request;
use quorate_multi_raft_core::metadata::GROUP;
use quorate_server_base::auth::Authenticator;
use quorate_server_base::client_memory;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::required_task::required;
use quorate_store::StateError;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{sleep, timeout};

use crate::driver::{self, Driver};
use crate::handle::{Event, Handle};
use crate::metrics::RequestMetrics;
use crate::read_budget::ReadBudget;
use crate::restore::{Loader, except_while_restoring};
use crate::settings::MemberSettings;
use crate::status::StatusReporter;
use crate::storage::{FdBudget, Storage};
use crate::syncer::Syncer;
use crate::transport::{CONNECT_TIMEOUT, Transport};
use crate::{admin, backup, dynamodb, http};

const KIND: Kind = Kind {
    name: "KvStore",
    version: env!("CARGO_PKG_VERSION"),
    feature_level: level::LATEST,
    // The driver reads the disk, and a restart does not cure a slow one.
    stalled_after: Duration::from_secs(120),
    requires_peer_name: true,
};

/// How long a stopping member waits for its intents and hints, and then for leadership transfers.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(10);
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the member until shutdown (`Ok`) or a fatal error.
pub async fn run(mut settings: MemberSettings) -> anyhow::Result<()> {
    let member = Member::start(KIND, &settings.common)?;
    client_memory::configure(settings.memory().clients);
    let volume = member
        .open_volume(&settings.data_dir, settings.free_space_reserve_bytes)
        .await?;
    let free_space = volume.free_space();
    settings.zone_settings.resolve(&member.stop).await?;
    let password = member.client_password(settings.password_file.as_deref())?;
    let access_keys = settings
        .access_keys_dir
        .as_deref()
        .map(Authenticator::users)
        .transpose()?
        .map(|it| it.with_overlap(&member.overlap));
    let backups = Backups::new(&member, &settings.backup)?;
    let fds = FdBudget::new(&settings)?;
    // Bind first, so that a port conflict does not cause an election.
    let peer_port = member.bind("peer", settings.raft.peer_port).await?;
    let bus_port = member.bind("bus", settings.bus_port).await?;
    let admin_port = member.bind("admin", settings.raft.admin_port).await?;
    let health_port = member.bind_health().await?;

    let (origin, opened) = (Instant::now(), settings.clone());
    let (storage, node) = spawn_blocking(move || {
        let mut storage = Storage::open(&opened, fds, &volume)?;
        let node = storage.recover_node(&opened, driver::time(origin))?;
        anyhow::Ok((storage, node))
    })
    .await??;
    let (groups, running) = storage
        .start_groups(&member, &settings, fds, peer_port)
        .await?;
    let (handle, inbox) = Handle::new(
        RequestMetrics::new(&member.registry)?,
        settings.request_timeout(),
    );
    follow_replicas(&groups, handle.clone()).await?;
    tokio::spawn(required(
        "free space",
        follow_free_space(free_space, handle.clone()),
    ));
    let peers = member.peer_config(settings.bus_port, CONNECT_TIMEOUT);
    let bus = EventLoop::start("bus")?;
    let driver = Driver {
        node,
        origin,
        handle: handle.clone(),
        groups: groups.clone(),
        transport: Transport::start(&bus, peers, bus_port, fds.peers, handle.clone())?,
        state_syncer: Syncer::start("state-sync", Arc::clone(groups.store()), handle.clone())?,
        pending_syncer: Syncer::start(
            "pending-sync",
            Arc::clone(&storage.pending),
            handle.clone(),
        )?,
        status: watch::Sender::default(),
        metrics: crate::node_metrics::register(&member.registry)?,
    };
    let status = StatusReporter {
        metadata: GroupStatusSource {
            info: member.info.clone(),
            group: GROUP,
            groups: groups.status(),
            failed_members: None,
            stop: member.stop.clone(),
        },
        node: driver.status.subscribe(),
    };
    tokio::spawn(probe_liveness(
        groups.clone(),
        status.node.clone(),
        member.heartbeat.clone(),
    ));
    let node_status = status.node.clone();
    let loader = Loader {
        backups: backups.clone(),
        store: handle.clone(),
        groups: groups.clone(),
        status: node_status.clone(),
        range_timeout: backup::range_timeout(&settings),
    };
    tokio::spawn(loader.run());
    let driver = spawn_blocking(move || driver.run(inbox));

    member.serve_health(health_port, backups.report_in(status));
    let routes = Admin::new(groups.group(GROUP), admin::TIMEOUT)
        .routes()
        .merge(admin::table().into_router().with_state(handle.clone()))
        .merge(backup::routes(&backups, &groups, handle.clone(), &settings));
    member.serve_admin(admin_port, routes);
    // Bind after recovery. Until then clients are refused and try another member, instead of waiting.
    let client_port = member.bind_public("client", settings.client_port).await?;
    let dynamodb_port = member
        .bind_public("dynamodb", settings.dynamodb_port)
        .await?;
    let reads = ReadBudget::new(client_memory::global().clone(), settings.request_timeout());
    let routes = http::routes(handle.clone(), http_config(&settings, reads.clone()));
    member.serve_clients(ClientListener::new(
        client_port,
        fds.clients,
        routes,
        password,
    ));
    let (routes, api) = dynamodb::routes(handle.clone(), access_keys, reads, &settings);
    let background = except_while_restoring(node_status, move || api.clone().run_jobs());
    // The routes verify SigV4 themselves.
    member.serve_clients(ClientListener {
        name: "dynamodb",
        error_format: Some(dynamodb::format_error),
        ..ClientListener::new(dynamodb_port, fds.clients, routes, None)
    });
    tokio::spawn(
        member
            .stop
            .clone()
            .run_until_cancelled_owned(required("DynamoDB maintenance", background)),
    );

    // The node stops last, so that it redirects other members' requests while its leaders move.
    let serve = async {
        let result = run_until(
            &groups,
            running,
            serve_until_drained(&member, &handle),
            HANDOVER_TIMEOUT,
        )
        .await;
        handle.send(Event::Stop);
        result
    };
    tokio::try_join!(serve, supervise(driver, &groups)).map(drop)
}

fn http_config(settings: &MemberSettings, reads: ReadBudget) -> http::Config {
    http::Config {
        tables: settings.tables().expect("the settings are checked"),
        replication_factor: settings.replication_factor,
        max_value_bytes: settings.max_value_bytes,
        max_pending_requests: settings.max_pending_requests,
        request_timeout: settings.request_timeout(),
        reads,
    }
}

/// Returns once the list of all replicas is queued as the node's first input.
async fn follow_replicas(groups: &quorate_multi_raft::Handle, node: Handle) -> Result<(), Fatal> {
    let (listed, mut is_listed) = watch::channel(());
    groups.watch_replicas(move |changes| {
        node.input(Input::Replicas(changes));
        listed.send_replace(());
    });
    is_listed
        .changed()
        .await
        .map_err(|_| Fatal::Ended("the Raft driver"))
}

async fn follow_free_space(mut space: watch::Receiver<FreeSpace>, node: Handle) {
    let mut is_full = false;
    while space.wait_for(|it| it.is_full != is_full).await.is_ok() {
        is_full = !is_full;
        node.input(Input::ReadOnly(is_full));
    }
}

/// Touches `heartbeat` while both Raft's driver and the node's make progress.
async fn probe_liveness<T>(
    groups: quorate_multi_raft::Handle,
    mut status: watch::Receiver<T>,
    heartbeat: Heartbeat,
) {
    loop {
        groups.request(GROUP, Request::StaleRead).await;
        // A damaged member's node has stopped, and a restart would not repair it.
        let _ = status.changed().await;
        heartbeat.touch();
        sleep(LIVENESS_INTERVAL).await;
    }
}

async fn serve_until_drained(member: &Member, node: &Handle) -> anyhow::Result<()> {
    let signal = async {
        member.stop.cancelled().await;
        node.input(Input::Shutdown);
        anyhow::Ok(())
    };
    member.serve(signal, pending()).await?;
    let idle = async {
        while node.inspect(Node::is_idle).await == Ok(false) {
            sleep(IDLE_POLL_INTERVAL).await;
        }
    };
    if timeout(HANDOVER_TIMEOUT, idle).await.is_err() {
        tracing::info!(
            "some intents or hints remain; transaction recovery and anti-entropy will handle them"
        );
    }
    Ok(())
}

async fn supervise(
    driver: JoinHandle<Result<(), StateError>>,
    groups: &quorate_multi_raft::Handle,
) -> anyhow::Result<()> {
    let Err(error) = driver.await.map_err(|_| Fatal::Ended("the node"))? else {
        return Ok(());
    };
    let why = error.to_string();
    match error {
        // The process keeps running, so that the operator can read the cause and replace it.
        StateError::Corrupt(_) => {
            tracing::error!(why, "damaged");
            groups.damaged(why);
            Ok(())
        }
        StateError::Io(_) => Err(Fatal::State(why).into()),
        StateError::Unsupported(_) => Err(Fatal::Unsupported(why).into()),
    }
}
