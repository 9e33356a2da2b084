//! Divides the member's memory budget among its caches and buffers.
//!
//! Memtables do not grow with the budget, because the volume's free-space reserve must hold them.

use quorate_geo_store_core::redis::ScriptLimits;
use quorate_server_base::client_memory::Limits;
use quorate_server_base::memory_budget::MemoryBudget;

use crate::settings::MemberSettings;

/// The least that the caches get if their size is not set.
const MIN_DERIVED_CACHE_BYTES: u64 = 32 << 20;
/// Caches without a set size get this share, less [`FIXED_BYTES`] and the hints.
const CACHE_PERCENT: u8 = 50;
/// The memtables and the driver's queues.
const FIXED_BYTES: u64 = 48 << 20;
/// A reply must fit one message between members.
const MAX_SCRIPT_REPLY_BYTES: usize = 512 << 20;
/// The row cache borrows free memory only up to this part of the budget. The rest covers what the
/// member allocates between two ticks, and the kernel's socket buffers and page cache. It also keeps
/// a canary well below the 90% of its limit at which the operator rolls it back.
const MAX_RESIDENT_PERCENT: u64 = 80;
/// The redo log bounds the dirty rows, so a larger write-back cache would only hold clean ones.
const MAX_WRITE_BACK_BYTES: u64 = 48 << 20;
/// A block of 4 KiB has one index entry, and a row has 10 bits of filter. The upper levels add a third.
const STORED_BYTES_PER_INDEX_BYTE: u64 = 100;
const FILTER_BYTES: u64 = 2;
/// The block cache grows only to this fraction of the resident size, because it cannot give memory
/// back.
const MAX_BLOCK_CACHE_PART: u64 = 6;
const CHANGE_LOG_PERCENT: u8 = 2;
const MIN_CHANGE_LOG_BYTES: u64 = 4 << 20;
/// Each page of a repair sorts a partition's change log, on the driver thread.
const MAX_CHANGE_LOG_BYTES: u64 = 64 << 20;

/// The sizes that follow the budget.
#[derive(Debug, PartialEq, Eq)]
pub struct MemorySizes {
    /// What the row caches and the block cache can always use together.
    pub cache_bytes: u64,
    /// The resident size of the process up to which the row cache borrows memory.
    max_resident_bytes: u64,
    pub change_log_bytes: u64,
    pub clients: Limits,
    /// A large script takes the memory of the read cache, and what the clients leave unused.
    pub scripts: ScriptLimits,
}

impl MemorySizes {
    pub fn of(settings: &MemberSettings) -> Self {
        let budget = settings.common.memory_budget().bytes();
        Self::within(budget, settings.cache_bytes, settings.max_hint_bytes)
    }

    fn within(bytes: u64, exact_cache_bytes: Option<u64>, hint_bytes: u64) -> Self {
        // The operator adds a larger cache to the request, so it is not there to be shared.
        let added = exact_cache_bytes.map_or(0, |it| it.saturating_sub(MIN_DERIVED_CACHE_BYTES));
        let budget = MemoryBudget::new(bytes.saturating_sub(added));
        let (cache_bytes, max_resident_bytes) = match exact_cache_bytes {
            Some(exact) => (exact, 0),
            None => {
                let share = budget.share(CACHE_PERCENT) as u64;
                let spare = share.saturating_sub(FIXED_BYTES + hint_bytes);
                (
                    spare.max(MIN_DERIVED_CACHE_BYTES),
                    bytes / 100 * MAX_RESIDENT_PERCENT,
                )
            }
        };
        let change_log_bytes = budget.share(CHANGE_LOG_PERCENT) as u64;
        let least = ScriptLimits::MIN;
        Self {
            cache_bytes,
            max_resident_bytes,
            change_log_bytes: change_log_bytes.clamp(MIN_CHANGE_LOG_BYTES, MAX_CHANGE_LOG_BYTES),
            clients: Limits {
                // Subscribers may take half of it.
                replies: budget.share(20),
                ..Limits::new(budget)
            },
            // A step holds about four copies of its writes and of its reply.
            scripts: ScriptLimits {
                heap_bytes: budget.share(12).max(least.heap_bytes),
                reply_bytes: budget
                    .share(6)
                    .clamp(least.reply_bytes, MAX_SCRIPT_REPLY_BYTES),
                write_bytes: budget.share(14).max(least.write_bytes),
            },
        }
    }

