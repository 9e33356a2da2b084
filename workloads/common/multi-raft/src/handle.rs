//! The handle through which a workload sends requests to its Raft groups, from any task.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use quorate_multi_raft_core::{
    GroupId, Input, Refused, ReplicaChange, Reply, Request, StateMachine,
};
use quorate_raft::Now;
use quorate_server_base::trace::{self, SpanKind, TraceContext};
use quorate_store::{StateError, StateStore};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, Span};

use crate::batch_channel::BatchChannel;
use crate::budget::{Permit, RequestBudget};
use crate::events::{Callback, Event, Events};
use crate::fatal::Fatal;
use crate::metrics::Metrics;
use crate::options::Options;
use crate::spans::{WriteTimes, outcome};
use crate::status::GroupsStatus;

/// A request on its way to the driver.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) group: GroupId,
    pub(crate) request: Request,
    /// Set if the request belongs to a trace.
    pub(crate) trace: Option<TraceContext>,
    pub(crate) pending: Pending,
}

/// The state kept until a request is answered.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) reply: Responder,
    /// The group and the start time, if this member exports the commit and apply spans.
    pub(crate) timed: Option<(GroupId, SystemTime)>,
    pub(crate) started: Instant,
    pub(crate) kind: &'static str,
    pub(crate) _permit: Permit,
}

type OnReply = dyn FnOnce(Reply, Option<WriteTimes>) + Send;

/// Delivers exactly one reply: `Unknown` if the driver stops first.
#[derive(Debug)]
pub(crate) struct Responder(Option<Callback<OnReply>>);

impl Responder {
    fn new(on_reply: impl FnOnce(Reply, Option<WriteTimes>) + Send + 'static) -> Self {
        Self(Some(Callback(Box::new(on_reply))))
    }

    pub(crate) fn send(mut self, reply: Reply, times: Option<WriteTimes>) {
        if let Some(Callback(on_reply)) = self.0.take() {
            on_reply(reply, times);
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if let Some(Callback(on_reply)) = self.0.take() {
            on_reply(Reply::Unknown, None);
        }
    }
}

impl Call {
    /// Refuses the request because the member is stopping.
    pub(crate) fn refuse(self) {
        let refused = Refused::OutOfService("this member is stopping".into());
        self.pending.reply.send(Reply::Refused(refused), None);
    }
}

/// Access to the groups of this process; clones share it.
#[derive(Clone)]
pub struct Handle {
    pub(crate) calls: mpsc::UnboundedSender<Call>,
    pub(crate) batched: Arc<BatchChannel<Call>>,
    pub(crate) events: Events,
    pub(crate) budget: Arc<RequestBudget>,
    pub(crate) max_command_bytes: usize,
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) status: watch::Receiver<Arc<GroupsStatus>>,
    pub(crate) machine: Arc<dyn StateMachine>,
    pub(crate) options: Arc<Options>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) origin: Instant,
    pub(crate) stopped: CancellationToken,
    /// The latest write of this process, while it exports spans.
    pub(crate) last_write: Arc<Mutex<Option<WriteTimes>>>,
}

impl Handle {
    /// The collectors of the groups.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Sends a request to a group. Returns `Reply::Refused(Busy)` if the pending limits are reached, and `Reply::Unknown`
    /// if the member stops first. At debug level, a span is recorded here and on the committing member, as part of the
    /// client's trace ([`trace::current`]) if there is one.
    pub async fn request(&self, group: GroupId, request: Request) -> Reply {
        let span = tracing::debug_span!("request", group, trace = tracing::field::Empty);
        let mut exported = trace::Span::child("raft.request", SpanKind::Internal);
        let trace = join_trace(&span, exported.context());
        let (reply_sender, reply_receiver) = oneshot::channel();
        self.enqueue(
            group,
            request,
            trace,
            Responder::new(|reply, times| _ = reply_sender.send((reply, times))),
        );
        let (reply, times) = reply_receiver
            .instrument(span.clone())
            .await
            .unwrap_or((Reply::Unknown, None));
        exported.set("quorate.outcome", outcome(&reply));
        if let Some(times) = times {
            *self
                .last_write
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = Some(times);
            if let Some(parent) = trace {
                times.export(parent);
            }
        }
        span.in_scope(|| tracing::debug!(outcome = outcome(&reply), "answered"));
        reply
    }

    /// Like [`Handle::request`], from any thread. `on_reply` runs exactly once, on the driver or within
    /// this call, and must not block.
    pub fn submit(
        &self,
        group: GroupId,
        request: Request,
        on_reply: impl FnOnce(Reply) + Send + 'static,
    ) {
        self.submit_traced(group, request, None, on_reply);
    }

