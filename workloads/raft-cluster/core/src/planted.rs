//! Planted (deliberately injected) bugs in the key-value store, which the simulator must detect.

quorate_planted::bugs! {
    /// A lease expires at its first deadline, although it was renewed.
    ExpiryIgnoresRenewal,
    /// A put without a lease leaves the key attached to its earlier lease.
    PutKeepsOldLease,
    /// A granted lease ends with its last key, like the lease of a `/kv` write.
    GrantedLeaseEndsWithLastKey,
    /// A new leader does not extend the leases.
    NoLeaseGrace,
    /// The lease clock counts the whole of a stall.
    LeaseClockCountsStalls,
    /// Compaction drops the events of the compacted revision, where a watch may still start.
    CompactionDropsLastEvents,
    /// A read at a past revision misses the keys that were deleted since.
    DeleteNotIndexed,
    /// The stored history returns a revision's events in key order.
    HistoryInKeyOrder,
}