    /// The limit of the block cache for a store of this size. Every read that misses the row caches
    /// needs index and filter blocks, so it grows to hold them.
    pub fn block_cache_bytes(&self, rows: u64, stored_bytes: u64) -> u64 {
        let index_and_filters = stored_bytes / STORED_BYTES_PER_INDEX_BYTE + rows * FILTER_BYTES;
        let borrowed = index_and_filters.min(self.max_resident_bytes / MAX_BLOCK_CACHE_PART);
        borrowed.max(self.cache_bytes / 3)
    }

    /// The limit of the write-back cache, which comes out of the rows' part.
    pub fn write_back_bytes(&self) -> u64 {
        // A read cache that cannot borrow needs room that rows written long ago do not take.
        let is_exact = self.max_resident_bytes == 0;
        let share = if is_exact { 2 } else { 1 };
        (self.row_bytes() / share).min(MAX_WRITE_BACK_BYTES)
    }

    /// The limit of the read cache, given the use of the write-back cache and that of everything
    /// but the read cache. The budget is sized for backups, repairs and full hints at once, so most
    /// of it is usually free.
    pub fn read_cache_bytes(&self, write_back_bytes: u64, other_resident_bytes: u64) -> u64 {
        let own = self.row_bytes().saturating_sub(write_back_bytes);
        own.max(self.max_resident_bytes.saturating_sub(other_resident_bytes))
    }

    fn row_bytes(&self) -> u64 {
        self.cache_bytes / 3 * 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The arguments are in MiB.
    fn sizes(budget: u64, cache: Option<u64>, hints: u64) -> MemorySizes {
        MemorySizes::within(budget << 20, cache.map(|it| it << 20), hints << 20)
    }

    #[test]
    fn a_read_cache_without_a_size_borrows_free_memory_and_returns_it() {
        // In MiB: `cacheSize`, the write-back cache and the rest of the process; then the limit.
        for (cache, [write_back, other], expected) in [
            (None, [0, 60], 144),
            (None, [20, 180], 24),
            (None, [0, 250], 21),
            (None, [21, 250], 0),
            (Some(32), [0, 60], 21),
            (Some(24), [6, 60], 10),
        ] {
            let sizes = sizes(256, cache, 16);
            let limit = sizes.read_cache_bytes(write_back << 20, other << 20);
            assert_eq!(limit >> 20, expected, "{cache:?} {write_back} {other}");
        }
    }

    #[test]
    fn a_block_cache_without_a_size_grows_with_the_store_up_to_a_bound() {
        // In MiB: `cacheSize` and the store, of 1 KiB rows; then the limit.
        for (cache, stored, expected) in [
            (None, 100, 10),
            (None, 2000, 23),
            (None, 50_000, 34),
            (Some(32), 50_000, 10),
            (Some(24), 50_000, 8),
        ] {
            let sizes = sizes(256, cache, 16);
            let limit = sizes.block_cache_bytes(stored << 10, stored << 20);
            assert_eq!(limit >> 20, expected, "{cache:?} {stored}");
        }
    }

    #[test]
    fn only_a_cache_without_a_size_grows_and_only_with_spare_memory() {
        // In MiB: the budget, `cacheSize` and `maxHintSize`; then the cache and the change log.
        for (budget, cache, hints, expected) in [
            (128, None, 16, [32, 4]),
            (256, None, 16, [32, 4]),
            (1024, None, 16, [415, 19]),
            (4096, None, 16, [1951, 64]),
            (1024, None, 800, [32, 19]),
            (4096, Some(8), 16, [8, 64]),
            (8192, Some(32), 16, [32, 64]),
            (1232, Some(1024), 16, [1024, 4]),
        ] {
            let sizes = sizes(budget, cache, hints);
            let found = [sizes.cache_bytes >> 20, sizes.change_log_bytes >> 20];
            assert_eq!(found, expected, "{budget} {cache:?} {hints}");
        }
    }
}
