//! Starts the StreamProcessor server's components, and shuts them down in order.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_member_runtime::backup::Backups;
use quorate_member_runtime::metadata::MetadataGroup;
use quorate_member_runtime::volume::DEFAULT_RESERVE_BYTES;
use quorate_member_runtime::{ClientListener, Kind, Member};
use quorate_multi_raft::Fatal;
use quorate_rocks::RocksOptions;
use quorate_server_base::client_memory;
use quorate_server_base::fd_limit::FdLimit;
use quorate_server_base::http_listeners::ADMIN_MAX_FDS;
use quorate_store::StateError;
use quorate_stream_processor_core::{Config, Input, WriteBackLimits, WriteBackStore};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use crate::busy_time::BusyTime;
use crate::checkpoints::{Checkpoints, Directory};
use crate::clients::Clients;
use crate::disk_probe::DiskProbe;
use crate::driver::{Driver, WorkerView};
use crate::handle::{Event, Handle};
use crate::job_metrics::JobMetrics;
use crate::metrics::RequestMetrics;
use crate::reports::Reports;
use crate::settings::MemberSettings;
use crate::state_size::StateSizes;
use crate::status::StatusReporter;
use crate::transport::{self, Links};
use crate::{backup, coordinator, http, state};

const KIND: Kind = Kind {
    name: "StreamProcessor",
    version: env!("CARGO_PKG_VERSION"),
    feature_level: quorate_stream_processor_core::FEATURE_LEVEL,
    // The worker reads the disk, and a restart does not cure a slow one.
    stalled_after: Duration::from_secs(120),
    requires_peer_name: true,
};

const MAX_TABLE_FILES: usize = 1024;
/// Connections to brokers and to other members.
const OUTBOUND_FDS: usize = 1024;
/// Checkpoints arrive in key order and without repeated keys, so a larger memtable saves little.
const WRITE_BUFFER_BYTES: usize = 8 << 20;
/// Checkpoints end transactions and let older files be deleted, so they continue below the volume's
/// reserve. They stop before they would release the ballast.
const CHECKPOINT_RESERVE_BYTES: u64 = quorate_store::ballast::RELEASE_BELOW_BYTES + (16 << 20);

