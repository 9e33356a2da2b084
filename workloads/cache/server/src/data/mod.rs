//! The Cache server's data thread: a single thread that owns the storage engine and serves all Redis connections.

mod barriers;
mod budget;
mod buffer_total;
mod client_filter;
mod clients;
mod cluster;
mod connection;
mod deferred;
mod defrag;
mod delivery;
mod export;
mod external_memory;
mod heap;
mod info;
mod jobs;
mod listeners;
mod loader;
mod log;
mod metrics;
mod pause;
mod persistence_commands;
mod refusals;
mod requests;
mod resp_value;
mod rss;
mod server;
mod server_commands;
mod snapshot_state;
mod snapshots;
mod stale_reads;
#[cfg(test)]
mod tests;
mod uploads;
mod wait;

use std::cell::RefCell;
use std::io;
use std::net::TcpListener as StdListener;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use quorate_cache_core::cluster::member::TransferStatistics;
use quorate_cache_core::{MemoryUsage, Millis, Statistics};
use quorate_server_base::client_memory::ClientMemory;
use quorate_server_base::fault_hooks::unix_time;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::required_task::required;
use quorate_server_base::tls::Tls;
use quorate_wire::cache::CacheMemberStatus;
use tokio::net::TcpListener;
use tokio::runtime::LocalOptions;
use tokio::sync::{oneshot, watch};
use tokio::task::spawn_local;
use tokio_util::sync::CancellationToken;

pub use external_memory::{ReserveError, client_memory_limits};
pub use jobs::{DataHandle, JobContext, JobReceiver, OutcomeUnknown, job_channel};
pub use loader::Loader;
pub use metrics::Metrics;
pub use resp_value::RespValue;
pub use rss::RssSampler;
pub use snapshots::{SnapshotHandle, SnapshotReceiver, snapshot_channel};
pub use stale_reads::StaleRoute;

pub use crate::backends::Backends;
pub use crate::limits::Limits;
pub use crate::reservation::Reservation;

use crate::cluster::ClusterContext;
use clients::Client;
use server::Server;
use snapshot_state::Phase;

/// The maximum interval between reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// The data thread's configuration.
pub struct Options {
    /// Set in cluster mode.
    pub cluster: Option<ClusterContext>,
    /// Jobs from other threads.
    pub jobs: JobReceiver,
    /// Set if the member may load or save snapshots.
    pub snapshots: Option<SnapshotReceiver>,
    /// The engine's settings.
    pub engine: quorate_cache_core::Settings,
    /// The initial content of the ACL file.
    pub acl: Option<String>,
    /// What bound clients may still use at the start.
    pub overlap: quorate_cache_core::AclOverlap,
    /// The tier's file and the origins.
    pub backends: Backends,
    /// The client limits.
    pub limits: Limits,
    /// Where the connections' buffers are reserved.
    pub client_memory: ClientMemory,
    /// Samples the resident set size. `None` if the process is shared, as in tests.
    pub rss: Option<RssSampler>,
    /// Enables TLS for clients.
    pub tls: Option<Arc<Tls>>,
    /// Touched regularly, for the liveness probe.
    pub heartbeat: Heartbeat,
    /// Counts requests and their times.
    pub metrics: Metrics,
}

/// A periodic snapshot of the data thread's statistics.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The use of the memory budget.
    pub memory: MemoryUsage,
    /// The engine's counters.
    pub statistics: Statistics,
    /// The number of keys.
    pub keys: u64,
    /// The number of hot keys.
    pub hot_keys: u64,
    /// The number of connected clients.
    pub clients: u64,
    /// The untracked part of the external memory: the program itself.
    pub program: u64,
    /// What a node has received from other nodes.
    pub transfers: TransferStatistics,
    /// The bytes so far, while it receives a copy.
    pub copied_bytes: Option<u64>,
}

impl Report {
    /// Converts to the member's status document.
    pub fn status(&self) -> CacheMemberStatus {
        CacheMemberStatus {
            assignment: None,
            role: None,
            layout: None,
            data_id: None,
            shard_losses: Vec::new(),
            lossy_failovers: Vec::new(),
            keys: self.keys,
            used_bytes: self.memory.used(),
            budget_bytes: self.memory.budget,
            hits: self.statistics.hits,
            misses: self.statistics.misses,
            evicted: self.statistics.evicted,
            clients: self.clients,
        }
    }
}

/// A handle to the running data thread.
pub struct Running {
    /// The latest report.
    pub reports: watch::Receiver<Report>,
    thread: JoinHandle<()>,
    drained: oneshot::Receiver<()>,
}

impl Running {
    /// Waits for the thread to exit or, with persistence, until only the last snapshot remains.
    pub async fn join(self) -> io::Result<()> {
        if self.drained.await.is_ok() {
            return Ok(());
        }
        let ended = tokio::task::spawn_blocking(move || self.thread.join()).await?;
        ended.map_err(|_| io::Error::other("the data thread panicked"))
    }
}

