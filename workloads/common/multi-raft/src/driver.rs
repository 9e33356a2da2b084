//! The multi-Raft event loop (the driver), which owns all Raft groups. Each round drains the input queues, steps the groups and
//! dispatches their effects. It never waits for a disk, a peer or a client.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_multi_raft_core::{
    Addressed, CommitNotices, Degradation, Effect, GroupId, Groups, Input, PeerMessage, Reply,
    Request, Task, TaskResult,
};
use quorate_raft::{CorrelationId, MemberAddress, MemberId, Now, WriteId};

use crate::budget::RequestBudget;
use crate::degradation::{describe, label};
use crate::events::{Admission, Callback, Event, ReplicaWatcher};
use crate::fatal::Fatal;
use crate::handle::{Call, PROPOSAL, Pending};
use crate::inbox::{Inbox, InputBatch};
use crate::latency::Latencies;
use crate::metrics::Metrics;
use crate::spans::{Spans, outcome};
use crate::status::Publisher;
use crate::transport::listener::Delivery;
use crate::transport::outbox::Outgoing;
use crate::transport::peers::Peers;
use crate::workers::Workers;
use crate::writer::{Job, Writer};

/// Longer than any deadline of the groups.
const IDLE: Duration = Duration::from_secs(3600);

/// The event loop that owns the groups.
pub(crate) struct Driver {
    pub(crate) groups: Groups,
    pub(crate) origin: Instant,
    pub(crate) inbox: Inbox,
    pub(crate) budget: Arc<RequestBudget>,
    pub(crate) writer: Option<Writer>,
    pub(crate) workers: Workers,
    pub(crate) peers: Peers,
    pub(crate) publisher: Publisher,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) state: DriverState,
}

/// The driver's bookkeeping.
#[derive(Default)]
pub(crate) struct DriverState {
    pending: HashMap<CorrelationId, Pending>,
    next_correlation_id: CorrelationId,
    /// Messages held until a WAL write is durable, by write id.
    held: BTreeMap<WriteId, Vec<Addressed>>,
    notices: CommitNotices,
    /// The messages that this round sends.
    ready: Vec<Addressed>,
    durable: WriteId,
    logged: WriteId,
    tasks: usize,
    /// How many of the pending requests are proposals.
    proposals: usize,
    spans: Spans,
    latencies: Latencies,
    shutdown: Option<Shutdown>,
    watcher: Option<Box<ReplicaWatcher>>,
}

/// A graceful shutdown in progress.
struct Shutdown {
    until: Now,
    transfers: BTreeSet<CorrelationId>,
}

impl Driver {
    /// Runs until a graceful shutdown completes or a fatal error occurs.
    pub(crate) async fn run(&mut self) -> Result<(), Fatal> {
        let mut inputs = InputBatch::default();
        let mut effects = Vec::new();
        let mut timer = pin!(tokio::time::sleep(IDLE));
        loop {
            let deadline = self.origin + self.deadline();
            self.inbox
                .gather(&mut inputs, timer.as_mut(), deadline, self.state.proposals)
                .await;
            let now = self.origin.elapsed();
            self.step_batch(&mut inputs, now, &mut effects)?;
            let changed = self.handle_effects(&mut effects, now)?;
            self.send_ready(now);
            self.metrics.rounds.inc();
            if self.publisher.publish(&self.groups, now, changed) {
                self.housekeeping();
            }
            if self.is_shutdown_complete(now) {
                self.inbox.close();
                return Ok(());
            }
        }
    }

    fn deadline(&self) -> Now {
        let deadlines = [
            self.groups.deadline(),
            self.publisher.deadline(),
            self.state.notices.deadline(),
            self.state.shutdown.as_ref().map(|shutdown| shutdown.until),
        ];
        let earliest = deadlines.into_iter().flatten().min();
        earliest.unwrap_or_else(|| self.origin.elapsed() + IDLE)
    }

    fn step_batch(
        &mut self,
        inputs: &mut InputBatch,
        now: Now,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        for event in inputs.events.drain(..) {
            self.handle_event(event, now, effects)?;
        }
        for delivery in inputs.deliveries.drain(..) {
            self.handle_delivery(delivery, now, effects);
        }
        for call in inputs.calls.drain(..) {
            self.handle_call(call, now, effects);
        }
        if self
            .groups
            .deadline()
            .is_some_and(|deadline| deadline <= now)
        {
            self.groups.step(Input::Tick, now, effects);
        }
        self.groups.flush(now, effects);
        if let Some(watcher) = &mut self.state.watcher {
            let changes = self.groups.take_changes();
            if !changes.is_empty() {
                watcher(changes);
                self.publisher.mark_dirty();
            }
        }
        Ok(())
    }

