//! The memory that a member may use, from which it sizes its caches and buffers.

/// A member's memory request or limit. Each cache or buffer takes a share of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    bytes: u64,
}

impl MemoryBudget {
    /// The budget of a member that is given none: the operator's default memory request.
    pub const DEFAULT_BYTES: u64 = 256 << 20;
    /// What a member uses besides its caches and buffers: the program, stacks and the allocator's free lists.
    pub const BASE_BYTES: u64 = 64 << 20;
    /// The least that caches and buffers share, so that a member with a very small request still runs.
    const MIN_SHARED_BYTES: u64 = 32 << 20;

    pub const fn new(bytes: u64) -> Self {
        MemoryBudget { bytes }
    }

    /// The whole budget.
    pub const fn bytes(self) -> u64 {
        self.bytes
    }

    /// The bytes of one cache or buffer, as a percentage of what the budget leaves after [`Self::BASE_BYTES`]. A member's
    /// percentages add up to at most 100.
    pub fn share(self, percent: u8) -> usize {
        assert!(percent <= 100, "a share is at most the whole budget");
        let shared = (self.bytes.saturating_sub(Self::BASE_BYTES)).max(Self::MIN_SHARED_BYTES);
        usize::try_from(shared / 100 * u64::from(percent)).unwrap_or(usize::MAX)
    }
}

impl Default for MemoryBudget {
    fn default() -> Self {
        MemoryBudget::new(Self::DEFAULT_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_leave_room_for_the_program() {
        let budget = MemoryBudget::new(MemoryBudget::BASE_BYTES + (400 << 20));
        assert_eq!(budget.share(25), 100 << 20);
    }

    #[test]
    fn a_budget_below_the_programs_own_use_still_has_shares() {
        assert!(MemoryBudget::new(1 << 20).share(25) > 7 << 20);
    }
}
