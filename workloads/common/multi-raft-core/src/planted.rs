//! Planted (deliberately injected) bugs in the multi-Raft layer, which the simulator must detect. `quorate-raft` has its own.

quorate_planted::bugs! {
    /// A snapshot holds the state but not the sessions: a retry after it is applied again.
    SessionTableMissingFromSnapshot,
    /// A session's retry is applied again instead of getting the cached outcome.
    SessionRetryAppliedTwice,
    /// The applied index is written in a batch of its own, after what was applied.
    AppliedIndexNotAtomic,
    /// The log is compacted up to the applied index, even if the state is not durable.
    CompactsBeyondDurable,
    /// A snapshot is installed without the install marker.
    SnapshotInstallNotMarked,
    /// A forwarded command is sent twice under different request ids, as a careless retry would do.
    ForwardResent,
    /// Commands are stamped with the leader's local clock.
    SessionsByOwnClock,
    /// A stale read's bound counts from the ReadIndex response instead of the request.
    StalenessCountsFromResponse,
    /// A degraded leader never transfers leadership.
    DegradedLeaderStays,
    /// A degraded leader transfers to the most caught-up voter, even if that voter is degraded too.
    TransfersToDegradedPeer,
    /// A pending command is reported as refused when a snapshot covers its entry.
    CoveredIsRefused,
    /// The log is held for a follower only once its snapshot file is written. Under steady writes the
    /// file is outdated by then, so a new member receives snapshots for ever.
    LogNotHeldWhileSnapshotIsWritten,
    /// Proposals wait until their batch is full, however long that takes.
    BatchHasNoDeadline,
    /// Request IDs start at 0 in every process, so an old reply can match a new request.
    RequestIdsRestart,
    /// A cut of the log does not tell the state machine that entries may be lost.
    CutLogNotAnnounced,
    /// A cut of the log also drops the intact entries that the state lacks.
    CutLogDropsIntactEntries,
}
