//! The state that all leases share, above all their clock.
//!
//! The lease clock is replicated, so deadlines survive restarts and elections. It follows the
//! group's clock, but only for [`MAX_TICK_GAP_MS`] after each tick. A leader proposes a tick only
//! when the preceding one has ended. So while keep-alives cannot commit, the clock stands still.

use quorate_store::StateError;

use crate::layout::LESSOR;
use crate::planted::planted;
use crate::store::Store;
use crate::table::{Rows, load, save};

/// The time between ticks while leases exist.
pub const TICK_INTERVAL_MS: u64 = 500;
/// The most lease time that passes between two ticks.
const MAX_TICK_GAP_MS: u64 = 2 * TICK_INTERVAL_MS;

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Lessor {
    /// The lease clock at the last tick.
    #[prost(uint64, tag = "1")]
    pub ticked_ms: u64,
    /// The group's clock at the last tick.
    #[prost(uint64, tag = "2")]
    group_ms: u64,
    /// The term of the last tick.
    #[prost(uint64, tag = "3")]
    pub term: u64,
    /// The lease clock at the first tick of that term.
    #[prost(uint64, tag = "4")]
    pub grace_start_ms: u64,
    /// The deadline index has nothing before this time. Scans start here, past the tombstones.
    #[prost(uint64, tag = "5")]
    pub swept_ms: u64,
    /// Whether the last tick left due leases for the next.
    #[prost(bool, tag = "6")]
    pub has_backlog: bool,
    /// The last generated lease ID.
    #[prost(int64, tag = "7")]
    pub last_id: i64,
}

impl Lessor {
    pub(crate) fn read(rows: &dyn Rows) -> Result<Self, StateError> {
        Ok(load(rows, LESSOR)?.unwrap_or_default())
    }

    pub(crate) fn write(&self, store: &mut Store<'_>) {
        save(store.table, LESSOR, self);
    }

    /// The lease clock at the current command.
    pub(crate) fn now_ms(&self, store: &Store<'_>) -> u64 {
        let passed = store.entry.clock_ms.checked_sub(self.group_ms);
        let passed = passed.expect("the group's clock never goes back");
        if planted!(LeaseClockCountsStalls) {
            return self.ticked_ms + passed;
        }
        self.ticked_ms + passed.min(MAX_TICK_GAP_MS)
    }

    pub(crate) fn tick(&mut self, store: &Store<'_>) {
        (self.ticked_ms, self.group_ms) = (self.now_ms(store), store.entry.clock_ms);
        if self.term != store.entry.term {
            (self.term, self.grace_start_ms) = (store.entry.term, self.ticked_ms);
        }
    }

    /// Continues the clock after a restore or an import, as if under a new leader.
    pub(crate) fn resume(store: &mut Store<'_>) -> Result<(), StateError> {
        let lessor = Self {
            group_ms: store.entry.clock_ms,
            term: 0,
            ..Self::read(store.table)?
        };
        lessor.write(store);
        Ok(())
    }
}
