//! Checks the bounds on work: the cost of a step, repeated copies, and catching up under load.

use super::work::LARGEST_STEP;
use super::world::{Kind, Phase, World};

/// How often a process may be sent one item while it catches up on a healthy network.
pub const MAX_COPIES: u64 = 32;

impl<K: Kind> World<K> {
    /// Whether the faults have ended and a member may still lag.
    pub fn is_catching_up(&self) -> bool {
        self.phase == Phase::Healing && !self.network.has_message_faults && !self.work.has_caught_up
    }

    /// Counts an item of replicated data that is sent to a node, and fails the seed above [`MAX_COPIES`].
    pub fn count_copy(&mut self, to: usize, what: &'static str, item: u64) {
        // The bound is calibrated for the load of random seeds.
        if self.is_catching_up() && !self.is_scripted() {
            let copies = self
                .work
                .copies
                .entry((to, self.nodes[to].generation, what, item))
                .or_default();
            *copies += 1;

            assert!(
                *copies <= MAX_COPIES,
                "repeated work: n-{to} is sent {what} {item} {copies} times"
            );
        }
    }

    /// Describes a member that has not caught up although the faults have ended.
    pub(super) fn lagging(&mut self) -> Option<String> {
        if !self.is_catching_up() {
            return None;
        }
        let lagging = self.lagging_member().or_else(|| K::lagging(self));
        self.work.has_caught_up = lagging.is_none();
        lagging.map(|what| format!("under load, {what}"))
    }

    pub(super) fn check_step_cost(&self) {
        let (bytes, max) = (LARGEST_STEP.take(), self.kind.max_step_bytes());

        assert!(
            bytes <= max,
            "unbounded work: one step allocates {bytes} bytes, and the limit is {max}"
        );
    }
}
