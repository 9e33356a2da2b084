//! The division of a member's memory budget.
//!
//! The shares are per member, however many ranges it has. Those of the clients are rarely
//! full together, which leaves room for the copies of a request in messages and write batches.

use quorate_server_base::client_memory::Limits;
use quorate_server_base::memory_budget::MemoryBudget;

/// A store holds up to three memtables. Larger ones could not be flushed on a full disk.
const MAX_MEMTABLE_BYTES: usize = 16 << 20;

/// The sizes of the caches and buffers in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryShares {
    pub block_cache: usize,
    pub memtable: usize,
    /// Every command reads its range's state and the rows that it replaces.
    pub row_cache: usize,
    /// The in-memory Raft logs of all ranges together.
    pub raft_logs: usize,
    pub pending_block_cache: usize,
    pub pending_memtable: usize,
    pub pending_index: usize,
    pub hints: usize,
    pub clients: Limits,
    /// The requests that wait at this member's replicas. Other members send most of them.
    pub queued_requests: usize,
    /// The largest parsed DynamoDB request. One that exceeds the memory for requests runs alone.
    pub parsed_request: usize,
}

impl MemoryShares {
    pub fn new(budget: MemoryBudget) -> Self {
        Self {
            block_cache: budget.share(12),
            memtable: budget.share(4).min(MAX_MEMTABLE_BYTES),
            row_cache: budget.share(3),
            raft_logs: budget.share(8),
            pending_block_cache: budget.share(1),
            pending_memtable: budget.share(2).min(MAX_MEMTABLE_BYTES / 2),
            pending_index: budget.share(8),
            hints: budget.share(5),
            clients: Limits {
                replies: budget.share(16),
                ..Limits::new(budget)
            },
            queued_requests: budget.share(16),
            parsed_request: budget.share(50),
        }
    }
}
