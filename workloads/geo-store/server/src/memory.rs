//! Divides the member's memory budget among its caches and buffers.
//!
//! Memtables do not grow with the budget, because the volume's free-space reserve must hold them.

use crate::settings::{DEFAULT_CACHE_BYTES, MemberSettings};

/// The program, memtables, queues, connections and the least change log, with a margin.
const BASE_BYTES: u64 = 208 << 20;
/// The part of the spare memory that the caches take. The rest covers the allocator's overhead.
const CACHE_PERCENT: u64 = 65;
const CHANGE_LOG_PERCENT: u64 = 5;
const MIN_CHANGE_LOG_BYTES: u64 = 4 << 20;
/// Each page of a repair sorts a partition's change log, on the driver thread.
const MAX_CHANGE_LOG_BYTES: u64 = 64 << 20;

/// The sizes that follow the budget.
#[derive(Debug, PartialEq, Eq)]
pub struct MemorySizes {
    /// The row cache and the block cache together.
    pub cache_bytes: u64,
    pub change_log_bytes: u64,
}

impl MemorySizes {
    pub fn of(settings: &MemberSettings) -> Self {
        let budget = settings.common.memory_budget().bytes();
        Self::within(budget, settings.cache_bytes, settings.max_hint_bytes)
    }

    fn within(budget: u64, mut cache_bytes: u64, hint_bytes: u64) -> Self {
        let spare = budget.saturating_sub(BASE_BYTES + cache_bytes + hint_bytes);
        // The API server stores the default in every resource, so that value means "not set".
        if cache_bytes == DEFAULT_CACHE_BYTES {
            cache_bytes += spare / 100 * CACHE_PERCENT;
        }
        let change_log_bytes = MIN_CHANGE_LOG_BYTES + spare / 100 * CHANGE_LOG_PERCENT;
        Self {
            cache_bytes,
            change_log_bytes: change_log_bytes.min(MAX_CHANGE_LOG_BYTES),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_cache_grows_and_only_with_spare_memory() {
        // In MiB: the budget, `cacheSize` and `maxHintSize`; then the cache and the change log.
        for ([budget, cache, hints], expected) in [
            ([128, 32, 16], [32, 4]),
            ([256, 32, 16], [32, 4]),
            ([1024, 32, 16], [531, 42]),
            ([4096, 32, 16], [2527, 64]),
            ([1024, 32, 800], [32, 4]),
            ([4096, 8, 16], [8, 64]),
            ([1232, 1024, 16], [1024, 4]),
        ] {
            let sizes = MemorySizes::within(budget << 20, cache << 20, hints << 20);
            let found = [sizes.cache_bytes >> 20, sizes.change_log_bytes >> 20];
            assert_eq!(found, expected, "{budget} {cache} {hints}");
        }
    }
}
