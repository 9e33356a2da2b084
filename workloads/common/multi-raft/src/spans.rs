//! Distributed tracing of Raft commands. The trace context travels with a forwarded command, and
//! the leader exports the commit and apply spans when it replies.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::time::SystemTime;

use quorate_multi_raft_core::{GroupId, PeerBody, PeerMessage, Reply};
use quorate_raft::{Entry, Index, MemberId};
use quorate_server_base::trace::{self, TraceContext};
use tracing::Span;

/// Bounds the memory that a faulty peer can pin. Normally each span ends with its reply.
const MAX_SPANS: usize = 10_000;
/// How many committed batches are remembered until their commands are answered.
const MAX_COMMITS: usize = 256;

/// When a command passed each stage on the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteTimes {
    pub(crate) proposed: SystemTime,
    committed: SystemTime,
    applied: SystemTime,
}

impl WriteTimes {
    pub(crate) fn export(self, parent: TraceContext) {
        trace::Span::record(parent, "raft.commit", self.proposed, self.committed);
        trace::Span::record(parent, "raft.apply", self.committed, self.applied);
    }
}

/// Spans of forwarded commands, by peer and request id.
#[derive(Debug, Default)]
pub(crate) struct Spans {
    outgoing: BTreeMap<(MemberId, u64), TraceContext>,
    committing: BTreeMap<(MemberId, u64), (Span, TraceContext, SystemTime)>,
    commits: VecDeque<(GroupId, RangeInclusive<Index>, SystemTime)>,
}

impl Spans {
    /// Notes the time at which entries were committed.
    pub(crate) fn committed(&mut self, group: GroupId, entries: &[Entry]) {
        if trace::is_exporting()
            && let (Some(first), Some(last)) = (entries.first(), entries.last())
        {
            self.commits.truncate(MAX_COMMITS - 1);
            self.commits
                .push_front((group, first.index..=last.index, SystemTime::now()));
        }
    }

    /// The stages of the command that `reply` answers, if it was applied just now.
    pub(crate) fn write_times(
        &self,
        group: GroupId,
        reply: &Reply,
        proposed: SystemTime,
    ) -> Option<WriteTimes> {
        let Reply::Outcome { index, .. } = reply else {
            return None;
        };
        let (.., committed) = self
            .commits
            .iter()
            .find(|(id, indexes, _)| *id == group && indexes.contains(index))?;
        Some(WriteTimes {
            proposed,
            committed: *committed,
            applied: SystemTime::now(),
        })
    }

    /// Remembers the trace context of a command that is being forwarded.
    pub(crate) fn forwarded(&mut self, to: MemberId, id: u64, trace: TraceContext) {
        if self.outgoing.len() < MAX_SPANS {
            self.outgoing.insert((to, id), trace);
        }
    }

    /// Returns the trace context to attach to an outgoing message. A reply ends its command's span.
    pub(crate) fn on_send(&mut self, to: MemberId, message: &PeerMessage) -> Option<TraceContext> {
        match &message.body {
            PeerBody::Forward { id, .. } => self.outgoing.remove(&(to, *id)),
            PeerBody::ForwardReply { id, reply } => {
                if let Some((span, parent, received)) = self.committing.remove(&(to, *id)) {
                    span.in_scope(|| tracing::debug!(outcome = outcome(reply), "answered"));
                    if let Some(times) = self.write_times(message.group, reply, received) {
                        times.export(parent);
                    }
                }
                None
            }
            _ => None,
        }
    }

    /// Starts a span for a received forwarded command.
    pub(crate) fn on_receive(
        &mut self,
        from: MemberId,
        message: &PeerMessage,
        trace: TraceContext,
    ) {
        let PeerBody::Forward { id, .. } = message.body else {
            return;
        };
        let span = tracing::debug_span!("commit", group = message.group, %from, %trace);
        if (!span.is_disabled() || trace::is_exporting()) && self.committing.len() < MAX_SPANS {
            self.committing
                .insert((from, id), (span, trace, SystemTime::now()));
        }
    }
}

/// The name of a reply, for metrics and spans.
pub(crate) fn outcome(reply: &Reply) -> &'static str {
    match reply {
        Reply::Outcome { .. } => "applied",
        Reply::Ready | Reply::Stale { .. } => "read",
        Reply::Done | Reply::Transferred(_) => "done",
        Reply::Refused(_) => "refused",
        Reply::Unknown => "unknown",
    }
}
