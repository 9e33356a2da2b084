//! The data thread, which owns the broker and all its connections.

mod clean;
mod connection;
mod door;
mod flush;
mod lines;
mod metrics;
mod others;
mod room;
mod scrub;
mod shard;
#[cfg(test)]
pub(crate) mod tests;

use std::cell::RefCell;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::rc::Rc;
use std::sync::{Arc, LazyLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use quorate_commit_log_core::{Alone, Broker, Millis};
use quorate_node::conn::{Conn, Demand};
use quorate_node::health::Heartbeat;
use quorate_node::tls::Tls;
use quorate_wire::commit_log::CommitLogSize;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{LocalSet, spawn_local};
use tokio_util::sync::CancellationToken;

pub use door::Door;
pub use metrics::Metrics;

use crate::cluster::Place;
use door::Errands;
use others::Others;
use room::Room;
use shard::Shard;

/// The longest time between status reports.
const REPORT_EVERY: Millis = 250;
/// The retry interval and the time limit of a controlled shutdown.
const LEAVE_EVERY: Duration = Duration::from_millis(50);
const LEAVE_WITHIN: Duration = Duration::from_secs(3);
/// The delay after a failed accept, for example without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Whether the broker is standalone or part of a cluster.
pub enum Neighbours {
    /// A single broker with an in-process controller.
    None(Box<Alone>),
    /// A cluster member, with its broker id.
    Many(Box<Place>, i32),
}

/// The data thread's settings.
pub struct Options {
    /// Limit on client connections.
    pub max_clients: usize,
    /// The request size limit.
    pub max_request_bytes: usize,
    /// Limit on the request and response bytes buffered by all connections.
    pub max_held_bytes: usize,
    /// If set, clients connect with TLS.
    pub tls: Option<Arc<Tls>>,
    /// The liveness signal, touched on every tick.
    pub heartbeat: Heartbeat,
    /// The metrics.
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
    pub is_member: bool,
    /// Whether its disk belongs to different cluster metadata.
    pub is_estranged: bool,
    /// Partitions that would fall below `min.insync.replicas` without this broker.
    pub needed_by: usize,
    /// Under-replicated partitions in which this broker is outside the ISR.
    pub lags_in: usize,
    /// Partitions that prefer this broker but are led by another.
    pub displaced_in: usize,
    /// The progress of a scale-down.
    pub size: CommitLogSize,
    /// Whether another process has registered with this broker id.
    pub is_replaced: bool,
    /// Partitions that a group subscribes to but has not assigned.
    pub unread: usize,
    /// A description of the first of them.
    pub first_unread: Option<String>,
    /// One message per offline or leaderless partition.
    pub faults: Vec<String>,
}

/// The running data thread.
pub struct Running {
    /// The latest report.
    pub reports: watch::Receiver<Report>,
    /// Runs jobs on the broker.
    pub door: Door,
    thread: JoinHandle<io::Result<()>>,
}

impl Running {
    /// Waits for the thread to exit.
    ///
    /// # Errors
    /// The thread failed or panicked.
    pub async fn ended(self) -> io::Result<()> {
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
    neighbours: Neighbours,
    options: Options,
    stop: CancellationToken,
) -> io::Result<Running> {
    let listener = listener.into_std()?;
    let (sender, reports) = watch::channel(Report::default());
    let (door, errands) = door::open();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let thread = std::thread::Builder::new()
        .name("data".into())
        .spawn(move || {
            let ends = (sender, errands);
            let served = serve(listener, broker, neighbours, options, ends, stop);
            LocalSet::new().block_on(&runtime, served)
        })?;
    Ok(Running {
        reports,
        door,
        thread,
    })
}

async fn serve(
    listener: StdListener,
    broker: Broker,
    neighbours: Neighbours,
    options: Options,
    (reports, errands): (watch::Sender<Report>, Errands),
    stop: CancellationToken,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let room = Room::new(options.max_held_bytes);
    let shard = Shard::new(broker, options.metrics.clone(), room);
    let shard = Rc::new(RefCell::new(shard));
    match neighbours {
        Neighbours::None(alone) => shard.borrow_mut().others = Some(Others::None(alone)),
        Neighbours::Many(place, own) => lines::connect(&shard, *place, own, options.tls.clone()),
    }
    spawn_local(tick(Rc::clone(&shard), reports, options.heartbeat.clone()));
    spawn_local(errands.run(Rc::clone(&shard)));
    let mut flushing = spawn_local(flush::run(Rc::clone(&shard)));
    let mut cleaning = spawn_local(clean::run(Rc::clone(&shard)));
    let mut scrubbing = spawn_local(scrub::run(Rc::clone(&shard)));
    let options = Rc::new(options);
    let closing = CancellationToken::new();
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            ended = &mut flushing => return ended?,
            ended = &mut cleaning => return ended?,
            ended = &mut scrubbing => return ended?,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                let (shard, options) = (Rc::clone(&shard), Rc::clone(&options));
                spawn_local(connection(shard, stream, from, options, closing.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    // Controlled shutdown: keep serving until leadership has moved, so that clients learn the new leaders.
    let others_lead = async {
        while !shard.borrow_mut().leave() {
            tokio::time::sleep(LEAVE_EVERY).await;
        }
    };
    let _ = tokio::time::timeout(LEAVE_WITHIN, others_lead).await;
    closing.cancel();
    let gone = shard.borrow().gone();
    gone.notified().await;
    // The other tasks of this thread stop when this function returns.
    shard.borrow_mut().close()
}

async fn connection(
    shard: Rc<RefCell<Shard>>,
    stream: TcpStream,
    from: SocketAddr,
    options: Rc<Options>,
    stop: CancellationToken,
) {
    // Responses are small, and clients wait for each.
    let _ = stream.set_nodelay(true);
    let (client, outbox) = shard.borrow_mut().connect(from.ip().to_string());
    if shard.borrow().clients() > options.max_clients {
        shard.borrow().metrics.refused.inc();
    } else {
        let served = async {
            let conn = Conn::accept(stream, options.tls.as_ref(), Demand::Nothing).await?;
            let client = (client, &*outbox);
            connection::serve(&shard, conn, client, options.max_request_bytes, &stop).await
        };
        match served.await {
            // Log the reason visibly, because the client gets none.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                tracing::info!(%from, %error, "a connection was closed");
            }
            Err(error) => tracing::debug!(%from, %error, "a connection failed"),
            Ok(()) => {}
        }
    }
    shard.borrow_mut().disconnect(client);
}

/// Runs the broker's timers and publishes status reports.
async fn tick(shard: Rc<RefCell<Shard>>, reports: watch::Sender<Report>, heartbeat: Heartbeat) {
    let hurried = Rc::clone(&shard.borrow().hurried);
    let mut report_at = 0;
    loop {
        heartbeat.touch();
        if report_at <= now() || shard.borrow().has_news() {
            reports.send_replace(shard.borrow_mut().report());
            shard.borrow().make_room();
            report_at = now() + REPORT_EVERY;
        }
        let next = shard.borrow_mut().tick(report_at);
        let pause = Duration::from_millis(next.saturating_sub(now()).max(0) as u64);
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = hurried.notified() => {}
        }
    }
}

/// Milliseconds since the Unix epoch: the wall clock at startup plus monotonic time. A clock step backwards would stall
/// heartbeats, and one forwards would expire all sessions and delete records.
pub fn now() -> Millis {
    static BEGUN: LazyLock<(SystemTime, Instant)> =
        LazyLock::new(|| (SystemTime::now(), Instant::now()));
    let (time, instant) = *BEGUN;
    let since = (time + instant.elapsed()).duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as Millis)
}
