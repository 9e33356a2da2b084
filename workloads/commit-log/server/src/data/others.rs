//! Routes the broker's messages to the controller and to other brokers.

use std::io;

use bytes::Bytes;
use quorate_commit_log_core::cluster::Envelope;
use quorate_commit_log_core::{Alone, Broker, Millis};
use quorate_node::bus::Bus;
use tokio::sync::mpsc;

/// The broker's message transport.
pub enum Others {
    /// A single broker with an in-process controller.
    None(Box<Alone>),
    /// A cluster member.
    Many(Lines),
}

/// The connections of a cluster member.
pub struct Lines {
    /// This broker's id.
    pub own: i32,
    /// The broker name without its ordinal.
    pub prefix: String,
    /// The connections.
    pub bus: Bus,
    /// The local controller's inbox.
    pub controller: mpsc::Sender<Envelope>,
}

impl Others {
    /// Delivers the broker's outgoing messages.
    pub fn converse(&mut self, broker: &mut Broker, now: Millis) {
        match self {
            Self::None(alone) => alone.converse(broker, now),
            Self::Many(lines) => lines.converse(broker, now),
        }
    }

    /// Handles a message from another broker.
    pub fn hear(&mut self, message: Bytes, broker: &mut Broker, now: Millis) -> io::Result<()> {
        let envelope = Envelope::decode(message).map_err(io::Error::other)?;
        if let Self::Many(lines) = self {
            lines.take(envelope, broker, now);
        }
        Ok(())
    }
}

impl Lines {
    fn converse(&mut self, broker: &mut Broker, now: Millis) {
        loop {
            let messages = broker.messages();
            if messages.is_empty() {
                return;
            }
            for (to, envelope) in messages {
                if to == self.own {
                    self.take(envelope, broker, now);
                } else {
                    let name = format!("{}{to}", self.prefix);
                    self.bus.send(&name.into(), envelope.encode());
                }
            }
        }
    }

    fn take(&mut self, envelope: Envelope, broker: &mut Broker, now: Millis) {
        match envelope.message.is_for_controller() {
            // If the controller's queue is full, drop the message: brokers retry.
            true => drop(self.controller.try_send(envelope)),
            false => broker.hear(envelope, now),
        }
    }
}
