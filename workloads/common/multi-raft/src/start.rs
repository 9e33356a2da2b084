//! Starts the Raft groups of a process, and stops them in order.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use quorate_multi_raft_core::{
    Identity, RecoverError, Recovered, StateMachine, recover_with_progress,
};
use quorate_server_base::metrics::Registry;
use quorate_store::{Disk, StateStore};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::batch_channel::BatchChannel;
use crate::budget::RequestBudget;
use crate::driver::Driver;
use crate::event_loop::EventLoop;
use crate::events::Events;
use crate::fatal::Fatal;
use crate::handle::{Call, Handle};
use crate::inbox::Inbox;
use crate::metrics::Metrics;
use crate::options::Options;
use crate::replay_monitor::ReplayMonitor;
use crate::space;
use crate::status::Publisher;
use crate::transport::listener::PeerListener;
use crate::transport::peers::Peers;
use crate::workers::{Worker, Workers};
use crate::writer::Writer;

/// Why the groups could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// An option is wrong, or the disk cannot be read.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// A metric of the same name is registered already.
    #[error("metrics cannot be registered: {0}")]
    Metrics(#[from] prometheus::Error),
    /// A thread could not be started, or the disk task failed.
    #[error("the groups cannot be started: {0}")]
    Io(#[from] io::Error),
}

/// The storage of a process's groups.
#[derive(Clone)]
pub struct Disks {
    /// Holds the identity, the WAL and snapshot files.
    pub disk: Disk,
    /// The identity on that disk; open it before the state store.
    pub identity: Identity,
    /// The state of all groups.
    pub store: Arc<dyn StateStore>,
}

/// The running groups. Dropping it stops them without transferring leadership.
#[derive(Debug)]
pub struct Running {
    supervisor: Option<JoinHandle<Result<(), Fatal>>>,
}

impl Running {
    /// Waits until the groups stop.
    ///
    /// # Errors
    /// A fatal error, which `main` should log before exiting with [`crate::EXIT_CODE`].
    pub async fn wait(&mut self) -> Result<(), Fatal> {
        match self.supervisor.take() {
            Some(supervisor) => supervisor.await.unwrap_or(Err(Fatal::Ended("the driver"))),
            None => Ok(()),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.abort();
        }
    }
}

/// Recovers the groups from the disk and runs them. Peers connect to `listener`.
///
/// # Errors
/// See [`StartError`]. Corruption is not an error: the member starts in state `Damaged` and reports it.
pub async fn start(
    options: Options,
    disks: Disks,
    machine: Arc<dyn StateMachine>,
    listener: TcpListener,
    registry: &Registry,
) -> Result<(Handle, Running), StartError> {
    let metrics = Arc::new(Metrics::new(registry)?);
    let origin = Instant::now();
    let mut recovered = read(&options, disks.clone(), origin).await?;
    recovered.groups.set_machine(Arc::clone(&machine));
    if let Some(torn) = &recovered.torn {
        tracing::info!(
            bytes = torn.bytes,
            segment = torn.at.segment,
            "truncated a torn WAL tail left by a crash"
        );
    }
    let me = recovered.groups.id();
    let options = Arc::new(options);
    let (events, inbox_events) = mpsc::unbounded_channel();
    let events = Events(events);
    let (delivery_sender, deliveries) = mpsc::channel(options.transport.incoming_frames);
    let (calls, inbox_calls) = mpsc::unbounded_channel();
    let batched = Arc::new(BatchChannel::new(options.batch_delay));
    let budget = RequestBudget::new(
        options.core.max_pending_requests,
        options.core.max_pending_bytes,
    );
    let (publisher, status) = Publisher::new(&recovered.groups, Arc::clone(&metrics));

    let event_loop = EventLoop::start("raft")?;
    let listener = event_loop.register(listener)?;
    let writer = match recovered.log {
        Some(log) => Some(Writer::start(log, events.clone(), Arc::clone(&metrics))?),
        None => None,
    };
    let groups = &recovered.groups;
    let log_ends = groups
        .ids()
        .filter_map(|group| Some((group, groups.raft(group)?.last_index())));
    let replay = ReplayMonitor::new(
        Arc::clone(&machine),
        Arc::clone(&disks.disk),
        log_ends.collect(),
    );
    let workers = Workers::start(Worker {
        replay: Arc::new(replay),
        disk: Arc::clone(&disks.disk),
        store: Arc::clone(&disks.store),
        machine: Arc::clone(&machine),
        feature_level: options.core.feature_level,
        events: events.clone(),
        metrics: Arc::clone(&metrics),
    })?;
    let driver = Driver {
        groups: recovered.groups,
        origin,
        inbox: Inbox {
            events: inbox_events,
            deliveries,
            calls: inbox_calls,
            batched: Arc::clone(&batched),
        },
        budget: Arc::clone(&budget),
        writer,
        workers,
        peers: Peers::new(
            Arc::clone(&options),
            me,
            events.clone(),
            Arc::clone(&metrics),
        ),
        publisher,
        metrics: Arc::clone(&metrics),
        state: Default::default(),
    };
    let peer_listener = PeerListener {
        options: Arc::clone(&options),
        me,
        events: events.clone(),
        deliveries: delivery_sender,
        metrics: Arc::clone(&metrics),
        calls: Default::default(),
    };
    let stopped = CancellationToken::new();
    let parts = Parts {
        event_loop,
        driver,
        peer_listener: Arc::new(peer_listener),
        listener,
        disk: disks.disk,
        options: Arc::clone(&options),
        calls: calls.clone(),
    };
    let supervisor = tokio::spawn(supervise(
        parts,
        events.clone(),
        Arc::clone(&metrics),
        stopped.clone().drop_guard(),
    ));
    let handle = Handle {
        last_write: Arc::default(),
        metrics,
        calls,
        batched,
        events,
        budget,
        max_command_bytes: options.transport.max_message_bytes() / 2,
        store: disks.store,
        status,
        machine,
        options,
        origin,
        stopped,
    };
    Ok((
        handle,
        Running {
            supervisor: Some(supervisor),
        },
    ))
}

async fn read(options: &Options, disks: Disks, origin: Instant) -> Result<Recovered, StartError> {
    let config = options.core.clone();
    let progress = options.start_progress.clone();
    let reading = tokio::task::spawn_blocking(move || {
        recover_with_progress(
            config,
            &disks.identity,
            &disks.disk,
            &*disks.store,
            origin.elapsed(),
            &mut |now| _ = progress.send_replace(Some(now)),
        )
    });
    Ok(reading.await.map_err(io::Error::other)??)
}

struct Parts {
    event_loop: EventLoop,
    driver: Driver,
    peer_listener: Arc<PeerListener>,
    listener: TcpListener,
    disk: Disk,
    options: Arc<Options>,
    /// Keeps the queue open when the workload has dropped its handles: a closed queue is always ready.
    calls: mpsc::UnboundedSender<Call>,
}

/// Runs all tasks until the driver ends, then stops the others in an order that loses no data.
async fn supervise(
    parts: Parts,
    events: Events,
    metrics: Arc<Metrics>,
    _stopped: tokio_util::sync::DropGuard,
) -> Result<(), Fatal> {
    let Parts {
        event_loop,
        mut driver,
        peer_listener,
        listener,
        disk,
        options,
        calls,
    } = parts;
    let stop = CancellationToken::new();
    let mut background = tokio::task::JoinSet::new();
    let serve = Arc::clone(&peer_listener).serve(listener, stop.clone());
    background.spawn_on(serve, event_loop.handle());
    background.spawn(space::measure_store(disk, events.clone()));
    if let Some(free_space) = options.free_space.clone() {
        background.spawn(space::follow(
            free_space,
            metrics.free_bytes.clone(),
            events,
        ));
    }
    let driving = event_loop.handle().spawn(async move {
        let _calls = calls;
        (driver.run().await, driver)
    });
    let (result, driver) = driving.await.map_err(|_| Fatal::Ended("the driver"))?;
    if let Err(fatal) = &result {
        tracing::error!(%fatal, "the Raft groups stopped with a fatal error");
    }
    stop.cancel();
    background.shutdown().await;
    // Each thread finishes and syncs its queued work, and exits once the driver's sender is dropped.
    let Driver {
        writer,
        workers,
        peers,
        ..
    } = driver;
    drop(peers);
    let threads = [writer.map(Writer::close), Some(workers.close())];
    let joined = tokio::task::spawn_blocking(move || {
        threads
            .into_iter()
            .flatten()
            .try_for_each(|thread| thread.join().map_err(|_| Fatal::Ended("a thread")))
    });
    joined
        .await
        .unwrap_or(Err(Fatal::Ended("a thread")))
        .and(result)
}
