//! Divides a scheduler's memory budget.
//!
//! The share of unfinished jobs overlaps the others. Most of it is used only while one large batch
//! is applied, and it includes that batch's part of the memtables.

use quorate_rocks::RocksOptions;
use quorate_server_base::client_memory::Limits;
use quorate_server_base::memory_budget::MemoryBudget;

/// The finished jobs in memory lengthen a takeover, so a larger budget adds none beyond this.
const MAX_RECENT_BYTES: usize = 64 << 20;
/// A larger memtable would only lengthen the flush before each compaction of the Raft log.
const MAX_WRITE_BUFFER_BYTES: usize = 32 << 20;

/// The share for requests includes the buffers of file uploads.
pub(super) fn client_limits(budget: MemoryBudget) -> Limits {
    Limits {
        connections: budget.share(12),
        requests: budget.share(16),
        replies: budget.share(12),
    }
}

/// The memory of all unfinished jobs, and of a batch that rewrites them.
pub(super) fn unfinished_bytes(budget: MemoryBudget) -> usize {
    budget.share(75)
}

/// The memory of the leader's most recently finished jobs. Older ones are only on disk.
pub(super) fn recent_bytes(budget: MemoryBudget) -> usize {
    budget.share(12).min(MAX_RECENT_BYTES)
}

/// The Raft log makes the state durable. The block cache serves reads of logs and of the archive.
pub(super) fn rocks_options(budget: MemoryBudget) -> RocksOptions {
    RocksOptions {
        block_cache_bytes: budget.share(4),
        // Up to three memtables exist at once.
        write_buffer_bytes: budget.share(8).min(MAX_WRITE_BUFFER_BYTES),
        max_open_files: 128,
        write_ahead_log: false,
    }
}