    /// Like [`Handle::submit`], and exports a write's commit and apply spans as children of `trace`.
    pub fn submit_traced(
        &self,
        group: GroupId,
        request: Request,
        trace: Option<TraceContext>,
        on_reply: impl FnOnce(Reply) + Send + 'static,
    ) {
        let responder = Responder::new(move |reply, times| {
            if let Some((times, parent)) = times.zip(trace) {
                times.export(parent);
            }
            on_reply(reply);
        });
        self.enqueue(group, request, trace, responder);
    }

    fn enqueue(
        &self,
        group: GroupId,
        request: Request,
        trace: Option<TraceContext>,
        reply: Responder,
    ) {
        let permit = match self.admit(size(&request)) {
            Ok(permit) => permit,
            Err(refused) => return reply.send(Reply::Refused(refused), None),
        };
        let pending = Pending {
            reply,
            timed: trace::is_exporting().then(|| (group, SystemTime::now())),
            started: Instant::now(),
            kind: kind(&request),
            _permit: permit,
        };
        let may_wait = pending.kind == PROPOSAL && !self.options.batch_delay.is_zero();
        let call = Call {
            group,
            request,
            trace,
            pending,
        };
        let queued = if may_wait {
            self.batched.push(call.pending.started, call)
        } else {
            self.calls.send(call).map_err(|unsent| unsent.0)
        };
        if let Err(unsent) = queued {
            unsent.refuse();
        }
    }

    fn admit(&self, bytes: usize) -> Result<Permit, Refused> {
        if bytes > self.max_command_bytes {
            return Err(Refused::OutOfService(format!(
                "a command of {bytes} bytes exceeds the peer message limit ({})",
                self.max_command_bytes
            )));
        }
        self.budget.take(bytes).map_err(Refused::Busy)
    }

    /// Calls `watcher` with all replicas, and from then on with those that change, before the replies
    /// of the same round. It runs on the driver and must not block. There can be only one watcher.
    pub fn watch_replicas(&self, watcher: impl FnMut(Vec<ReplicaChange>) + Send + 'static) {
        self.events
            .send(Event::WatchReplicas(Callback(Box::new(watcher))));
    }

    /// See [`crate::GroupHandle::trace_last_write`].
    pub(crate) fn trace_last_write(&self, parent: TraceContext, since: SystemTime) {
        let last = *self
            .last_write
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(times) = last.filter(|times| times.proposed >= since) {
            times.export(parent);
        }
    }

    /// The state of all groups: read a group's with [`quorate_multi_raft_core::read_state`], after `Reply::Ready`.
    pub fn store(&self) -> &Arc<dyn StateStore> {
        &self.store
    }

    /// Reports that [`Handle::store`] is corrupt. The member stops taking part and must be replaced.
    pub fn damaged(&self, why: String) {
        self.events.send(Event::Input(Input::Damaged(why)));
    }

    /// See [`crate::GroupHandle::read_failed`].
    pub(crate) fn read_failed(&self, error: &StateError) {
        let why = error.to_string();
        match error {
            StateError::Unsupported(_) => self.events.send(Event::Fatal(Fatal::Unsupported(why))),
            StateError::Io(_) | StateError::Corrupt(_) => self.damaged(why),
        }
    }

    /// The latest status; at most about 100 ms old.
    pub fn status(&self) -> watch::Receiver<Arc<GroupsStatus>> {
        self.status.clone()
    }

    /// The groups' own clock, to which `Reply::Stale` refers.
    pub fn now(&self) -> Now {
        self.origin.elapsed()
    }

    /// Transfers leadership of every group and waits for pending requests, both within `timeout`, then stops. Returns
    /// when everything is durable and stopped.
    pub async fn shutdown(&self, timeout: Duration) {
        self.events.send(Event::Shutdown(timeout));
        self.stopped.cancelled().await;
    }
}

impl std::fmt::Debug for Handle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handle")
            .field("status", &self.status.borrow())
            .finish_non_exhaustive()
    }
}

fn join_trace(span: &Span, context: Option<TraceContext>) -> Option<TraceContext> {
    if span.is_disabled() {
        return context;
    }
    let trace = context.unwrap_or_else(TraceContext::root);
    span.record("trace", tracing::field::display(trace));
    Some(trace)
}

fn size(request: &Request) -> usize {
    match request {
        Request::Write(write) | Request::VersionedWrite { write, .. } => write.command.len(),
        _ => 0,
    }
}

/// The kind of a request that goes through the log.
pub(crate) const PROPOSAL: &str = "proposal";

/// The kind of a request, for metrics.
fn kind(request: &Request) -> &'static str {
    match request {
        _ if request.is_proposal() => PROPOSAL,
        Request::Read | Request::StaleRead => "read",
        _ => "admin",
    }
}
