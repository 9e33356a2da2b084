//! The driver: the one thread that owns the state machine, with group commit.
//!
//! Each round takes a bounded share of the peers' messages, then a tick if one is due, then a bounded share of the clients'
//! requests, so that none of them can starve another. The round's writes are fsynced once. Only then are its responses and
//! messages released, so nothing that a crash could undo is ever visible.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_geo_store_core::api::{Command, Request};
use quorate_geo_store_core::node::{Effect, Input, Node, Now, TICK_INTERVAL};
use quorate_geo_store_core::write_back::WriteBackStore;
use quorate_rocks::{BlockCache, CachedStore};
use quorate_server_base::fault_hooks::unix_time;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::metrics::resident_bytes;
use quorate_store::StateError;
use quorate_store::StateStore as _;
use tokio_util::sync::CancellationToken;

use crate::inbox::{Event, Receivers, Submission};
use crate::memory::MemorySizes;
use crate::node_metrics::NodeMetrics;
use crate::pending::Pending;
use crate::shared::{Shared, Snapshot};
use crate::spans::Spans;
use crate::transport::Transport;

/// The most inputs that a round takes from one queue.
const MAX_SHARE_INPUTS: usize = 4096;
/// The most bytes that a round takes from one queue.
const MAX_SHARE_BYTES: usize = 4 << 20;
/// How long a round keeps taking inputs from one queue.
const MAX_SHARE_TIME: Duration = Duration::from_millis(20);
/// About how many commands have their rows looked up together. A round cannot end meanwhile, so
/// on a slow disk a larger batch would delay the ticks, and peers would take the member for dead.
const PREFETCH_COMMANDS: usize = 64;

/// The state machine with everything that its effects need.
pub struct Driver {
    /// The state machine.
    pub node: Node<WriteBackStore>,
    /// The store that the state machine reads.
    pub store: WriteBackStore,
    /// The cache below that store, which follows the free memory.
    pub read_cache: Arc<CachedStore>,
    pub block_cache: BlockCache,
    pub memory: MemorySizes,
    /// The state machine's clock.
    pub clock: Clock,
    /// The input queues.
    pub receivers: Receivers,
    /// Submissions that have left their queue, oldest first.
    pub prefetched: VecDeque<Submission>,
    /// The requests that await their response.
    pub pending: Pending,
    /// The spans of the traced ones.
    pub spans: Spans,
    /// The connections to peers.
    pub transport: Transport,
    /// The topology and disk state that the state machine has been given. Its status is that of the last tick.
    pub snapshot: Snapshot,
    /// Where the snapshot, conflicts and changed keys are published.
    pub shared: Arc<Shared>,
    /// The state machine's metrics.
    pub metrics: NodeMetrics,
    /// The liveness signal.
    pub heartbeat: Heartbeat,
}

/// The source of [`Now`]. Monotonic time starts at its creation.
pub struct Clock(Instant);

/// What a round has taken from one queue. The last item may exceed the limits.
struct Share {
    started: Instant,
    inputs: usize,
    bytes: usize,
}

impl Driver {
    /// Runs rounds until `stop`. It blocks on the disk, so it needs a thread of its own.
    ///
    /// # Errors
    /// The store failed. The disk's contents are then unknown to this process, which must exit.
    pub async fn run(mut self, stop: CancellationToken) -> Result<(), StateError> {
        let mut next_tick = Instant::now();
        let mut timer = pin!(tokio::time::sleep_until(next_tick.into()));
        let mut stop = pin!(stop.cancelled());
        loop {
            let mut event = None;
            let has_requests = self.has_submissions();
            tokio::select! {
                biased;
                () = &mut stop => return Ok(()),
                Some(first) = self.receivers.events.recv() => event = Some(first),
                () = self.receivers.submitted.notified() => {}
                () = std::future::ready(()), if has_requests => {}
                () = &mut timer => {}
            }
            let is_tick = Instant::now() >= next_tick;
            // Messages that have waited come before the tick, which would otherwise take a slow round for silent peers.
            self.step_events(event)?;
            if is_tick {
                self.node.step(Input::Tick, self.clock.now())?;
                next_tick = Instant::now() + TICK_INTERVAL;
                timer.as_mut().reset(next_tick.into());
            }
            self.step_submissions()?;
            self.commit()?;
            if is_tick {
                self.node.shorten_log()?;
                self.resize_caches()?;
                self.publish();
            }
        }
    }

    fn step_events(&mut self, mut next: Option<Event>) -> Result<(), StateError> {
        let mut share = Share::new();
        while share.has_room()
            && let Some(event) = next
                .take()
                .or_else(|| self.receivers.events.try_recv().ok())
        {
            share.add(1, event.permit.num_permits());
            match &event.input {
                Input::Topology(topology) => {
                    self.transport.retain(topology);
                    self.metrics.forget_regions();
                    self.snapshot.topology = Arc::new(topology.clone());
                }
                Input::DiskFull(is_full) => self.snapshot.is_disk_full = *is_full,
                Input::Message(message) => self.spans.on_receive(message),
                _ => {}
            }
            self.node.step(event.input, self.clock.now())?;
        }
        Ok(())
    }

