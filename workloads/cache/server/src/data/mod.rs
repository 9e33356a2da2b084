//! The data thread: one engine and all its client connections.

mod answer;
mod budget;
mod chosen;
mod clients;
mod cluster;
mod connection;
mod door;
mod information;
mod metrics;
mod outside;
mod requests;
mod resident;
mod shard;
mod shell;
#[cfg(test)]
mod tests;
mod waiting;

use std::cell::RefCell;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_cache_core::{Ledger, Millis, Statistics};
use quorate_node::conn::{Conn, Demand};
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

pub use answer::Answer;
pub use door::{Desk, Door, Errands, Lost, open};
pub use metrics::Metrics;
pub use outside::{NoRoom, Room};
pub use resident::Resident;

use crate::cluster::Place;
use connection::Connection;
use shard::Shard;

/// The maximum interval between reports.
const REPORT_EVERY: Duration = Duration::from_millis(250);
/// The TCP keepalive time, as in Redis.
const KEEPALIVE: Duration = Duration::from_secs(300);
/// The delay after a failed accept, for example when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The data thread's configuration.
pub struct Options {
    /// Set in cluster mode.
    pub place: Option<Place>,
    /// Jobs from other threads.
    pub errands: Errands,
    /// The engine's settings.
    pub engine: quorate_cache_core::Settings,
    /// The client limits.
    pub limits: Limits,
    /// Samples the resident set size. `None` if the process is shared, as in tests.
    pub resident: Option<Resident>,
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
    pub ledger: Ledger,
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
            used_bytes: self.ledger.used(),
            budget_bytes: self.ledger.budget,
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
    pub async fn ended(self) -> io::Result<()> {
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
        place,
        errands,
        tls,
        heartbeat,
        limits,
        resident,
        engine,
        metrics,
    } = options;
    let mut shard = Shard::new(engine, limits, address, metrics);
    shard.outside.resident = resident;
    let shard = Rc::new(RefCell::new(shard));
    let left = place.map(|place| cluster::take(&shard, place, tls.clone()));
    let errands = spawn_local(errands.run(Rc::clone(&shard)));
    spawn_local(tick(Rc::clone(&shard), reports, heartbeat));
    // Keep accepting during the failover, so that new clients are redirected to the new primary.
    let leaves = async {
        stop.cancelled().await;
        if let Some(left) = left {
            cluster::leave(&shard, left).await;
        }
    };
    let mut leaves = pin!(leaves);
    loop {
        let accepted = tokio::select! {
            () = &mut leaves => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                spawn_local(connection(Rc::clone(&shard), stream, from, tls.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    let gone = shard.borrow_mut().clients.end_all();
    gone.notified().await;
    // Wait for the HTTP listener's jobs too.
    errands.await.map_err(io::Error::other)
}

async fn connection(
    shard: Rc<RefCell<Shard>>,
    stream: TcpStream,
    from: SocketAddr,
    tls: Option<Arc<Tls>>,
) {
    // Replies are small and a client waits for each.
    let _ = stream.set_nodelay(true);
    let _ = set_socket_keepalive(&stream, true);
    let _ = set_tcp_keepidle(&stream, KEEPALIVE);
    let client = shard.borrow_mut().clients.add(from, now());
    let mut conn = match Conn::accept(stream, tls.as_ref(), Demand::Nothing).await {
        Ok(conn) => conn,
        Err(error) => {
            tracing::info!(%from, %error, "a TLS handshake failed: this port speaks TLS, and the client must trust ca.crt of tls-dir");
            return shard.borrow_mut().clients.remove(client.id);
        }
    };
    if shard.borrow().is_full() {
        let _ = conn
            .write_all(b"-ERR max number of clients reached\r\n")
            .await;
        let _ = conn.shutdown().await;
        let mut shard = shard.borrow_mut();
        shard.metrics.refused.inc();
        return shard.clients.remove(client.id);
    }
    let id = client.id;
    let connection = Connection::new(conn, client, &shard.borrow());
    if let Err(error) = connection.serve(&shard).await {
        tracing::debug!(%from, %error, "connection ended");
    }
    shard.borrow_mut().clients.remove(id);
}

/// Runs active expiry and publishes reports.
async fn tick(shard: Rc<RefCell<Shard>>, reports: watch::Sender<Report>, heartbeat: Heartbeat) {
    let mut report_at = tokio::time::Instant::now();
    loop {
        heartbeat.touch();
        let next = shard.borrow_mut().tick(now());
        if report_at <= tokio::time::Instant::now() {
            let shard = shard.borrow();
            if let Some(timeout) = shard.engine.idle_timeout() {
                shard.clients.end_idle(timeout, now());
            }
            reports.send_replace(shard.report());
            report_at += REPORT_EVERY;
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
