//! The data thread: one engine and all its client connections.

mod budget;
mod client_filter;
mod clients;
mod cluster;
mod connection;
mod external_memory;
mod info;
mod jobs;
mod metrics;
mod requests;
mod resp_value;
mod rss;
mod server;
mod server_commands;
#[cfg(test)]
mod tests;
mod wait;

use std::cell::RefCell;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_cache_core::{MemoryUsage, Millis, Statistics};
use quorate_node::conn::{ClientAuth, Conn};
use quorate_node::health::Heartbeat;
use quorate_node::tls::Tls;
use quorate_wire::cache::CacheMemberStatus;
use rustix::net::sockopt::{set_socket_keepalive, set_tcp_keepidle};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::LocalOptions;
use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio_util::sync::CancellationToken;

pub use external_memory::{Reservation, ReserveError};
pub use jobs::{DataHandle, JobContext, JobReceiver, OutcomeUnknown, job_channel};
pub use metrics::Metrics;
pub use resp_value::RespValue;
pub use rss::RssSampler;

use crate::cluster::ClusterContext;
use connection::Connection;
use server::Server;

/// The maximum interval between reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// The TCP keepalive time, as in Redis.
const KEEPALIVE: Duration = Duration::from_secs(300);
/// The delay after a failed accept, for example when file descriptors run out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The data thread's configuration.
pub struct Options {
    /// Set in cluster mode.
    pub cluster: Option<ClusterContext>,
    /// Jobs from other threads.
    pub jobs: JobReceiver,
    /// The engine's settings.
    pub engine: quorate_cache_core::Settings,
    /// The client limits.
    pub limits: Limits,
    /// Samples the resident set size. `None` if the process is shared, as in tests.
    pub rss: Option<RssSampler>,
    /// Enables TLS for clients.
    pub tls: Option<Arc<Tls>>,
    /// Touched regularly, for the liveness probe.
    pub heartbeat: Heartbeat,
    /// Counts requests and their times.
    pub metrics: Metrics,
}

/// Limits on clients.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum number of connections.
    pub clients: usize,
    /// The maximum key size in bytes.
    pub key: usize,
    /// The maximum value size in bytes.
    pub value: usize,
    /// The maximum buffered input in bytes.
    pub request: usize,
    /// The maximum buffered output in bytes.
    pub output: usize,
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
}

impl Report {
    /// Converts to the member's status document.
    pub fn status(&self) -> CacheMemberStatus {
        CacheMemberStatus {
            role: None,
            layout: None,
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
}

impl Running {
    /// Waits for the thread to exit.
    pub async fn join(self) -> io::Result<()> {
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
    let thread = std::thread::Builder::new()
        .name("data".into())
        .spawn(move || {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = runtime.enable_all().build_local(LocalOptions::default());
            let served = runtime.and_then(|it| it.block_on(serve(listener, options, sender, stop)));
            if let Err(error) = served {
                tracing::error!(%error, "the data thread failed");
            }
        })?;
    Ok(Running { reports, thread })
}

async fn serve(
    listener: StdListener,
    options: Options,
    reports: watch::Sender<Report>,
    stop: CancellationToken,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let address = listener.local_addr()?;
    let Options {
        cluster,
        jobs,
        tls,
        heartbeat,
        limits,
        rss,
        engine,
        metrics,
    } = options;
    let mut server = Server::new(engine, limits, address, metrics);
    server.external.rss = rss;
    let server = Rc::new(RefCell::new(server));
    let node_status = cluster.map(|cluster| cluster::start(&server, cluster, tls.clone()));
    let jobs = spawn_local(jobs.run(Rc::clone(&server)));
    spawn_local(tick(Rc::clone(&server), reports, heartbeat));
    // Keep accepting during the failover, so that new clients are redirected to the new primary.
    let shutdown = async {
        stop.cancelled().await;
        if let Some(node_status) = node_status {
            cluster::shut_down(&server, node_status).await;
        }
    };
    let mut shutdown = pin!(shutdown);
    loop {
        let accepted = tokio::select! {
            () = &mut shutdown => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                spawn_local(connection(Rc::clone(&server), stream, from, tls.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
    drop(listener);
    let drained = server.borrow_mut().clients.close_all();
    drained.notified().await;
    // Wait for the HTTP listener's jobs too.
    jobs.await.map_err(io::Error::other)
}

async fn connection(
    server: Rc<RefCell<Server>>,
    stream: TcpStream,
    from: SocketAddr,
    tls: Option<Arc<Tls>>,
) {
    // Replies are small and a client waits for each.
    let _ = stream.set_nodelay(true);
    let _ = set_socket_keepalive(&stream, true);
    let _ = set_tcp_keepidle(&stream, KEEPALIVE);
    let to = stream.local_addr().unwrap_or(server.borrow().address);
    let client = server.borrow_mut().clients.add(from, to, now());
    let mut conn = match Conn::accept(stream, tls.as_ref(), ClientAuth::Disabled).await {
        Ok(conn) => conn,
        Err(error) => {
            tracing::info!(%from, %error, "a TLS handshake failed: this port speaks TLS, and the client must trust ca.crt of tls-dir");
            return server.borrow_mut().clients.remove(client.id);
        }
    };
    if server.borrow().is_full() {
        let _ = conn
            .write_all(b"-ERR max number of clients reached\r\n")
            .await;
        let _ = conn.shutdown().await;
        let mut server = server.borrow_mut();
        server.metrics.refused.inc();
        return server.clients.remove(client.id);
    }
    let id = client.id;
    let connection = Connection::new(conn, client, &server.borrow());
    if let Err(error) = connection.serve(&server).await {
        tracing::debug!(%from, %error, "connection ended");
    }
    server.borrow_mut().clients.remove(id);
}

/// Runs active expiry and publishes reports.
async fn tick(server: Rc<RefCell<Server>>, reports: watch::Sender<Report>, heartbeat: Heartbeat) {
    let mut report_at = tokio::time::Instant::now();
    loop {
        heartbeat.touch();
        let next = server.borrow_mut().tick(now());
        if report_at <= tokio::time::Instant::now() {
            let server = server.borrow();
            if let Some(timeout) = server.engine.idle_timeout() {
                server.clients.close_idle(timeout, now());
            }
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
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as Millis)
}
