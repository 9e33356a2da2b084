//! Divides a member's memory budget among its caches and buffers.
//!
//! | Use | Percent |
//! |---|---|
//! | block cache | 10 |
//! | row cache | 3 |
//! | three memtables | 12 |
//! | the Raft log between two compactions | 12 |
//! | entries that a follower has yet to apply | 10 |
//! | the watch feed | 6 |
//! | connections | 20 |
//! | requests | 6 |
//! | replies and watch events | 12 |
//!
//! The rest is for the copies of a request in the log and the store, the entries kept after a
//! compaction, and the chunks of a snapshot.

use quorate_server_base::client_memory::Limits;
use quorate_server_base::memory_budget::MemoryBudget;
use quorate_wire::raft_cluster::COMPACT_AFTER_BYTES;

/// Room for the largest command, which is a step of an import.
const MIN_PENDING_COMMAND_BYTES: usize = 16 << 20;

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
    clients: Limits,
}

impl MemoryPlan {
    pub fn new(budget: MemoryBudget) -> Self {
        Self {
            block_cache: budget.share(10),
            // Each purge of the history visits every cached row, on the thread that applies writes.
            row_cache: budget.share(3).min(32 << 20),
            // A nearly full volume must still have room for all memtables.
            write_buffer: budget.share(4).min(16 << 20),
            unapplied_entries: budget.share(10),
            watch_feed: budget.share(6),
            log: budget.share(12),
            clients: Limits {
                requests: budget.share(6),
                ..Limits::new(budget)
            },
        }
    }

    /// The memory for clients, which both APIs share.
    pub fn clients(&self, max_pending_bytes: usize) -> Limits {
        Limits {
            requests: self.clients.requests.min(max_pending_bytes),
            replies: self.clients.replies.min(max_pending_bytes),
            ..self.clients
        }
    }

    /// The limit on commands that wait for the group. They outlive the reservation of a client
    /// that gives up, as all clients do while there is no quorum.
    pub fn pending_commands(&self) -> usize {
        (2 * self.clients.requests).max(MIN_PENDING_COMMAND_BYTES)
    }

    /// The log size that triggers compaction. Without a setting it follows the budget.
    pub fn compact_after_bytes(&self, setting: Option<u64>) -> u64 {
        setting.unwrap_or((self.log as u64).min(COMPACT_AFTER_BYTES.default as u64))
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
        assert!(large.block_cache > 400 * MIB && large.row_cache == 32 * MIB);
    }

    #[test]
    fn the_log_size_follows_the_budget_unless_it_is_set() {
        let small = MemoryPlan::new(MemoryBudget::default());
        assert_eq!(small.compact_after_bytes(None) >> 20, 23);
        assert_eq!(small.compact_after_bytes(Some(64 << 20)), 64 << 20);
        assert_eq!(small.compact_after_bytes(Some(100 << 20)), 100 << 20);
        let large = MemoryPlan::new(MemoryBudget::new(1 << 30));
        assert_eq!(large.compact_after_bytes(None), 64 << 20);
    }
}
