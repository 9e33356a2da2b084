//! Delivers messages, and says what a reply must not change when it arrives again.

use quorate_geo_store_core::node::{Input, MessageKind, TICK_INTERVAL};

use super::state::{Delivery, Message, World};

impl World {
    pub(super) fn deliver(&mut self, at: usize, from: usize, message: Message) {
        let generation = self.nodes[at].generation;
        let process = self.nodes[at].process.as_mut().expect("it runs");
        let is_ahead = !(message.summary.moved - process.node.replica().moved()).is_empty();
        let delivery = Delivery {
            generation,
            ticks: process.ticks,
            is_ignored: is_ahead || !self.kind.has_address(at, process.revision, from),
        };
        let mut max_commit_delay = self.kind.parameters.max_commit_delay;
        if message.first_delivery.set(delivery).is_err() {
            // A commit also runs the parked requests, which is no effect of the replay.
            max_commit_delay = max_commit_delay.max(1);
        }
        self.step_within(at, Input::Message(message.bytes), max_commit_delay);
    }

    /// The replica, and the progress of everything that waits for a peer.
    pub(super) fn state_for_replay(&mut self, at: usize, reply: &Message) -> String {
        let first = reply
            .first_delivery
            .get()
            .expect("only a delivered reply is replayed");
        let is_same_process = first.generation == self.nodes[at].generation;
        let process = self.nodes[at].process.as_mut().expect("it runs");
        // A quorum read repeats its request with the same ID, so it may take an earlier response
        // until a tick finds that it has timed out.
        let waited = TICK_INTERVAL * process.ticks.saturating_sub(first.ticks + 1);
        let may_be_reading = reply.summary.kind == MessageKind::ReadResponse
            && waited <= self.kind.parameters.request_timeout;
        if is_same_process && (first.is_ignored || may_be_reading) {
            return String::new();
        }
        self.counters.add("states compared around a replay");
        let replica = process.node.replica();
        let partitions = Vec::from_iter((0..self.kind.parameters.layout.partitions()).map(|it| {
            (
                replica.version(it),
                replica.pruned(it),
                replica.tree(it).root(),
            )
        }));
        let data = format!("{partitions:?}");
        // An acknowledgement that arrived before an earlier batch's was ignored, and is still true.
        if is_same_process && reply.summary.kind == MessageKind::DeltasAck {
            return data;
        }
        format!("{data}, {}", process.node.describe_progress())
    }
}
