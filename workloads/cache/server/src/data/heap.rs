//! Accounts for the holes that freed collections leave in the system allocator's heap.
//!
//! Evicting a collection does not lower the resident set size. If its hole were charged like other untracked memory, each eviction
//! would cause the next. Holes are therefore charged only in proportion to how far the process is above its limit.

use quorate_cache_core::MemoryUsage;

/// Holes are free until the process is 1/N above its limit.
const TOLERANCE_DIVISOR: u64 = 25;
/// The bytes charged per byte beyond that, so that all memory is charged at 9% above the limit.
const GAIN: u64 = 20;

#[derive(Debug, Default)]
pub struct HeapHoles {
    /// The most memory that collections have had. Holes cannot exceed what they have given up since.
    peak: u64,
}

impl HeapHoles {
    /// How much of the `unexplained` resident memory may be holes, and how much of that to charge.
    pub fn estimate(&mut self, usage: &MemoryUsage, unexplained: u64, resident: u64) -> (u64, u64) {
        self.peak = self.peak.max(usage.collections);
        let holes = unexplained.min(self.peak - usage.collections);
        let excess = resident.saturating_sub(usage.budget + usage.budget / TOLERANCE_DIVISOR);
        (holes, holes.min(GAIN * excess))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicting_collections_does_not_raise_the_charge() {
        let mut holes = HeapHoles::default();
        let mut charge = |collections: u64, resident| {
            let usage = MemoryUsage {
                budget: 1000,
                collections,
                ..MemoryUsage::default()
            };
            holes.estimate(&usage, 910 - collections, resident).1
        };
        assert_eq!([900, 800, 500].map(|left| charge(left, 1041)), [0, 20, 20]);
        assert_eq!(charge(100, 1090), 800);
    }
}
