//! Routes the broker's messages to the controller and to other brokers.

use std::io;

use bytes::Bytes;
use quorate_commit_log_core::cluster::{Envelope, Message};
use quorate_commit_log_core::{Broker, Millis, StandaloneController};
use quorate_member_runtime::bus::Bus;
use quorate_server_base::client_memory::{self, Use};
use quorate_server_base::trace::{OpenSpans, Span, SpanKind};
use tokio::sync::mpsc;

use super::trace_tag;

/// The broker's message transport.
pub enum Transport {
    /// A single broker with an in-process controller.
    Standalone(Box<StandaloneController>),
    /// A cluster member.
    Cluster(Box<ClusterTransport>),
}

/// The connections of a cluster member.
pub struct ClusterTransport {
    pub broker_id: i32,
    /// The broker name without its ordinal.
    pub prefix: String,
    /// The connections.
    pub bus: Bus,
    /// The local controller's inbox.
    pub controller: mpsc::Sender<Envelope>,
    /// The spans of relayed writes, by sender and request number.
    pub spans: OpenSpans<(i32, i64)>,
}

impl Transport {
    /// Delivers the broker's outgoing messages.
    pub fn exchange_messages(&mut self, broker: &mut Broker, now: Millis) {
        match self {
            Self::Standalone(controller) => controller.exchange_messages(broker, now),
            Self::Cluster(cluster) => cluster.exchange_messages(broker, now),
        }
    }

    /// Handles a message from another broker.
    pub fn receive(&mut self, message: Bytes, broker: &mut Broker, now: Millis) -> io::Result<()> {
        let envelope = Envelope::decode(message).map_err(io::Error::other)?;
        if let Self::Cluster(cluster) = self {
            cluster.deliver(envelope, broker, now);
        }
        Ok(())
    }
}

impl ClusterTransport {
    fn exchange_messages(&mut self, broker: &mut Broker, now: Millis) {
        loop {
            let messages = broker.take_messages();
            if messages.is_empty() {
                return;
            }
            for (to, envelope) in messages {
                if let Message::RelayResponse(response) = &envelope.message {
                    self.spans.end(&(to, response.number));
                }
                if to == self.broker_id {
                    self.deliver(envelope, broker, now);
                } else {
                    let name = format!("{}{to}", self.prefix);
                    let is_for_client = matches!(envelope.message, Message::RelayResponse(_));
                    let mut message = envelope.encode();
                    // Uncounted responses could fill the queue, which would drop replication.
                    if is_for_client {
                        let memory = client_memory::global().charge(Use::Reply, message.len());
                        message = memory.attach(message);
                    }
                    self.bus.send(&name.into(), message);
                }
            }
        }
    }

    fn deliver(&mut self, envelope: Envelope, broker: &mut Broker, now: Millis) {
        if let Message::RelayRequest(request) = &envelope.message {
            let span = Span::child_of(
                trace_tag::extract(&request.frame),
                "commit_log.commit",
                SpanKind::Server,
            );
            self.spans.insert((envelope.from, request.number), span);
        }
        match envelope.message.is_for_controller() {
            // If the controller's queue is full, drop the message: brokers retry.
            true => drop(self.controller.try_send(envelope)),
            false => broker.handle_message(envelope, now),
        }
    }
}
