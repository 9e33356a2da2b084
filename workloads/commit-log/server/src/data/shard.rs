//! The state that the tasks of the broker's event loop share: the broker itself, and each client's response queue.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use quorate_commit_log_core::cluster::Message;
use quorate_commit_log_core::{
    BadRequest, Broker, CleanJob, ClientId, Errors, Flush, Flushes, Frame, Identity, Millis,
    PartitionId, ReadJob, Scrub,
};
use quorate_server_base::client_memory::{ClientMemory, Use};
use quorate_server_base::fault_hooks::unix_time;
use quorate_store::LogError;
use quorate_wire::commit_log::CommitLogSize;
use tokio::sync::Notify;

use super::held_memory::{HeldMemory, select_victims};
use super::recovery_progress::ProgressTracker;
use super::replay_throttle::ReplayThrottle;
use super::transport::Transport;
use super::{Metrics, Report, now};
use crate::log_threads::LogThreads;
use crate::oauth::Issuer;

/// Limit on concurrent reads of cold data.
const MAX_READS: usize = 8;
/// Fetches leave this fraction of the memory for replies to the HTTP API.
const HTTP_HEADROOM_DIVISOR: usize = 8;
/// How long a refused producer keeps the problem in the status.
const REFUSAL_REPORT_TIME: Millis = 60_000;
/// How long a salvage keeps the problem in the status.
const LOSS_REPORT_TIME: Millis = 24 * 3_600_000;

/// Finished flush jobs with their results.
pub type Flushed = Vec<(PartitionId, Flush, io::Result<()>)>;

/// A connection's response queue and signals.
pub struct Outbox {
    frames: RefCell<VecDeque<Frame>>,
    /// The response bytes not sent yet.
    unsent: HeldMemory,
    /// The whole length of the request that is being read, until it is handled.
    pub unhandled: HeldMemory,
    /// Signals that the connection must close to free memory.
    pub evicted: Notify,
    /// Signals that the connection must close because the broker is isolated.
    pub isolated: Notify,
    /// Signals that responses are queued.
    pub filled: Notify,
    /// Signals that responses were sent.
    pub emptied: Notify,
}

impl Outbox {
    fn new(memory: &ClientMemory) -> Self {
        Self {
            frames: RefCell::default(),
            unsent: HeldMemory::new(memory, Use::Reply),
            unhandled: HeldMemory::new(memory, Use::Request),
            evicted: Notify::new(),
            isolated: Notify::new(),
            filled: Notify::new(),
            emptied: Notify::new(),
        }
    }

    /// Takes all queued responses.
    pub fn take(&self) -> VecDeque<Frame> {
        self.frames.take()
    }

    /// Records that this many bytes were sent.
    pub fn sent(&self, bytes: usize) {
        self.unsent.release(bytes, now());
        self.emptied.notify_one();
    }

    /// The response bytes not sent yet.
    pub fn unsent(&self) -> usize {
        self.unsent.bytes()
    }

    fn put(&self, frame: Frame) {
        self.unsent.add(frame.iter().map(Bytes::len).sum(), now());
        self.frames.borrow_mut().push_back(frame);
        self.filled.notify_one();
    }
}

/// Everything that the broker's event loop (the data thread) owns.
pub struct Shard {
    pub broker: Broker,
    /// The message transport.
    pub transport: Option<Transport>,
    pub issuer: Option<Arc<Issuer>>,
    pub metrics: Metrics,
    memory: ClientMemory,
    /// Wakes the flush task.
    pub appended: Rc<Notify>,
    /// Wakes the read task, which takes `new_reads`.
    pub read_started: Rc<Notify>,
    pub new_reads: Vec<ReadJob>,
    reads_in_flight: usize,
    pub replay_throttle: ReplayThrottle,
    /// Wakes the tick task before its deadline.
    pub wake_tick: Rc<Notify>,
    /// When the next tick is due.
    next_tick: Millis,
    /// The metadata version of the last report.
    reported: i64,
    /// The number of unassigned partitions in the last report.
    unassigned: usize,
    progress: ProgressTracker,
    /// The number of refused producer batches in the last report, and when it last rose.
    refusals: Option<(u64, Millis)>,
    /// When each recent salvage ended, and a description of its loss.
    pub losses: Vec<(Millis, String)>,
    /// When the latest salvage on this disk began.
    pub salvaged_at: Option<Millis>,
    clients: BTreeMap<ClientId, Rc<Outbox>>,
}

impl Shard {
    pub fn new(broker: Broker, metrics: Metrics, memory: ClientMemory) -> Self {
        Self {
            broker,
            transport: None,
            issuer: None,
            metrics,
            memory,
            appended: Rc::default(),
            read_started: Rc::default(),
            new_reads: Vec::new(),
            reads_in_flight: 0,
            replay_throttle: ReplayThrottle::default(),
            wake_tick: Rc::default(),
            next_tick: 0,
            reported: 0,
            unassigned: 0,
            progress: ProgressTracker::default(),
            refusals: None,
            losses: Vec::new(),
            salvaged_at: None,
            clients: BTreeMap::new(),
        }
    }

