//! Bounds on work: the cost of one step, and how often a lagging member is sent the same data.
//!
//! A step takes no simulated time, and CPU time is not deterministic. The cost of a step is therefore the bytes that it allocates.
//! That covers copies, reads and messages without any counter in the production code, but not a loop that allocates nothing.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::collections::BTreeMap;

use mimalloc::MiMalloc;

use super::{Kind, Phase, World};

/// How often a process may be sent one item while it catches up on a healthy network.
pub const MAX_COPIES: u64 = 32;

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
    static LARGEST_STEP: Cell<usize> = const { Cell::new(0) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

#[inline(always)]
fn count(bytes: usize) {
    ALLOCATED.with(|total| total.set(total.get().wrapping_add(bytes)));
}

// SAFETY: every call goes to `MiMalloc` unchanged. The counter has no destructor and allocates nothing.
#[expect(unsafe_code, reason = "an allocator has no safe interface")]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        unsafe { MiMalloc.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size.saturating_sub(layout.size()));
        unsafe { MiMalloc.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(pointer, layout) }
    }
}

/// Runs one step of production code. The seed fails if the step allocates more than [`Kind::max_step_bytes`].
pub fn metered<T>(step: impl FnOnce() -> T) -> T {
    let before = ALLOCATED.get();
    let result = step();
    LARGEST_STEP.set(LARGEST_STEP.get().max(ALLOCATED.get().wrapping_sub(before)));
    result
}

/// The work done since the faults ended.
pub(super) struct Work {
    /// By node, process generation, type of item and item.
    copies: BTreeMap<(usize, u64, &'static str, u64), u64>,
    has_caught_up: bool,
}

impl Work {
    pub fn new() -> Self {
        // An earlier seed on this thread may have failed in the middle of an event.
        LARGEST_STEP.set(0);
        Self {
            copies: BTreeMap::new(),
            has_caught_up: false,
        }
    }
}

impl<K: Kind> World<K> {
    /// Whether the faults have ended and a member may still lag.
    pub fn is_catching_up(&self) -> bool {
        self.phase == Phase::Healing && !self.network.has_message_faults && !self.work.has_caught_up
    }

    /// Counts an item of replicated data that is sent to a node, and fails the seed above [`MAX_COPIES`].
    pub fn count_copy(&mut self, to: usize, what: &'static str, item: u64) {
        if self.is_catching_up() {
            let copies = self
                .work
                .copies
                .entry((to, self.nodes[to].generation, what, item))
                .or_default();
            *copies += 1;

            assert!(
                *copies <= MAX_COPIES,
                "repeated work: n-{to} is sent {what} {item} {copies} times"
            );
        }
    }

    /// Describes a member that has not caught up although the faults have ended.
    pub(super) fn lagging(&mut self) -> Option<String> {
        if !self.is_catching_up() {
            return None;
        }
        let lagging = self.lagging_member().or_else(|| K::lagging(self));
        self.work.has_caught_up = lagging.is_none();
        lagging.map(|what| format!("under load, {what}"))
    }

    pub(super) fn check_step_cost(&self) {
        let (bytes, max) = (LARGEST_STEP.take(), self.kind.max_step_bytes());

        assert!(
            bytes <= max,
            "unbounded work: one step allocates {bytes} bytes, and the limit is {max}"
        );
    }
}
