//! Divides a member's memory budget among its caches and buffers.
//!
//! | Use | Percent |
//! |---|---|
//! | block cache | 16 |
//! | row cache | 4 |
//! | three memtables | 12 |
//! | the Raft log between two compactions | 20 |
//! | entries that a follower has yet to apply | 12 |
//! | the watch feed | 8 |
//!
//! The rest is for requests in flight, the entries kept after a compaction, and the chunks of a snapshot.

use quorate_server_base::memory_budget::MemoryBudget;
use quorate_wire::raft_cluster::COMPACT_AFTER_BYTES;

/// The sizes of a member's caches and buffers, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct MemoryPlan {
    pub block_cache: usize,
    /// A write reads the record that it replaces. This cache saves that lookup for frequently written keys.
    pub row_cache: usize,
    /// The size of one memtable.
    pub write_buffer: usize,
    pub unapplied_entries: usize,
    /// The recent changes for watchers, while the store keeps no history.
    pub watch_feed: usize,
    log: usize,
}

impl MemoryPlan {
    pub fn new(budget: MemoryBudget) -> Self {
        Self {
            block_cache: budget.share(16),
            // Each purge of the history visits every cached row, on the thread that applies writes.
            row_cache: budget.share(4).min(32 << 20),
            // A nearly full volume must still have room for all memtables.
            write_buffer: budget.share(4).min(16 << 20),
            unapplied_entries: budget.share(12),
            watch_feed: budget.share(8),
            log: budget.share(20),
        }
    }

    /// The log size that triggers compaction. The default yields to the budget; any other setting does not.
    pub fn compact_after_bytes(&self, setting: u64) -> u64 {
        if setting == COMPACT_AFTER_BYTES.default as u64 {
            setting.min(self.log as u64)
        } else {
            setting
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn caches_grow_with_the_budget_from_their_released_sizes() {
        let small = MemoryPlan::new(MemoryBudget::default());
        assert!(small.block_cache <= 32 * MIB && small.watch_feed <= 16 * MIB);
        assert!(small.row_cache <= 8 * MIB && small.write_buffer <= 8 * MIB);
        let large = MemoryPlan::new(MemoryBudget::new(4 << 30));
        assert!(large.block_cache > 600 * MIB && large.row_cache == 32 * MIB);
    }

    #[test]
    fn only_the_default_log_size_yields_to_the_budget() {
        let small = MemoryPlan::new(MemoryBudget::default());
        assert_eq!(small.compact_after_bytes(64 << 20) >> 20, 38);
        assert_eq!(small.compact_after_bytes(100 << 20), 100 << 20);
        let large = MemoryPlan::new(MemoryBudget::new(1 << 30));
        assert_eq!(large.compact_after_bytes(64 << 20), 64 << 20);
    }
}
