//! Schedules active defragmentation of the heap, and returns its free pages to the kernel.

use std::time::{Duration, Instant};

use quorate_cache_core::{DefragCursor, Engine, MemoryUsage};

/// A pass starts when holes take 1/N of the budget.
const HOLES_DIVISOR: u64 = 32;
/// Some holes cannot be closed. After this many passes, the next waits until collections have grown or shrunk by as much.
const MAX_PASSES: u8 = 6;
/// How long the event loop defragments at a time.
const TIME_SLICE: Duration = Duration::from_millis(2);
/// It then serves clients for this many times as long.
const PAUSE_FACTOR: u32 = 3;

#[derive(Debug, Default)]
pub struct Defragmenter {
    pass: Option<DefragCursor>,
    /// The passes since collections had `collection_bytes`.
    passes: u8,
    collection_bytes: u64,
    paused_until: Option<Instant>,
}

impl Defragmenter {
    /// Whether a pass is in progress.
    pub fn is_active(&self) -> bool {
        self.pass.is_some()
    }

    /// Starts a pass if the heap has too many bytes in `holes`, and works on it for one time slice.
    pub fn run(&mut self, engine: &mut Engine, holes: u64) {
        if !self.is_active() && self.admit_pass(&engine.memory_usage(), holes) {
            self.pass = Some(DefragCursor::default());
        }
        let started = Instant::now();
        if self.paused_until.is_some_and(|until| started < until) {
            return;
        }
        while let Some(cursor) = &mut self.pass
            && started.elapsed() < TIME_SLICE
        {
            if !engine.defragment_heap(cursor) {
                self.pass = None;
                trim_heap();
            }
            self.paused_until = Some(Instant::now() + started.elapsed() * PAUSE_FACTOR);
        }
    }

    fn admit_pass(&mut self, usage: &MemoryUsage, holes: u64) -> bool {
        let threshold = usage.budget / HOLES_DIVISOR;
        if usage.collections.abs_diff(self.collection_bytes) > threshold {
            (self.passes, self.collection_bytes) = (0, usage.collections);
        }
        let is_due = holes > threshold && self.passes < MAX_PASSES;
        self.passes += u8::from(is_due);
        is_due
    }
}

/// On its own, glibc returns only the end of a heap to the kernel.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "neither std nor rustix wraps malloc_trim")]
fn trim_heap() {
    // SAFETY: This is the signature in malloc.h. The function is thread-safe and has no preconditions.
    unsafe extern "C" {
        safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    malloc_trim(0);
}

#[cfg(not(target_env = "gnu"))]
fn trim_heap() {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_that_stay_cause_a_bounded_number_of_passes() {
        let mut defragmenter = Defragmenter::default();
        let passes = [(900, 10), (900, 100), (890, 100), (800, 100)].map(|(collections, holes)| {
            let usage = MemoryUsage {
                budget: 1000,
                collections,
                ..MemoryUsage::default()
            };
            (0..100)
                .filter(|_| defragmenter.admit_pass(&usage, holes))
                .count() as u8
        });
        assert_eq!(passes, [0, MAX_PASSES, 0, MAX_PASSES]);
    }
}
