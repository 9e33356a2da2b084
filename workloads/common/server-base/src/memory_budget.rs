//! The memory that a member may use, from which it sizes its caches and buffers.

use std::path::Path;
use std::sync::LazyLock;

/// The memory limit of the container, if it has one.
static CONTAINER_LIMIT: LazyLock<Option<u64>> =
    LazyLock::new(|| cgroup_limit(Path::new("/sys/fs/cgroup")));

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

    /// The budget, lowered to the container's memory limit. All pods of a StatefulSet read one
    /// file, so a container that restarts during a rollout finds the budget of the next revision.
    #[must_use]
    pub fn within_container_limit(self) -> Self {
        MemoryBudget::new(CONTAINER_LIMIT.map_or(self.bytes, |limit| limit.min(self.bytes)))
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

/// Reads the limit of cgroup v2 or v1. Without a limit, v2 has the word `max`.
fn cgroup_limit(root: &Path) -> Option<u64> {
    let read = |file| std::fs::read_to_string(root.join(file)).ok();
    let text = read("memory.max").or_else(|| read("memory/memory.limit_in_bytes"))?;
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cgroup_has_a_limit_only_if_its_file_has_a_number() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(cgroup_limit(root.path()), None);
        for (text, limit) in [("max\n", None), ("4096\n", Some(4096))] {
            std::fs::write(root.path().join("memory.max"), text).unwrap();
            assert_eq!(cgroup_limit(root.path()), limit);
        }
    }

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