/// Runs the member until shutdown (`Ok`) or a fatal error.
pub async fn run(settings: MemberSettings) -> Result<()> {
    let member = Member::start(KIND, &settings.common)?;
    let limits = settings.client_limits();
    client_memory::configure(limits);
    let volume = member
        .open_volume(&settings.data_dir, DEFAULT_RESERVE_BYTES)
        .await?;
    let password = member.client_password(settings.password_file.as_deref())?;
    let backups = Backups::new(&member, &settings.backup)?;
    let fds = FdLimit::raise();
    let [table_fds, bus_fds, outbound_fds] =
        [MAX_TABLE_FILES, transport::MAX_CONNECTIONS, OUTBOUND_FDS]
            .map(|wanted| fds.share(wanted, 8));
    let max_clients = fds.max_clients(
        2 * ADMIN_MAX_FDS + table_fds + bus_fds + outbound_fds,
        settings.max_connections,
    )?;
    // Bind first, so that a port conflict does not cause an election.
    let peer_port = member.bind("peer", settings.raft.peer_port).await?;
    let bus_port = member.bind("bus", settings.bus_port).await?;
    let admin_port = member.bind("admin", settings.raft.admin_port).await?;
    let client_port = member.bind_public("client", settings.client_port).await?;
    let health_port = member.bind_health().await?;

    // The group locks the data directory. This thread runs no other task, so it may block.
    let mut group = MetadataGroup::start(&member, settings.data_dir.clone(), peer_port).await?;
    let rocks = RocksOptions {
        block_cache_bytes: settings.block_cache_bytes(),
        write_buffer_bytes: WRITE_BUFFER_BYTES,
        max_open_files: table_fds as i32,
        write_ahead_log: false,
    };
    let state = state::open(&settings.data_dir, &rocks).context("data-dir")?;
    volume.add_store(state.space());
    let state = Arc::new(WriteBackStore::new(state, WriteBackLimits::default()));
    let own_files = Directory::open(
        Arc::clone(group.disk()),
        "checkpoints",
        CHECKPOINT_RESERVE_BYTES,
    )
    .context("data-dir")?;
    own_files.recover().context("data-dir")?;
    let peers = member.peer_config(settings.bus_port, transport::CONNECT_TIMEOUT);
    let checkpoints = Arc::new(Checkpoints::open(&settings, own_files, peers.clone())?);
    let _close_checkpoints = checkpoints.closed.clone().drop_guard();

    let config = Config {
        shared_checkpoints: settings.checkpoint_location.is_some(),
        state_buffer_bytes: settings.state_buffer_bytes,
        decompressed_bytes: limits.requests,
        drops_late_rows: settings.drop_late_rows,
        ..Config::new(
            settings.common.name.clone(),
            settings.job_name.clone(),
            fastrand::u64(1..),
        )
    };
    let (worker, inbox) = Handle::new();
    let coordinator = coordinator::start(
        &mut group,
        config.clone(),
        Links::new(peers.clone()),
        worker.clone(),
    );
    transport::listen(
        peers.clone(),
        bus_port,
        bus_fds,
        worker.clone(),
        coordinator.events.clone(),
        Arc::clone(&checkpoints),
    );
    let reports = Arc::new(Reports {
        links: Links::new(peers.clone()).into(),
        coordinator: coordinator.events.clone(),
        raft: group.runtime().status(),
        disk: DiskProbe::start(&settings.data_dir)?,
        last: watch::Sender::default(),
    });
    reports.keep_alive(&config, member.heartbeat.clone())?;
    let driver = Driver {
        handle: worker.clone(),
        state,
        checkpoints: Arc::clone(&checkpoints),
        links: Links::new(peers),
        clients: Clients::new(
            &settings.connections,
            member.overlap.clone(),
            settings.common.bind_address,
            Arc::clone(&member.resolver),
            worker.clone(),
        )?,
        reports,
        view: watch::Sender::default(),
        metrics: JobMetrics::new(
            &member.registry,
            Duration::from_millis(settings.freshness_objective_ms),
        )?,
        heartbeat: member.heartbeat.clone(),
    };
    let view = driver.view.subscribe();

    let status = StatusReporter {
        metadata: group.status_source(member.stop.clone()),
        worker: view.clone(),
        coordinator: coordinator.status.clone(),
    };
    member.serve_health(health_port, backups.report_in(status));
    let routes = group
        .admin_routes()
        .merge(coordinator::table().into_router().with_state(coordinator))
        .merge(backup::routes(
            &backups,
            group.runtime(),
            config.clone(),
            worker.clone(),
            checkpoints,
        ));
    member.serve_admin(admin_port, routes);
    let routes = http::routes(
        worker.clone(),
        view.clone(),
        RequestMetrics::new(&member.registry)?,
        BusyTime::start(config.active_node.clone())?,
        StateSizes::new(Arc::clone(&driver.state)),
    );
    member.serve_clients(ClientListener::new(
        client_port,
        max_clients,
        routes,
        password,
    ));

    let work = async {
        let result = spawn_blocking(move || driver.run(config, &inbox))
            .await
            .map_err(|_| Fatal::Ended("the worker"))?;
        if let Err(error) = &result
            && let Some(StateError::Corrupt(cause)) = error.downcast_ref()
        {
            state::mark_corrupt(&settings.data_dir, cause)?;
        }
        result
    };
    let serve = async {
        let result = MetadataGroup::run_until(
            Some(group),
            member.serve(drain(&member, &worker, view), pending()),
        )
        .await;
        worker.send(Event::Stop);
        result
    };
    tokio::try_join!(serve, work).map(drop)
}

/// Waits for a signal, and hands the key groups over.
async fn drain(
    member: &Member,
    worker: &Handle,
    mut view: watch::Receiver<WorkerView>,
) -> Result<()> {
    member.stop.cancelled().await;
    worker.input(Input::Drain);
    view.wait_for(|view| view.status.is_drained).await?;
    Ok(())
}