    fn step_submissions(&mut self) -> Result<(), StateError> {
        let mut share = Share::new();
        while share.has_room()
            && let Some(submission) = self.next_submission()?
        {
            let Submission {
                requests,
                trace,
                reply,
                permit,
            } = submission;
            share.add(requests.len(), permit.num_permits());
            let first = self.pending.insert(requests.len(), reply, permit);
            let now = self.clock.now();
            for (id, request) in (first..).zip(requests) {
                if let Some(parent) = trace {
                    self.spans.on_request(id, parent);
                }
                self.node.step(Input::Request(id, request), now)?;
            }
        }
        Ok(())
    }

    fn has_submissions(&self) -> bool {
        !self.prefetched.is_empty() || !self.receivers.submissions.is_empty()
    }

    fn next_submission(&mut self) -> Result<Option<Submission>, StateError> {
        if self.prefetched.is_empty() {
            let mut commands = 0;
            while commands < PREFETCH_COMMANDS
                && let Ok(submission) = self.receivers.submissions.try_recv()
            {
                commands += submission.requests.iter().map(command_count).sum::<usize>();
                self.prefetched.push_back(submission);
            }
            let requests = self.prefetched.iter().flat_map(|it| &it.requests);
            self.node.prefetch(requests)?;
        }
        Ok(self.prefetched.pop_front())
    }

    fn resize_caches(&mut self) -> Result<(), StateError> {
        let stats = self.node.replica().stats();
        let blocks = self
            .memory
            .block_cache_bytes(stats.rows, stats.stored_bytes);
        self.block_cache
            .resize(usize::try_from(blocks).unwrap_or(usize::MAX));
        // If the process's size is unknown, the cache borrows nothing.
        let resident = resident_bytes().unwrap_or(usize::MAX);
        let other = resident.saturating_sub(self.read_cache.cache_bytes());
        let write_back = self.store.cache_bytes()?;
        let limit = self
            .memory
            .read_cache_bytes(write_back as u64, other as u64);
        self.read_cache
            .resize(usize::try_from(limit).unwrap_or(usize::MAX));
        Ok(())
    }

    /// Makes the round's writes durable, then carries out its effects.
    fn commit(&mut self) -> Result<(), StateError> {
        let ready = self.node.ready(self.clock.now())?;
        let (applied, mut synced) = (self.spans.now(), None);
        if !ready.batch.writes.is_empty() {
            self.node.write(ready.batch)?;
            self.store.flush()?;
            synced = self.spans.now();
        }
        for effect in ready.effects {
            match effect {
                Effect::Respond(id, result) => {
                    self.spans.on_response(id);
                    self.pending.complete(id, result);
                }
                Effect::Send(to, message) => {
                    let message = self.spans.on_send(&self.node, message);
                    self.transport.send(&self.snapshot.topology, to, message)
                }
                Effect::Conflict(conflict) => {
                    self.metrics.count_conflict(conflict.kind);
                    self.shared.conflicts.record(conflict);
                }
            }
        }
        if let Some(applied) = applied {
            self.spans.end_round(applied, synced);
        }
        self.shared.watches.notify(&ready.changed_keys);
        for publication in &ready.published {
            self.shared.redis.channels.deliver(publication);
        }
        Ok(())
    }

    /// Publishes the state machine's current status.
    pub fn publish(&mut self) {
        self.snapshot.status = Arc::new(self.node.status(self.clock.now()));
        self.metrics.update(&self.snapshot.status, Instant::now());
        self.shared.snapshot.send_replace(self.snapshot.clone());
        self.transport.set_busy_notices(self.node.busy_notices());
        self.heartbeat.touch();
    }
}

fn command_count(request: &Request) -> usize {
    match &request.command {
        Command::Redis(pipeline) => pipeline.count() as usize,
        Command::Key { .. } | Command::Scan { .. } => 1,
    }
}

impl Clock {
    /// Starts the clock.
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// The current time.
    pub fn now(&self) -> Now {
        Now {
            monotonic: self.0.elapsed(),
            unix_ms: unix_time().as_millis() as u64,
        }
    }
}

impl Share {
    fn new() -> Self {
        Self {
            started: Instant::now(),
            inputs: 0,
            bytes: 0,
        }
    }

    fn add(&mut self, inputs: usize, bytes: usize) {
        self.inputs += inputs;
        self.bytes += bytes;
    }

    /// An empty share always has room, because the round's first item has already left its queue.
    fn has_room(&self) -> bool {
        let is_within_size = self.inputs < MAX_SHARE_INPUTS && self.bytes < MAX_SHARE_BYTES;
        self.inputs == 0 || (is_within_size && self.started.elapsed() < MAX_SHARE_TIME)
    }
}