    fn handle_event(
        &mut self,
        event: Event,
        now: Now,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        match event {
            Event::Input(input) => {
                self.observe_input(&input, now);
                self.groups.step(input, now, effects);
            }
            Event::Hello {
                from,
                name,
                response: response_sender,
            } => {
                self.peers.reconnect_now(from);
                let known = self
                    .groups
                    .member_address(from)
                    .map(|address| &address.name);
                let _ = response_sender.send(if self.groups.is_removed(from) {
                    Admission::Removed(self.groups.listed_ids().collect())
                } else if let Some(known) = known.filter(|known| **known != name) {
                    Admission::NameMismatch(known.clone())
                } else {
                    Admission::Accepted
                });
            }
            Event::WatchReplicas(Callback(mut watcher)) => {
                assert!(self.state.watcher.is_none(), "replicas have one watcher");
                watcher(self.groups.take_changes());
                self.state.watcher = Some(watcher);
            }
            Event::Imported(imported) => self.groups.add_imported(imported, now, effects),
            Event::Shutdown(timeout) => self.begin_shutdown(timeout, now, effects),
            Event::Fatal(fatal) => return Err(fatal),
        }
        Ok(())
    }

    /// Updates the driver's bookkeeping, and sends the messages that waited for a now durable write.
    fn observe_input(&mut self, input: &Input, now: Now) {
        match input {
            Input::Written(durable) => {
                let last = durable
                    .writes
                    .last()
                    .map_or(self.state.durable, |(id, _)| *id);
                self.state.durable = self.state.durable.max(last);
                let later = self.state.held.split_off(&(self.state.durable + 1));
                for addressed in std::mem::replace(&mut self.state.held, later)
                    .into_values()
                    .flatten()
                {
                    self.state.queue(addressed, now);
                }
            }
            Input::Done { group, result } => {
                self.state.tasks = self.state.tasks.saturating_sub(1);
                if let TaskResult::Destroyed = result {
                    self.state.latencies.forget(*group);
                }
                if let TaskResult::Applied { index, .. } = result {
                    self.state.latencies.applied(
                        *group,
                        *index,
                        Instant::now(),
                        &self.metrics.apply_seconds,
                    );
                    self.publisher.mark_dirty();
                }
            }
            // It may end a quiescent group's holds, which the metrics show.
            Input::StoreSize(_) => self.publisher.mark_dirty(),
            _ => {}
        }
    }

    fn handle_delivery(&mut self, delivery: Delivery, now: Now, effects: &mut Vec<Effect>) {
        let Delivery {
            from,
            member_address,
            messages,
        } = delivery;
        for (message, trace) in messages {
            if let Some(trace) = trace {
                self.state.spans.on_receive(from, &message, trace);
            }
            self.groups.step(
                Input::Peer {
                    from,
                    member_address: member_address.clone(),
                    message,
                },
                now,
                effects,
            );
        }
    }

    fn handle_call(&mut self, mut call: Call, now: Now, effects: &mut Vec<Effect>) {
        if self.state.shutdown.is_some() {
            return call.refuse();
        }
        let correlation_id = self.state.new_correlation_id();
        let input = Input::Request {
            correlation_id,
            group: call.group,
            request: call.request,
        };
        self.groups.step(input, now, effects);
        if let Some(trace) = call.trace
            && let Some((to, id)) = self.groups.forwarded(call.group, correlation_id)
        {
            self.state.spans.forwarded(to, id, trace);
            call.pending.timed = None;
        }
        self.state.proposals += usize::from(call.pending.kind == PROPOSAL);
        self.state.pending.insert(correlation_id, call.pending);
    }

    /// Transfers leadership of every group that this member leads, and refuses new requests.
    fn begin_shutdown(&mut self, timeout: Duration, now: Now, effects: &mut Vec<Effect>) {
        let led: Vec<_> = self.groups.led_ids().collect();
        tracing::info!(
            groups_led = led.len(),
            timeout_ms = timeout.as_millis() as u64,
            "shutting down: leadership is handed over"
        );
        let mut shutdown = Shutdown {
            until: now + timeout,
            transfers: BTreeSet::new(),
        };
        for group in led {
            let correlation_id = self.state.new_correlation_id();
            shutdown.transfers.insert(correlation_id);
            let request = Request::Transfer { to: None };
            self.groups.step(
                Input::Request {
                    correlation_id,
                    group,
                    request,
                },
                now,
                effects,
            );
        }
        self.state.shutdown = Some(shutdown);
    }

    fn is_shutdown_complete(&self, now: Now) -> bool {
        self.state.shutdown.as_ref().is_some_and(|shutdown| {
            now >= shutdown.until
                || (shutdown.transfers.is_empty() && self.state.pending.is_empty())
        })
    }

