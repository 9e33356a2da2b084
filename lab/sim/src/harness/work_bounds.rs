//! Checks the bounds on work: the cost of a step, repeated copies, and catching up under load.

use super::work::LARGEST_STEP;
use super::world::{Kind, Phase, World};

/// How often a process may be sent one item while it catches up on a healthy network.
pub const MAX_COPIES: u64 = 32;

/// How often a bulk transfer to a process may begin on a healthy network. The first one may come
/// from a member that the faults have deposed.
const MAX_TRANSFERS: u64 = 3;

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

    /// Counts the start of a bulk transfer to a node, and fails the seed above [`MAX_TRANSFERS`].
    /// `item` names what is copied, such as a shard, and not its version.
    pub fn count_transfer(&mut self, to: usize, what: &'static str, item: u64) {
        if self.is_catching_up() && !self.is_scripted() {
            self.counters.add("transfers during recovery");
            let key = (to, self.nodes[to].generation, what, item);
            let transfers = self.work.transfers.entry(key).or_default();
            *transfers += 1;

            assert!(
                *transfers <= MAX_TRANSFERS,
                "repeated work: the transfer of {what} {item} to n-{to} begins {transfers} times"
            );
        }
    }

    /// Counts the bytes of a bulk transfer to a node, and fails the seed above
    /// [`Kind::max_recovery_bytes`]. The harness calls it for the messages that it carries.
    pub fn count_transfer_bytes(&mut self, to: usize, bytes: u64) {
        if bytes > 0 && self.is_catching_up() && !self.is_scripted() {
            let max = K::max_recovery_bytes(self, to);
            let total = self.work.transfer_bytes.entry(to).or_default();
            *total += bytes;

            assert!(
                *total <= max,
                "repeated work: n-{to} is sent {total} bytes to recover, and the limit is {max}"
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
