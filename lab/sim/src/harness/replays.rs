//! Delivers old replies a second time, and checks that they change nothing.
//!
//! The network's duplicates arrive within milliseconds. A replay may arrive after every timeout,
//! or at a later process of the same node, when a newer request is waiting for its own reply.

use super::swarm::draw_size;
use super::world::{Kind, Phase, ProcessEvent, World};
use crate::queue::ms;

/// In a seed with replays, one in this many replies is replayed.
const REPLAY_INTERVAL: u32 = 16;

impl<K: Kind> World<K> {
    /// Called for each message that a process receives.
    pub(super) fn maybe_replay_later(&mut self, at: usize, from: usize, message: &K::Message) {
        if self.has_replays
            && self.phase == Phase::Faults
            && !self.is_scripted()
            && K::is_reply(message)
            && self.rng.u32(..REPLAY_INTERVAL) == 0
        {
            let max_millis = 2 * self.nemesis.longest_timeout / ms(1);
            let delay = ms(draw_size(&mut self.rng, max_millis as usize) as u64);
            let message = message.clone();
            let event = ProcessEvent::Replay { from, message };
            self.schedule(self.now() + delay, at, None, event);
        }
    }

    pub(super) fn replay(&mut self, at: usize, from: usize, message: K::Message) {
        // The liveness checks assume a network without faults.
        if self.phase != Phase::Faults {
            return;
        }
        self.counters.add("replies replayed");
        self.trace
            .event(self.queue.now(), &[106, at as u64, from as u64], || {
                format!("n-{at} <- n-{from}, replayed: {}", K::describe(&message))
            });
        let before = K::state_for_replay(self, at, &message);
        K::receive(self, at, from, message.clone());
        // A disk fault may have ended the process.
        if self.nodes[at].process.is_some() {
            assert_eq!(
                before,
                K::state_for_replay(self, at, &message),
                "replay: n-{at} is changed by the old reply {}",
                K::describe(&message)
            );
        }
    }
}
