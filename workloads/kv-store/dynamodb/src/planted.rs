//! Planted (deliberately injected) bugs in the DynamoDB API, which the simulator must detect.

quorate_planted::bugs! {
    /// A write relies on its latch, and commits whatever version its item has.
    WriteIgnoresVersion,
    /// A transaction's `ConditionCheck` is evaluated, but is not part of its batch.
    CheckNotInBatch,
    /// A transaction does not store its `ClientRequestToken`.
    TokenNotStored,
    /// A write that changes an index key leaves the old entry.
    OldIndexEntryKept,
    /// A backfill keeps the entries whose items a member changed before it knew of the index.
    OrphanedEntriesKept,
    /// A write that a backfill has overtaken still commits.
    BackfillSkipsFence,
    /// A write that changes an item's index key has no stream record.
    RecordOmitted,
    /// A closed shard's last page does not wait for the appends that have prepared.
    LastPageSkipsBarrier,
    /// `GetRecords` continues after records that were trimmed.
    TrimNotReported,
    /// A timer deletes its item even if the item's TTL has been extended.
    StaleTimerDeletesItem,
}
