//! Planted (deliberately injected) bugs in the KvStore, which the simulator must detect.

quorate_planted::bugs! {
    /// A retried write is applied again.
    RetryAppliedTwice,
    /// A range accepts requests for keys that a split has moved away.
    BoundsNotChecked,
    /// A range that is frozen for a merge still accepts requests.
    FrozenRangeServes,
    /// A transaction keeps its intents while it waits for a merge, which may wait for them.
    IntentsWaitForMerge,
    /// A strong read returns the value under a transaction's intent.
    ReadIgnoresIntent,
    /// An atomic read across ranges returns its first round without locks.
    AtomicReadNotValidated,
    /// A merged range keeps the version counter of its left half.
    MergeForgetsVersion,
    /// The new range of a split lacks the responses that deduplicate retries.
    SplitDropsResponses,
    /// Replicas never compare their pending writes.
    AntiEntropySkipped,
    /// A coordinator commits a transaction that recovery has aborted.
    CommitAfterAbort,
    /// A transaction's writes are in or after a backup depending on each range's own epoch.
    BackupSplitsTransaction,
    /// A write whose attempt got no response is reported as having had no effect.
    LostAttemptReportedAsRefused,
    /// A leader serves strong reads without confirming that it still leads.
    StrongReadSkipsReadIndex,
    /// An eventual write is not stamped above its causal context.
    ContextIgnored,
    /// Replicas for which a write is only queued as a hint count towards `w`.
    HintCountsTowardsQuorum,
    /// A replica confirms an eventual write without a sync.
    PendingAcknowledgedBeforeSync,
    /// A strong request folds only the leader's own pending writes.
    StrongSkipsCollect,
    /// A move or a merge does not wait for the old replicas' pending writes.
    MoveSkipsDrain,
    /// A scale-in releases a member that still has replicas.
    MemberRemovedBeforeDrain,
    /// A lost member's replicas are never replaced.
    LostMemberNotReplaced,
    /// Replicas are placed without regard to zones.
    ZonesIgnored,
    /// A changelog entry has its transaction's version as position, and appears behind a reader.
    AppendAtCommitVersion,
    /// The appends for one key take different locks, and overtake each other.
    AppendsNotOrderedBySubject,
    /// A sealed changelog accepts appends.
    SealIgnored,
    /// The last range of a restore applies a batch that begins at an earlier position.
    RestoreRepeatsBatch,
    /// A loader resumes a restore at the block after the one with the next key.
    RestoreSkipsBlock,
    /// A replica's second confirmation of an eventual write counts towards `w`.
    ConfirmationCountsTwice,
    /// A leader deletes a pending write once it has proposed it, even if that never commits.
    ProposedWriteDeleted,
}
