//! The data thread: one broker, and every connection that speaks to it.

mod clean;
mod connection;
mod door;
mod flush;
mod lines;
mod metrics;
mod offset_metrics;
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

/// How often what there is to tell is published, at least.
const REPORT_EVERY: Millis = 250;
/// A broker that is to end says so again and again, until others lead, or for so long.
const LEAVE_EVERY: Duration = Duration::from_millis(50);
const LEAVE_WITHIN: Duration = Duration::from_secs(3);
/// After an accept that failed (no file descriptors, say) the next try waits.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The other brokers.
pub enum Neighbours {
    /// There are none.
    None(Box<Alone>),
    /// There are some; this one has the number.
    Many(Box<Place>, i32),
}

/// What the thread is told once.
pub struct Options {
    /// Connections at a time.
    pub max_clients: usize,
    /// The longest request.
    pub max_request_bytes: usize,
    /// What all connections together may hold of requests and answers.
    pub max_held_bytes: usize,
    /// With certificates clients speak TLS.
    pub tls: Option<Arc<Tls>>,
    /// Touched as long as the thread moves.
    pub heartbeat: Heartbeat,
    /// Counts.
    pub metrics: Metrics,
}

/// What there is to tell of the thread, now and then.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// How many topics there are.
    pub topics: usize,
    /// How many partitions.
    pub partitions: usize,
    /// How many clients are connected.
    pub clients: usize,
    /// Whether the cluster knows this broker.
    pub is_member: bool,
    /// Whether its disk was used for what the others know nothing of.
    pub is_estranged: bool,
    /// Partitions that could take nothing without this broker, though others keep them, too.
    pub needed_by: usize,
    /// Partitions of which records are missing here.
    pub lags_in: usize,
    /// Partitions that it is to lead again.
    pub displaced_in: usize,
    /// Who keeps something.
    pub size: CommitLogSize,
    /// Whether another process has taken its number.
    pub is_replaced: bool,
    /// Partitions that a group wants to read, and nobody in it does.
    pub unread: usize,
    /// The first of them, in words.
    pub first_unread: Option<String>,
    /// Partitions that are out of use, and why.
    pub faults: Vec<String>,
}

/// The thread, while it runs.
pub struct Running {
    /// The latest report.
    pub reports: watch::Receiver<Report>,
    /// The way to the broker.
    pub door: Door,
    thread: JoinHandle<io::Result<()>>,
}

impl Running {
    /// Waits for the end.
    ///
    /// # Errors
    /// It did not end as it should.
    pub async fn ended(self) -> io::Result<()> {
        let ended = tokio::task::spawn_blocking(move || self.thread.join()).await?;
        ended.unwrap_or_else(|_| Err(io::Error::other("the data thread panicked")))
    }
}

/// Serves clients from now on, until it is told to stop and those who are connected have their answers.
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
    // Clients are served until others lead, and hear who that is.
    let others_lead = async {
        while !shard.borrow_mut().leave() {
            tokio::time::sleep(LEAVE_EVERY).await;
        }
    };
    let _ = tokio::time::timeout(LEAVE_WITHIN, others_lead).await;
    closing.cancel();
    let gone = shard.borrow().gone();
    gone.notified().await;
    // All that runs beside this ends with it.
    shard.borrow_mut().close()
}

async fn connection(
    shard: Rc<RefCell<Shard>>,
    stream: TcpStream,
    from: SocketAddr,
    options: Rc<Options>,
    stop: CancellationToken,
) {
    // Answers are small and a client waits for each.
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
            // Whoever sent that wants to know why.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                tracing::info!(%from, %error, "a connection was closed");
            }
            Err(error) => tracing::debug!(%from, %error, "a connection failed"),
            Ok(()) => {}
        }
    }
    shard.borrow_mut().disconnect(client);
}

/// Those who wait are looked after, and what there is to tell is published.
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

/// Milliseconds since the epoch, by what the machine said when the process began. A clock that is set back later would keep the broker
/// from its beats, and one that is set ahead would end all sessions and delete records.
pub fn now() -> Millis {
    static BEGUN: LazyLock<(SystemTime, Instant)> =
        LazyLock::new(|| (SystemTime::now(), Instant::now()));
    let (time, instant) = *BEGUN;
    let since = (time + instant.elapsed()).duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as Millis)
}
