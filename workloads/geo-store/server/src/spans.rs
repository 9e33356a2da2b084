//! The spans of traced requests in the driver. A forwarded request takes its trace context along.

use std::time::SystemTime;

use bytes::Bytes;
use quorate_geo_store_core::node::{Forwarding, Node, RequestId, attach_trace, extract_trace};
use quorate_geo_store_core::write_back::WriteBackStore;
use quorate_server_base::trace::{self, OpenSpans, Span, SpanKind, TraceContext};

/// The spans of unanswered requests.
#[derive(Default)]
pub struct Spans {
    clients: OpenSpans<RequestId>,
    /// Requests that peers have forwarded, by message ID.
    peers: OpenSpans<u64>,
    /// The requests that began in this round and were not forwarded, with their start times.
    round: Vec<(TraceContext, SystemTime)>,
}

impl Spans {
    /// Starts the span of a client's request.
    pub fn on_request(&mut self, id: RequestId, parent: TraceContext) {
        let span = self.start(Some(parent), "geo_store.request", SpanKind::Internal);
        self.clients.insert(id, span);
    }

    /// Ends the span of a client's request.
    pub fn on_response(&mut self, id: RequestId) {
        self.clients.end(&id);
    }

    /// Starts a span if the message is a traced request.
    pub fn on_receive(&mut self, message: &Bytes) {
        if trace::is_exporting()
            && let Some((id, context)) = extract_trace(message)
        {
            let span = self.start(
                TraceContext::from_bytes(&context),
                "geo_store.coordinate",
                SpanKind::Server,
            );
            self.peers.insert(id, span);
        }
    }

    /// Returns the message with its trace context, if any. A response ends its request's span.
    pub fn on_send(&mut self, node: &Node<WriteBackStore>, message: Bytes) -> Bytes {
        if self.clients.is_empty() && self.peers.is_empty() {
            return message;
        }
        match node.forwarding(message.clone()) {
            Some(Forwarding::Request(id)) => {
                if let Some(context) = self.clients.context(&id) {
                    self.round.retain(|(other, _)| *other != context);
                    return attach_trace(message, context.to_bytes());
                }
            }
            Some(Forwarding::Response(id)) => self.peers.end(&id),
            None => {}
        }
        message
    }

    /// The time, if the round has a traced request.
    pub fn now(&self) -> Option<SystemTime> {
        (!self.round.is_empty()).then(SystemTime::now)
    }

    /// Exports the round's stages for each of its requests. `synced` is `None` without a write.
    pub fn end_round(&mut self, applied: SystemTime, synced: Option<SystemTime>) {
        for (parent, started) in self.round.drain(..) {
            Span::record(parent, "geo_store.apply", started, applied);
            if let Some(synced) = synced {
                Span::record(parent, "geo_store.commit", applied, synced);
            }
        }
    }

    fn start(&mut self, parent: Option<TraceContext>, name: &'static str, kind: SpanKind) -> Span {
        let span = Span::child_of(parent, name, kind);
        if let Some(context) = span.context().filter(|_| span.is_recording()) {
            self.round.push((context, SystemTime::now()));
        }
        span
    }
}
