//! The interface that every rate limiting algorithm implements.

use crate::{Micros, Quota};

/// Window boundaries closer than this are the same window. It exceeds any message delay, and replicated windows are far longer.
pub(super) const MAX_TRANSIT_TIME: Micros = 60_000_000;

/// The operations of every algorithm. The quota's limit and burst may change between calls; its algorithm and window do not.
/// Time never goes back.
pub(crate) trait CounterState {
    /// Advances to `now`. Call it before the other methods.
    fn advance(&mut self, quota: &Quota, now: Micros, log_capacity: &mut SlidingLogCapacity);
    /// The hits available now.
    fn remaining(&self, quota: &Quota, now: Micros) -> u32;
    /// Time until `cost` hits are available. `None` if `cost` exceeds the capacity.
    fn retry_after(&self, quota: &Quota, now: Micros, cost: u32) -> Option<Micros>;
    /// Consumes `cost` hits. They may exceed the remainder, for usage at other members or an overdraft.
    fn consume(
        &mut self,
        quota: &Quota,
        now: Micros,
        cost: u32,
        log_capacity: &mut SlidingLogCapacity,
    );
    /// Returns `cost` hits.
    fn refund(&mut self, quota: &Quota, cost: u32, log_capacity: &mut SlidingLogCapacity);
    /// When the full quota is available again.
    fn reset_at(&self, quota: &Quota) -> Micros;
}

/// The limit on the total number of entries in all sliding logs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlidingLogCapacity {
    pub(super) used: usize,
    pub(super) max: usize,
}

impl SlidingLogCapacity {
    pub fn new(max: usize) -> Self {
        Self { used: 0, max }
    }

    pub fn is_full(&self) -> bool {
        self.used >= self.max
    }

    pub fn is_empty(&self) -> bool {
        self.used == 0
    }
}