    pub fn connect(&mut self, identity: Identity, is_encrypted: bool) -> (ClientId, Rc<Outbox>) {
        let (client, outbox) = (
            self.broker.connect_from(identity, is_encrypted),
            Rc::new(Outbox::new(&self.memory)),
        );
        self.clients.insert(client, Rc::clone(&outbox));
        (client, outbox)
    }

    pub fn disconnect(&mut self, client: ClientId) {
        self.broker.disconnect(client);
        self.clients.remove(&client);
    }

    pub fn request(&mut self, client: ClientId, frame: Bytes) -> Result<(), BadRequest> {
        self.metrics.requests.inc();
        self.update_fetch_budget();
        let taken = self.broker.request(client, frame, now());
        self.deliver();
        taken
    }

    /// Handles a message from another broker.
    pub fn receive(&mut self, message: Bytes) -> io::Result<()> {
        let transport = self.transport.as_mut();
        let received = transport.map_or(Ok(()), |transport| {
            transport.receive(message, &mut self.broker, now())
        });
        self.deliver();
        received
    }

    /// Sends a message from the local controller.
    pub fn send_message(&mut self, to: i32, message: Message) {
        self.broker.send_message(to, message);
        self.deliver();
    }

    /// Drives the controlled shutdown. Returns whether the process may exit.
    pub fn controlled_shutdown(&mut self) -> bool {
        let is_standalone = !matches!(self.transport, Some(Transport::Cluster(_)));
        if !is_standalone {
            self.broker.begin_controlled_shutdown(now());
            self.wake_tick.notify_one();
        }
        is_standalone || self.broker.lifecycle().is_fenced()
    }

    /// Begins a round of flushes.
    pub fn begin_flush(&mut self) -> Flushes {
        let flushes = self.broker.begin_flush(now());
        self.deliver();
        flushes
    }

    /// Applies the results of a flush round.
    pub fn end_flush(&mut self, flushed: Flushed) {
        for (id, flush, result) in flushed {
            if let Err(error) = &result {
                tracing::error!(%error, "a flush failed; the partition is offline");
            }
            self.broker.end_flush(id, flush, result, now());
        }
        self.deliver();
    }

    /// Applies the result of a read.
    pub fn end_read(&mut self, job: ReadJob) {
        self.reads_in_flight -= 1;
        self.broker.end_read(job, now());
        self.deliver();
    }

    /// Applies the result of a compaction step. Returns the job if more steps remain.
    pub fn end_clean(
        &mut self,
        id: PartitionId,
        clean: CleanJob,
        result: Result<(), LogError>,
    ) -> Option<CleanJob> {
        let next = self.broker.end_clean(id, clean, result, now());
        self.deliver();
        next
    }

    /// Applies the result of a scrub step.
    pub fn end_scrub(&mut self, id: PartitionId, scrub: &Scrub) {
        self.metrics.verified_bytes.inc_by(scrub.bytes());
        if let Some(error) = self.broker.end_scrub(id, scrub, now()) {
            self.metrics.damaged.inc();
            tracing::error!(%error, "scrubbing found corruption; the replica is offline until it is replicated again");
        }
        self.deliver();
    }

    /// Runs the broker's timers. Returns the next deadline, at most `latest`.
    pub fn tick(&mut self, latest: Millis) -> Millis {
        self.update_fetch_budget();
        self.broker
            .set_clock_skew(unix_time().as_millis() as Millis - now());
        self.next_tick = self.broker.tick(now()).min(latest);
        let to_close = self.broker.clients_to_disconnect().into_iter();
        for outbox in to_close.filter_map(|client| self.clients.get(&client)) {
            outbox.isolated.notify_one();
        }
        self.deliver();
        self.next_tick
    }

    /// Shrinks fetch responses to the free memory. Followers' fetches are exempt.
    fn update_fetch_budget(&mut self) {
        let headroom = self.memory.limit(Use::Reply) / HTTP_HEADROOM_DIVISOR;
        let available = self.memory.available(Use::Reply);
        self.broker
            .set_fetch_budget(available.saturating_sub(headroom));
    }

    /// Closes stalled connections when their memory is more than half used, or a request waits.
    pub fn evict_stalled(&self) {
        let requests = self.clients.values().map(|it| (&it.unhandled, it));
        let replies = self.clients.values().map(|it| (&it.unsent, it));
        let mut victims = select_victims(&self.memory, Use::Request, requests, now());
        victims.extend(select_victims(&self.memory, Use::Reply, replies, now()));
        for outbox in victims {
            outbox.evicted.notify_one();
        }
    }

    /// Whether the metadata changed since the last report. A rolling restart must not act on a stale one.
    pub fn has_new_metadata(&self) -> bool {
        self.broker.version() != self.reported
    }

