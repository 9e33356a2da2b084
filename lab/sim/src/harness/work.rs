//! Bounds on work: the cost of one step, and how often a lagging member is sent the same data.
//!
//! A step takes no simulated time, and CPU time is not deterministic. The cost of a step is therefore the bytes that it allocates.
//! That covers copies, reads and messages without any counter in the production code, but not a loop that allocates nothing.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::collections::BTreeMap;

use mimalloc::MiMalloc;

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
    pub(super) static LARGEST_STEP: Cell<usize> = const { Cell::new(0) };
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

/// Runs one step of production code. The seed fails if the step allocates more than `Kind::max_step_bytes`.
pub fn metered<T>(step: impl FnOnce() -> T) -> T {
    let before = ALLOCATED.get();
    let result = step();
    LARGEST_STEP.set(LARGEST_STEP.get().max(ALLOCATED.get().wrapping_sub(before)));
    result
}

/// The work done since the faults ended.
pub(super) struct Work {
    /// By node, process generation, type of item and item.
    pub(super) copies: BTreeMap<(usize, u64, &'static str, u64), u64>,
    /// Bulk transfers that have begun, with the same key.
    pub(super) transfers: BTreeMap<(usize, u64, &'static str, u64), u64>,
    /// The bytes of bulk transfers, by receiving node.
    pub(super) transfer_bytes: BTreeMap<usize, u64>,
    pub(super) has_caught_up: bool,
}

impl Work {
    pub fn new() -> Self {
        // An earlier seed on this thread may have failed in the middle of an event.
        LARGEST_STEP.set(0);
        Self {
            copies: BTreeMap::new(),
            transfers: BTreeMap::new(),
            transfer_bytes: BTreeMap::new(),
            has_caught_up: false,
        }
    }
}
