//! The CommitLog broker's event loop, called the data thread. It owns the broker's state and all its connections.

mod cleaner;
mod connection;
mod flush;
mod handle;
mod held_memory;
mod listeners;
mod metrics;
mod offset_metrics;
mod peers;
mod principal;
mod read;
mod recovery_progress;
mod refusals;
mod replay_throttle;
mod response_writer;
mod salvage;
mod scrub;
mod shard;
#[cfg(test)]
pub(crate) mod tests;
mod token_login;
mod trace_tag;
mod transport;

use std::cell::RefCell;
use std::io;
use std::net::TcpListener as StdListener;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use quorate_commit_log_core::{Broker, Millis, StandaloneController};
use quorate_server_base::client_memory::ClientMemory;
use quorate_server_base::client_tls::{ClientCa, ClientTls};
use quorate_server_base::fault_hooks::unix_time;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::required_task::required;
use quorate_server_base::tls::Tls;
use quorate_store::Disk;
use quorate_wire::RecoveryProgress;
use quorate_wire::commit_log::CommitLogSize;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio_util::sync::CancellationToken;

pub use handle::BrokerHandle;
pub use metrics::Metrics;

use crate::cluster::ClusterLinks;
use crate::oauth::Issuer;
use handle::JobQueue;
use listeners::Listeners;
use shard::Shard;
use transport::Transport;

/// The longest time between status reports.
const REPORT_INTERVAL: Millis = 250;
/// The retry interval and the time limit of a controlled shutdown.
const CONTROLLED_SHUTDOWN_INTERVAL: Duration = Duration::from_millis(50);
const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the broker is standalone or part of a cluster.
pub enum Mode {
    /// A single broker with an in-process controller.
    Standalone(Box<StandaloneController>),
    /// A cluster member, with its broker id.
    Cluster(Box<ClusterLinks>, i32),
}

/// The data thread's settings.
pub struct Options {
    /// The listener whose clients are given external addresses.
    pub external_listener: Option<StdListener>,
    /// Limit on client connections.
    pub max_clients: usize,
    /// The request size limit.
    pub max_request_bytes: usize,
    /// The budget for the requests and responses of clients.
    pub memory: ClientMemory,
    /// Limit on the bytes queued for each other broker. Replication never waits for `memory`.
    pub max_peer_queue_bytes: usize,
    /// The broker's disk.
    pub disk: Disk,
    /// How long connections get to finish after `stop`, before the logs are closed.
    pub drain_timeout: Duration,
    /// If set, clients connect with TLS.
    pub tls: Option<Arc<Tls>>,
    /// If set, clients may authenticate with a certificate.
    pub client_ca: Option<ClientCa>,
    /// If set, clients may authenticate with its tokens.
    pub issuer: Option<Arc<Issuer>>,
    /// The liveness signal, touched on every tick.
    pub heartbeat: Heartbeat,
    pub metrics: Metrics,
}

/// A periodic status snapshot of the data thread.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The number of topics.
    pub topics: usize,
    /// The number of local replicas.
    pub partitions: usize,
    /// The number of connected clients.
    pub clients: usize,
    /// Whether this broker is registered.
    pub is_registered: bool,
    /// Whether it knows its external address.
    pub has_external_address: bool,
    /// Whether its disk belongs to different cluster metadata.
    pub has_cluster_id_mismatch: bool,
    /// Partitions that would fall below `min.insync.replicas` without this broker.
    pub at_min_isr: usize,
    /// Under-replicated partitions in which this broker is outside the ISR.
    pub under_replicated: usize,
    /// Partitions that prefer this broker but are led by another.
    pub non_preferred_leader: usize,
    /// The version of the metadata that this broker follows.
    pub metadata_version: u64,
    /// The progress of a scale-down.
    pub size: CommitLogSize,
    /// Whether another process has registered with this broker id.
    pub is_replaced: bool,
    /// Partitions that a group subscribes to but has not assigned.
    pub unassigned: usize,
    /// A description of the first of them.
    pub first_unassigned: Option<String>,
    /// One message per offline or leaderless partition.
    pub offline: Vec<String>,
    /// One message per partition whose segments cannot be deleted.
    pub failing_retention: Vec<String>,
    /// One message per recent salvage.
    pub losses: Vec<String>,
    /// When the latest salvage on this disk began.
    pub salvaged_at: Option<Millis>,
    /// Partitions with no live replica. They count in the metric only: every restart of a sole replica's broker causes some.
    pub without_live_replica: usize,
    /// Whether new idempotent producers were recently refused for lack of memory.
    pub refuses_producers: bool,
    pub recovery: Vec<RecoveryProgress>,
}

/// The running data thread.
pub struct Running {
    /// The latest report.
    pub reports: watch::Receiver<Report>,
    /// Runs jobs on the broker.
    pub broker: BrokerHandle,
    thread: JoinHandle<io::Result<()>>,
}

impl Running {
    /// Completes if another process registers with this broker id.
    pub fn replaced(&self) -> impl Future<Output = anyhow::Error> + use<> {
        let mut reports = self.reports.clone();
        async move {
            if reports.wait_for(|report| report.is_replaced).await.is_err() {
                // The thread has ended, and `join` returns its error.
                std::future::pending::<()>().await;
            }
            anyhow::anyhow!("another process has registered with this broker id")
        }
    }