    pub fn report(&mut self) -> Report {
        self.reported = self.broker.version();
        for (task, Errors { count, latest }) in self.broker.take_errors() {
            let task = task.label();
            self.metrics.errors.with_label_values(&[task]).inc_by(count);
            tracing::warn!(
                operation = task,
                count,
                error = latest,
                "an operation failed"
            );
        }
        for (error, count) in self.broker.take_response_errors() {
            super::refusals::record(error, count);
        }
        if let Some(reason) = self.broker.take_partition_limit_refusal() {
            super::refusals::record_partition_limit(&reason);
        }
        let (unassigned, first_unassigned) = self.unassigned();
        self.losses.retain(|(at, _)| now() < at + LOSS_REPORT_TIME);
        let refuses_producers = self.refuses_producers();
        let failing_retention = self
            .broker
            .failing_retention()
            .map(|(topic, index, error)| {
                format!(
                    "the old segments of partition {index} of {topic} cannot be deleted: {error}"
                )
            });
        let errors = self.broker.offline_replicas().map(|(topic, index, error)| {
            format!("partition {index} of {topic} is offline: {error}")
        });
        let leaderless = self.broker.leaderless().into_iter().map(|(topic, index)| {
            format!(
                "partition {index} of {topic} has no leader: no live replica is known to have all its records. Bring one back, or \
                 accept the loss with kafka-leader-election.sh --election-type unclean"
            )
        });
        let (topics, partitions) = self.broker.size();
        let metadata = self.broker.cluster_metadata();
        let size = CommitLogSize {
            generation: metadata.size.generation.try_into().unwrap_or(0),
            needed: metadata.required_brokers().try_into().unwrap_or(0),
            moving_partitions: metadata.reassigning_partitions() as u64
                + metadata.rebalance.remaining as u64,
        };
        let report = Report {
            topics,
            partitions,
            clients: self.clients.len(),
            is_registered: self.broker.lifecycle().is_registered(),
            has_external_address: self.broker.external_address().is_some(),
            has_cluster_id_mismatch: self.broker.lifecycle().has_cluster_id_mismatch(),
            at_min_isr: self.broker.at_min_isr_partitions(),
            under_replicated: self.broker.under_replicated_partitions(),
            non_preferred_leader: self.broker.non_preferred_leader_partitions(),
            metadata_version: self.broker.cluster_metadata().version.unsigned_abs(),
            size,
            is_replaced: self.broker.lifecycle().is_replaced(),
            unassigned,
            first_unassigned,
            offline: errors.chain(leaderless).collect(),
            failing_retention: failing_retention.collect(),
            losses: self.losses.iter().map(|(_, it)| it.clone()).collect(),
            salvaged_at: self.salvaged_at,
            without_live_replica: self.broker.partitions_without_live_replica(),
            refuses_producers,
            recovery: self.progress.update(&self.broker),
        };
        self.metrics.publish(&report);
        self.metrics.publish_counters(&self.broker);
        self.metrics.publish_partitions(&self.broker, now());
        report
    }

    fn refuses_producers(&mut self) -> bool {
        let refused = self.broker.producer_stats().refused_batches;
        if refused > self.refusals.map_or(0, |(count, _)| count) {
            self.refusals = Some((refused, now()));
        }
        self.refusals
            .is_some_and(|(_, at)| now() < at + REFUSAL_REPORT_TIME)
    }

    /// The number of unassigned partitions and a description of the first. Logs a warning when the number becomes nonzero.
    fn unassigned(&mut self) -> (usize, Option<String>) {
        let (unassigned, first) = self.broker.unassigned_partitions(now());
        if let Some((group, topic, partition)) = first.filter(|_| self.unassigned == 0) {
            tracing::warn!(
                group,
                topic,
                partition,
                "a subscribed partition is assigned to no member of its group"
            );
        }
        self.unassigned = unassigned;
        let first = first.map(|(group, topic, partition)| {
            format!(
                "group {group} subscribes to partition {partition} of {topic} but assigns it to no member"
            )
        });
        (unassigned, first)
    }

    pub fn close(&mut self) -> io::Result<()> {
        let threads = LogThreads(|_, _| {});
        self.broker.close_with(&threads).map_err(io::Error::other)
    }

    /// Sends what the broker has queued, and wakes the tasks that have work.
    pub fn deliver(&mut self) {
        if let Some(transport) = &mut self.transport {
            transport.exchange_messages(&mut self.broker, now());
        }
        for (client, frame) in self.broker.take_responses() {
            if let Some(outbox) = self.clients.get(&client) {
                outbox.put(frame);
            }
        }
        self.update_fetch_budget();
        self.metrics
            .record_produces(&self.broker.take_produce_outcomes(), now());
        while self.reads_in_flight < MAX_READS
            && let Some(mut job) = self.broker.begin_read(now())
        {
            if job.is_for_consumer() && self.replay_throttle.begin_read(now()) {
                job.throttle();
                self.metrics.throttled_reads.inc();
            }
            self.reads_in_flight += 1;
            self.new_reads.push(job);
            self.read_started.notify_one();
        }
        if self.broker.is_dirty() {
            self.appended.notify_one();
        }
        let deadline = self.broker.deadline();
        if deadline.is_some_and(|due| due < self.next_tick) || self.has_new_metadata() {
            self.wake_tick.notify_one();
        }
    }
}
