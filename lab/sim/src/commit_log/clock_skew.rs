//! Finds the records whose expiry a skewed clock can advance or delay. Only those are exempt.

use quorate_commit_log_core::PartitionId;
use quorate_kafka::Batch;

use super::state::World;

impl World {
    /// A new process compares the delete horizons in its logs with another clock.
    pub(super) fn note_new_clock(&mut self) {
        let now = self.now();
        if self.kind.parameters.clock_skew && self.kind.parameters.compacts {
            for log in self.kind.logs.values_mut() {
                log.clock_changed_at = now;
            }
        }
    }

    /// So does a follower that copies compacted batches.
    pub(super) fn note_copied_horizons(&mut self, id: PartitionId, batches: &[u8]) {
        let now = self.now();
        if self.kind.parameters.clock_skew
            && self.kind.parameters.compacts
            && Batch::all(batches).any(|it| it.header.delete_horizon().is_some())
            && let Some(log) = self.kind.logs.get_mut(&id)
        {
            log.clock_changed_at = now;
        }
    }

    /// Whether a partition may have a record from a clock that is ahead of its leader's.
    pub(super) fn has_future_timestamp(&self, topic: &str, index: i32) -> bool {
        self.kind.parameters.clock_skew
            && self.committed_log(topic, index).is_none_or(|log| {
                self.current_leader(topic, index).is_some_and(|at| {
                    let now = self.broker_time(at);
                    log.entries.iter().any(|it| it.timestamp > now)
                })
            })
    }
}