    /// Executes the effects in order. Returns true if the status changed.
    fn handle_effects(&mut self, effects: &mut Vec<Effect>, now: Now) -> Result<bool, Fatal> {
        let mut changed = false;
        for effect in effects.drain(..) {
            match effect {
                Effect::Log { id, records } => self.log(id, records)?,
                Effect::Send {
                    to,
                    member_address,
                    message,
                    after,
                } => {
                    let addressed = (to, member_address, message);
                    match after.filter(|id| *id > self.state.durable) {
                        Some(id) => self.state.held.entry(id).or_default().push(addressed),
                        None => self.state.queue(addressed, now),
                    }
                }
                Effect::Task { group, task } => self.start(group, task)?,
                Effect::Reply {
                    correlation_id,
                    reply,
                } => self.reply(correlation_id, reply),
                Effect::DropSegments { below } => self.write(Job::DropBelow(below))?,
                Effect::TransferStarted {
                    group,
                    to,
                    degradation,
                } => self.report_transfer(group, to, degradation),
                Effect::Changed => changed = true,
            }
        }
        Ok(changed)
    }

    fn log(
        &mut self,
        id: WriteId,
        records: Vec<quorate_multi_raft_core::Record>,
    ) -> Result<(), Fatal> {
        self.state.latencies.logged(&records, Instant::now());
        self.state.logged = id;
        self.metrics.log_rounds.inc();
        self.publisher.mark_dirty();
        self.write(Job::Append(id, records))
    }

    fn write(&self, job: Job) -> Result<(), Fatal> {
        let writer = self.writer.as_ref().ok_or(Fatal::NoLog)?;
        writer
            .jobs
            .send(job)
            .map_err(|_| Fatal::Ended("the log writer"))
    }

    fn send_ready(&mut self, now: Now) {
        let mut ready = std::mem::take(&mut self.state.ready);
        self.state.notices.expire(now, &mut ready);
        for (to, member_address, message) in ready.drain(..) {
            self.send(to, member_address, message);
        }
        self.state.ready = ready;
    }

    fn send(&mut self, to: MemberId, member_address: MemberAddress, message: PeerMessage) {
        let trace = self.state.spans.on_send(to, &message);
        self.peers
            .send(to, member_address, Outgoing { message, trace });
    }

    fn start(&mut self, group: GroupId, task: Task) -> Result<(), Fatal> {
        if let Task::Apply(entries) = &task {
            self.state.spans.committed(group, entries);
            self.state.latencies.committed(
                group,
                entries,
                Instant::now(),
                &self.metrics.commit_seconds,
            );
        }
        self.state.tasks += 1;
        self.workers.run(group, task)
    }

    fn report_transfer(&self, group: GroupId, to: MemberId, degradation: Degradation) {
        let name = self
            .groups
            .member_address(to)
            .map_or("?", |address| &address.name);
        let why = describe(degradation);
        tracing::warn!(group, %to, name, why, "leadership is handed over to a healthier member");
        self.metrics
            .auto_transfers
            .with_label_values(&[label(degradation)])
            .inc();
    }

    fn reply(&mut self, correlation_id: CorrelationId, reply: Reply) {
        let Some(pending) = self.state.pending.remove(&correlation_id) else {
            if let Some(shutdown) = &mut self.state.shutdown {
                shutdown.transfers.remove(&correlation_id);
            }
            return;
        };
        self.metrics
            .requests
            .with_label_values(&[pending.kind, outcome(&reply)])
            .inc();
        if pending.kind == PROPOSAL {
            self.state.proposals -= 1;
            self.metrics
                .request_seconds
                .observe(pending.started.elapsed().as_secs_f64());
        }
        let times = pending
            .timed
            .and_then(|(group, proposed)| self.state.spans.write_times(group, &reply, proposed));
        pending.reply.send(reply, times);
    }

    /// Closes unused peer connections and updates the queue depth metrics.
    fn housekeeping(&mut self) {
        let status = self.publisher.latest();
        self.peers.retain(|id| status.addresses.contains_key(&id));
        let depth = |queue: &str, value: usize| {
            self.metrics
                .queue
                .with_label_values(&[queue])
                .set(i64::try_from(value).unwrap_or(i64::MAX));
        };
        depth("requests", self.budget.requests());
        depth("request_bytes", self.budget.bytes());
        depth("events", self.inbox.events.len());
        depth("deliveries", self.inbox.deliveries.len());
        depth("tasks", self.state.tasks);
        depth(
            "log",
            (self.state.logged - self.state.durable.min(self.state.logged)) as usize,
        );
    }
}

impl DriverState {
    fn queue(&mut self, addressed: Addressed, now: Now) {
        self.notices.push(addressed, now, &mut self.ready);
    }

    fn new_correlation_id(&mut self) -> CorrelationId {
        self.next_correlation_id += 1;
        self.next_correlation_id
    }
}