    /// Waits for the thread to exit.
    ///
    /// # Errors
    /// The thread failed or panicked.
    pub async fn join(self) -> io::Result<()> {
        let ended = tokio::task::spawn_blocking(move || self.thread.join()).await?;
        ended.unwrap_or_else(|_| Err(io::Error::other("the data thread panicked")))
    }
}

/// Starts the data thread. It runs until `stop` is cancelled and the in-flight requests are complete.
///
/// # Errors
/// The thread cannot be started.
pub fn start(
    listener: TcpListener,
    broker: Broker,
    mode: Mode,
    options: Options,
    stop: CancellationToken,
) -> io::Result<Running> {
    let listener = listener.into_std()?;
    let (sender, reports) = watch::channel(Report::default());
    let (handle, jobs) = handle::channel();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let thread = std::thread::Builder::new()
        .name("data".into())
        .spawn(move || {
            let ends = (sender, jobs);
            let served = serve(listener, broker, mode, options, ends, stop);
            LocalSet::new().block_on(&runtime, served)
        })?;
    Ok(Running {
        reports,
        broker: handle,
        thread,
    })
}

async fn serve(
    listener: StdListener,
    broker: Broker,
    mode: Mode,
    options: Options,
    (reports, jobs): (watch::Sender<Report>, JobQueue),
    stop: CancellationToken,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let mut shard = Shard::new(broker, options.metrics.clone(), options.memory);
    shard.salvaged_at = salvage::last_time(&options.disk)?;
    shard.issuer = options.issuer;
    let shard = Rc::new(RefCell::new(shard));
    match mode {
        Mode::Standalone(controller) => {
            shard.borrow_mut().transport = Some(Transport::Standalone(controller))
        }
        Mode::Cluster(links, own) => {
            peers::connect(&shard, *links, own, options.max_peer_queue_bytes);
        }
    }
    spawn_local(required(
        "broker timers",
        tick(Rc::clone(&shard), reports, options.heartbeat.clone()),
    ));
    spawn_local(required("broker requests", jobs.run(Rc::clone(&shard))));
    let flushing = spawn_local(flush::run(Rc::clone(&shard)));
    let reading = spawn_local(read::run(Rc::clone(&shard)));
    let cleaning = spawn_local(cleaner::run(Rc::clone(&shard)));
    let scrubbing = spawn_local(scrub::run(Rc::clone(&shard)));
    let salvaging = spawn_local(salvage::run(Rc::clone(&shard), options.disk));
    let client_tls = options
        .tls
        .clone()
        .zip(options.client_ca)
        .map(|(tls, verifier)| ClientTls {
            tls,
            verifier,
            is_http: false,
        });
    let closing = CancellationToken::new();
    let listeners = Rc::new(Listeners {
        shard: Rc::clone(&shard),
        tls: options.tls.filter(|_| client_tls.is_none()),
        client_tls,
        permits: Semaphore::new(options.max_clients),
        max_request_bytes: options.max_request_bytes,
        closing: closing.clone(),
    });
    let external = options
        .external_listener
        .map(TcpListener::from_std)
        .transpose()?;
    let connections = tokio::select! {
        connections = listeners.accept(listener, external, &stop) => connections,
        ended = flushing => return ended?,
        ended = reading => return ended?,
        ended = cleaning => return ended?,
        ended = scrubbing => return ended?,
        ended = salvaging => return ended?,
    };
    let deadline = tokio::time::sleep(options.drain_timeout);
    // Controlled shutdown: keep serving until leadership has moved, so that clients learn the new leaders.
    let others_lead = async {
        while !shard.borrow_mut().controlled_shutdown() {
            tokio::time::sleep(CONTROLLED_SHUTDOWN_INTERVAL).await;
        }
    };
    let _ = tokio::time::timeout(CONTROLLED_SHUTDOWN_TIMEOUT, others_lead).await;
    closing.cancel();
    tokio::select! {
        () = connections => {}
        () = deadline => {}
    }
    // The other tasks of this thread stop when this function returns.
    shard.borrow_mut().close()
}

/// Runs the broker's timers and publishes status reports.
async fn tick(shard: Rc<RefCell<Shard>>, reports: watch::Sender<Report>, heartbeat: Heartbeat) {
    let wake_tick = Rc::clone(&shard.borrow().wake_tick);
    let mut report_at = 0;
    loop {
        heartbeat.touch();
        if report_at <= now() || shard.borrow().has_new_metadata() {
            reports.send_replace(shard.borrow_mut().report());
            shard.borrow().evict_stalled();
            report_at = now() + REPORT_INTERVAL;
        }
        let next = shard.borrow_mut().tick(report_at);
        let pause = Duration::from_millis(next.saturating_sub(now()).max(0) as u64);
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = wake_tick.notified() => {}
        }
    }
}

/// Milliseconds since the Unix epoch: the wall clock at startup plus monotonic time. A clock step backwards would stall
/// heartbeats, and one forwards would expire all sessions and delete records.
pub fn now() -> Millis {
    static STARTED: LazyLock<(Duration, Instant)> = LazyLock::new(|| (unix_time(), Instant::now()));
    let (time, instant) = *STARTED;
    (time + instant.elapsed()).as_millis() as Millis
}