/// Starts the data thread. After `stop` it exits once the connected clients have their replies.
///
/// # Errors
/// The thread cannot be started.
pub fn start(
    listener: TcpListener,
    options: Options,
    stop: CancellationToken,
) -> io::Result<Running> {
    let listener = listener.into_std()?;
    let (sender, reports) = watch::channel(Report::default());
    let (on_drained, drained) = oneshot::channel();
    let thread = std::thread::Builder::new()
        .name("data".into())
        .spawn(move || {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = runtime.enable_all().build_local(LocalOptions::default());
            let served = runtime
                .and_then(|it| it.block_on(serve(listener, options, sender, on_drained, stop)));
            if let Err(error) = served {
                tracing::error!(%error, "the data thread failed");
            }
        })?;
    Ok(Running {
        reports,
        thread,
        drained,
    })
}

async fn serve(
    listener: StdListener,
    options: Options,
    reports: watch::Sender<Report>,
    on_drained: oneshot::Sender<()>,
    stop: CancellationToken,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let address = listener.local_addr()?;
    let Options {
        acl,
        overlap,
        backends,
        mut cluster,
        jobs,
        mut snapshots,
        tls,
        heartbeat,
        limits,
        client_memory,
        rss,
        engine,
        metrics,
    } = options;
    let mut server = Server::new(engine, limits, &client_memory, address, metrics);
    server.external.rss = rss;
    server.backends = backends;
    server.engine.set_overlap(overlap);
    if let Some(acl) = acl {
        server.engine.load_acl(&acl).map_err(io::Error::other)?;
    }
    if snapshots.is_some() {
        server.snapshots.phase = Phase::Loading;
        // Until a node has its role, it must neither expire nor evict what it loads.
        server.engine.set_replica(cluster.is_some());
    }
    let forwarding = cluster.as_mut().and_then(|it| it.forwarding.take());
    let server = Rc::new(RefCell::new(server));
    server.borrow_mut().this = Rc::downgrade(&server);
    spawn_local(deferred::write_tier(Rc::clone(&server)));
    // A persistent node runs while it loads, because its bus also carries the controller's
    // messages. Any other must not register before it has its keys, or it could be promoted empty.
    let loads_first = cluster.as_ref().is_none_or(|it| !it.settings.is_persistent);
    if let Some(snapshots) = snapshots.as_mut().filter(|_| loads_first)
        && !snapshots.load(&server, &heartbeat).await
    {
        return Ok(());
    }
    let node_status = cluster
        .map(|cluster| cluster::start(&server, cluster))
        .transpose()?;
    let jobs = spawn_local(jobs.run(Rc::clone(&server)));
    let snapshots = snapshots.map(|it| spawn_local(it.run(Rc::clone(&server))));
    spawn_local(required(
        "expiry and reports",
        tick(Rc::clone(&server), reports, heartbeat),
    ));
    // Keep accepting during the failover, so that new clients are redirected to the new primary.
    let shutdown = async {
        stop.cancelled().await;
        if let Some(node_status) = node_status {
            cluster::shut_down(&server, node_status).await;
        }
        // The keys are staged, so the paused writes will never run. They would delay the new pod.
        if matches!(server.borrow().snapshots.phase, Phase::Stopping) {
            server.borrow().clients.iter().for_each(Client::abort);
        }
    };
    listeners::run(&server, listener, forwarding, tls, shutdown).await?;
    // Wait for the HTTP listener's jobs too.
    jobs.await?;
    if let Some(snapshots) = snapshots {
        // After the drain timeout, the member no longer listens.
        let _ = on_drained.send(());
        snapshots.await?;
    }
    Ok(())
}

/// Runs active expiry and publishes reports.
async fn tick(server: Rc<RefCell<Server>>, reports: watch::Sender<Report>, heartbeat: Heartbeat) {
    let mut report_at = tokio::time::Instant::now();
    loop {
        heartbeat.touch();
        let next = server.borrow_mut().tick(now());
        delivery::deliver(&mut server.borrow_mut(), now());
        if report_at <= tokio::time::Instant::now() {
            let server = &mut *server.borrow_mut();
            if let Some(driver) = &mut server.driver {
                driver.report_hot_keys(&server.engine);
            }
            if let Some(timeout) = server.engine.idle_timeout() {
                server.clients.close_idle(timeout, now());
            }
            refusals::report_full_memory(&mut server.engine);
            reports.send_replace(server.report());
            report_at += REPORT_INTERVAL;
        }
        let due = Duration::from_millis(next.saturating_sub(now()));
        let due = tokio::time::Instant::now() + due;
        tokio::time::sleep_until(due.min(report_at)).await;
    }
}

/// Milliseconds since the epoch.
fn now() -> Millis {
    unix_time().as_millis() as Millis
}

/// A budget of its own, so that one test's buffers do not delay the HTTP requests of another.
#[cfg(test)]
pub(crate) fn private_memory() -> ClientMemory {
    ClientMemory::new(client_memory_limits(64 << 20, 0, 0))
}
