//! The gauges and counters of eventual replication.

use quorate_replication::HintQueue;

use super::Eventual;

/// One member's backlog, and its counters since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventualStats {
    /// Gauge: writes that are not in this member's committed state yet.
    pub pending_writes: u64,
    /// Gauge: the memory of the index of pending writes.
    pub index_bytes: u64,
    /// Gauge: writes that a replica has not acknowledged yet.
    pub hints: u64,
    /// Gauge: the memory of those hints.
    pub hint_bytes: u64,
    /// Hints that were dropped for their age or size.
    pub dropped_hints: u64,
    /// Writes that lost on this replica to an eventual write that had not observed them.
    pub conflicts: u64,
    /// Writes that reached this replica after a higher stamp was committed.
    pub late_writes: u64,
    /// Writes that a read sent to a stale replica.
    pub read_repairs: u64,
    /// Writes that were sent to a replica with a different Merkle tree.
    pub anti_entropy_repairs: u64,
}

impl Eventual {
    /// The current gauges and counters.
    pub fn stats(&self) -> EventualStats {
        let numbers = self.hints.values().map(HintQueue::pending);
        EventualStats {
            pending_writes: self.pending.unfolded_count() as u64,
            index_bytes: self.pending.index_bytes() as u64,
            hints: numbers.map(|numbers| numbers.end - numbers.start).sum(),
            hint_bytes: self.hints.values().map(|queue| queue.bytes() as u64).sum(),
            ..self.stats
        }
    }
}
