//! The data thread: one engine, and every connection that speaks to it.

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

/// How often what there is to tell is published, at least.
const REPORT_EVERY: Duration = Duration::from_millis(250);
/// A client whose machine is gone is found out after this, as Redis does.
const KEEPALIVE: Duration = Duration::from_secs(300);
/// After an accept that failed (no file descriptors, say) the next try waits.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What the thread is told once.
pub struct Options {
    /// The member's place, where it is one of many.
    pub place: Option<Place>,
    /// What comes from other threads.
    pub errands: Errands,
    /// What the engine is told.
    pub engine: quorate_cache_core::Settings,
    /// What clients may take.
    pub limits: Limits,
    /// What the process takes; none where it is not the member's alone.
    pub resident: Option<Resident>,
    /// With certificates clients speak TLS.
    pub tls: Option<Arc<Tls>>,
    /// Touched as long as the thread moves.
    pub heartbeat: Heartbeat,
    /// Counts requests and their times.
    pub metrics: Metrics,
}

/// What clients may take.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Connections at a time.
    pub clients: usize,
    /// Bytes of a key.
    pub key: usize,
    /// Bytes of a value.
    pub value: usize,
    /// Bytes of a command that is not complete.
    pub request: usize,
    /// Bytes that wait to be taken.
    pub output: usize,
}

/// What there is to tell of the thread, now and then.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Who takes how much memory.
    pub ledger: Ledger,
    /// What the engine counted.
    pub statistics: Statistics,
    /// How many keys there are.
    pub keys: u64,
    /// How many of them are hot.
    pub hot_keys: u64,
    /// How many clients are connected.
    pub clients: u64,
    /// What the process takes for itself, of what is declared.
    pub program: u64,
}

impl Report {
    /// As the status document has it.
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

/// The thread, while it runs.
pub struct Running {
    /// The latest report.
    pub reports: watch::Receiver<Report>,
    thread: JoinHandle<()>,
}

impl Running {
    /// Waits for the end.
    pub async fn ended(self) -> io::Result<()> {
        let ended = tokio::task::spawn_blocking(move || self.thread.join()).await?;
        ended.map_err(|_| io::Error::other("the data thread panicked"))
    }
}

/// Serves clients from now on, until it is told to stop and those who are connected have their replies.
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
                tracing::error!(%error, "clients cannot be served");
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
    // Whoever takes over is told to clients that come meanwhile.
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
    // The other listeners end theirs too.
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
    let to = stream.local_addr().unwrap_or(shard.borrow().address);
    let client = shard.borrow_mut().clients.add(from, to, now());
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

/// Keys expire though nobody asks for them, and what there is to tell is published.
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
