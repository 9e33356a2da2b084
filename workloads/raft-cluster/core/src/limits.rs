//! The limits on the work of one command or read.

/// Servers always use the defaults, because members with different limits would diverge. Tests and
/// the simulator lower them, so that a few keys reach them.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The history rows that one step of compaction purges.
    pub max_purge_rows: usize,
    /// Fewer rows are deleted one by one, because each range tombstone slows reads.
    pub min_range_delete_rows: usize,
    /// The leases that one tick ends or reschedules.
    pub max_tick_leases: usize,
    /// A page of history ends at the first revision beyond this many rows.
    pub max_page_rows: usize,
    /// The same in bytes.
    pub max_page_bytes: usize,
    /// The same for a read of the change feed, which delays the state machine.
    pub max_feed_changes: usize,
    /// The most that one revision deletes or replaces, by [`crate::delete_cost`]. Applying it takes
    /// about four times as much memory. It exceeds the cost of the largest record.
    pub max_delete_cost: usize,
    /// The most data that one revision deletes below [`crate::BOUNDED_DELETE_LEVEL`].
    pub max_delete_bytes: usize,
    /// While a disk is full, a revision that deletes more than this is compacted at once.
    pub max_full_disk_undo_bytes: usize,
    /// How many keys of the version index a scan holds in memory.
    pub index_page_keys: usize,
}

impl Limits {
    pub const DEFAULT: Self = Self {
        max_purge_rows: 16_384,
        min_range_delete_rows: 512,
        max_tick_leases: 1000,
        max_page_rows: 2048,
        max_page_bytes: 1 << 20,
        max_feed_changes: 1024,
        max_delete_cost: 16 << 20,
        max_delete_bytes: 256 << 20,
        max_full_disk_undo_bytes: 1 << 20,
        index_page_keys: 1024,
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}
