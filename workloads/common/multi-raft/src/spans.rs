//! Distributed tracing of commands that a Raft follower forwards to the leader. The trace context travels with the command, and
//! the leader's span ends with the reply.

use std::collections::BTreeMap;

use quorate_multi_raft_core::{PeerBody, PeerMessage, Reply};
use quorate_raft::MemberId;
use quorate_server_base::trace::TraceContext;
use tracing::Span;

/// Bounds the memory that a faulty peer can pin. Normally each span ends with its reply.
const MAX_SPANS: usize = 10_000;

/// Spans of forwarded commands, by peer and request id.
#[derive(Debug, Default)]
pub(crate) struct Spans {
    outgoing: BTreeMap<(MemberId, u64), TraceContext>,
    committing: BTreeMap<(MemberId, u64), Span>,
}

impl Spans {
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
                if let Some(span) = self.committing.remove(&(to, *id)) {
                    span.in_scope(|| tracing::debug!(outcome = outcome(reply), "answered"));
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
        let span = tracing::debug_span!("commit", group = message.group, %from, trace = %trace.child(), parent = %trace);
        if !span.is_disabled() && self.committing.len() < MAX_SPANS {
            self.committing.insert((from, id), span);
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
