//! Planted (deliberately injected) bugs that the GeoStore simulator must find.

quorate_planted::bugs! {
    /// A restarted member keeps its actor ID, and reuses dots after a restore (riak_kv 679).
    ReusesActor,
    /// A version vector advances over a missing delta (Akka 22188).
    IgnoresDeltaGap,
    /// A replayed hint brings back an entry whose tombstone was pruned (ScyllaDB 23712).
    ResurrectsPruned,
    /// Anti-entropy keeps entries that the peer has deleted and pruned.
    KeepsPrunedEntries,
    /// A delete also removes later updates by the same actor.
    DeletesUnobserved,
    /// A deleted counter's earlier increments return with a concurrent increment (Riak's map).
    ForgetsCounterReset,
    /// The stability frontier leaves out unreachable members.
    IgnoresAbsentMembers,
    /// A quorum write is acknowledged after the local write.
    AcknowledgesEarly,
    /// A request does not wait for its session's dependencies.
    IgnoresSession,
    /// A leaving member drops its partitions before the new replicas have them.
    DropsBeforeHandoff,
    /// Maintenance deletes a key as soon as it has expired by the local clock.
    ExpiresUnconfirmed,
    /// A write to an expired key deletes contents that another replica may have renewed.
    DeletesExpiredOnWrite,
    /// Every write sets the expiry that it observed again.
    ReassertsExpiry,
    /// A write that needs several regions is acknowledged by its own.
    SkipsOtherRegions,
    /// A record of the redo log is retired, and its rows are not written back.
    SkipsWriteBack,
    /// An idle redo log is truncated in one batch, and its rows are written back in the next.
    TruncatesBeforeWriteBack,
    /// A write that bypasses the redo log leaves the row's earlier records in force.
    SkipsCancellation,
    /// Writes are deferred in a store that a release without the redo log would open.
    DefersBeforeUpgrade,
    /// A batch with deferred writes is not fsynced.
    SkipsFsyncOfLog,
    /// A replica that has missed some updates pulls whole Merkle leaves (ScyllaDB 2299).
    PullsWholeLeaves,
    /// A replica adopts its peer's version although it has missed a delete that is pruned.
    IgnoresPrunedDeletes,
    /// An exchange starts over when a client's write changes the source's version.
    RestartsExchangeOnWrite,
    /// A response completes a barrier that it does not answer.
    IgnoresBarrierId,
}
