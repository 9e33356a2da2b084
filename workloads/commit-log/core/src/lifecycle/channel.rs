//! The broker's end of the inter-broker protocol: message sequence numbers, controller discovery, and controller requests with
//! retries.

use std::collections::BTreeMap;

use crate::Millis;
use crate::cluster::{
    BrokerHeartbeat, ClusterMetadata, Command, ControllerRequest, Envelope, Message,
};
use crate::planted::planted;
use crate::request_numbers::RequestNumbers;
use crate::settings::Settings;

/// How long a controller request is retried before it fails.
pub const CONTROLLER_TIMEOUT: Millis = 10_000;
/// After this many unanswered heartbeats, the broker probes another controller.
const MAX_MISSED_HEARTBEATS: Millis = 3;

struct PendingRequest<C> {
    commands: Vec<Command>,
    deadline: Millis,
    callback: C,
}

/// Messages to and from other brokers and the controller. `C` is the callback of a controller request.
pub struct ClusterChannel<C> {
    controller: i32,
    controller_seen_at: Millis,
    /// When an active controller last responded.
    active_controller_seen_at: Millis,
    pending: BTreeMap<i64, PendingRequest<C>>,
    requests: RequestNumbers,
    /// The last message number from each broker session.
    last_received: BTreeMap<(i32, i64), i64>,
    out: Vec<(i32, Message)>,
    last_message: i64,
}

impl<C> ClusterChannel<C> {
    /// The channel of a new process, which first tries the controller on broker 0.
    pub fn new(session: i64, now: Millis) -> Self {
        Self {
            controller: 0,
            controller_seen_at: now,
            active_controller_seen_at: now,
            pending: BTreeMap::new(),
            requests: RequestNumbers::new(session),
            last_received: BTreeMap::new(),
            out: Vec::new(),
            last_message: 0,
        }
    }

    /// Queues a message for a broker or its controller.
    pub fn send(&mut self, to: i32, message: Message) {
        self.out.push((to, message));
    }

    /// Takes the outgoing messages, numbered and marked with their sender.
    pub fn take_messages(&mut self, from: i32, session: i64) -> Vec<(i32, Envelope)> {
        let envelopes = self.out.drain(..).map(|(to, message)| {
            self.last_message += 1;
            let number = self.last_message;
            (
                to,
                Envelope {
                    from,
                    session,
                    number,
                    message,
                },
            )
        });
        envelopes.collect()
    }

    /// Whether a message is newer than all earlier ones from its session.
    pub fn is_new(&mut self, envelope: &Envelope) -> bool {
        let last = self
            .last_received
            .entry((envelope.from, envelope.session))
            .or_default();
        let is_new = envelope.number > *last;
        *last = envelope.number.max(*last);
        is_new || planted!(AcceptsOldMessages)
    }

    /// Drops the message numbers of sessions that are no longer registered.
    pub fn forget_ended_sessions(&mut self, metadata: &ClusterMetadata) {
        self.last_received
            .retain(|(broker, session), _| metadata.is_registered(*broker, *session));
    }

    /// Handles a hint from broker `from`. Returns whether the controller has changed.
    pub fn update_controller(&mut self, from: i32, controller: i32, now: Millis) -> bool {
        if from == self.controller {
            self.controller_seen_at = now;
        }
        if from == controller {
            self.active_controller_seen_at = now;
        }
        let is_changed = controller >= 0 && controller != self.controller;
        if is_changed {
            self.controller = controller;
        }
        is_changed
    }

    /// Switches to the next controller if the current one is silent. Returns whether an active controller has responded recently.
    pub fn check_controller(&mut self, settings: &Settings, now: Millis) -> bool {
        let timeout = MAX_MISSED_HEARTBEATS * settings.heartbeat_interval;
        if now > self.controller_seen_at + timeout {
            self.controller = (self.controller + 1) % settings.controller_seeds();
        }
        now <= self.active_controller_seen_at + timeout
    }

    /// Sends a heartbeat to the controller.
    pub fn send_heartbeat(&mut self, heartbeat: BrokerHeartbeat) {
        self.send(self.controller, Message::Heartbeat(heartbeat));
    }

    /// Sends commands to the controller once, and expects no response.
    pub fn notify_controller(&mut self, commands: Vec<Command>) {
        self.send_request(0, commands);
    }

    /// Sends commands to the controller. They are retried until it responds or the request times out.
    pub fn call_controller(&mut self, commands: Vec<Command>, callback: C, now: Millis) {
        let number = self.requests.allocate();
        self.send_request(number, commands.clone());
        let deadline = now + CONTROLLER_TIMEOUT;
        let pending = PendingRequest {
            commands,
            deadline,
            callback,
        };
        self.pending.insert(number, pending);
    }

    /// Ends a request that the controller has answered. Returns its callback, unless it has ended before.
    pub fn complete_request(&mut self, number: i64) -> Option<C> {
        self.pending.remove(&number).map(|pending| pending.callback)
    }

    /// Resends the pending requests. Returns the callbacks of those that have timed out.
    pub fn retry_requests(&mut self, now: Millis) -> Vec<C> {
        let mut expired = Vec::new();
        for (number, pending) in std::mem::take(&mut self.pending) {
            if pending.deadline <= now {
                expired.push(pending.callback);
            } else {
                self.send_request(number, pending.commands.clone());
                self.pending.insert(number, pending);
            }
        }
        expired
    }

    fn send_request(&mut self, number: i64, commands: Vec<Command>) {
        self.send(
            self.controller,
            Message::Request(ControllerRequest { number, commands }),
        );
    }
}
