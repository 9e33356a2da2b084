//! Planted (deliberately injected) bugs in the CommitLog broker, which the simulator must detect. Releases do not contain them.

quorate_planted::bugs! {
    /// A follower's fetched offset counts toward the high watermark without an fsync (Kafka's default).
    AcksUnflushedFetch,
    /// The leader acknowledges before its own fsync.
    AcknowledgedBeforeFlush,
    /// A majority of the ISR advances the high watermark.
    AcksOnIsrMajority,
    /// A follower continues at its log end without comparing leader epochs (Kafka before KIP-101).
    EpochsNotCompared,
    /// The leader shrinks the ISR locally, without the controller.
    ShrinksIsrLocally,
    /// A joining replica holds back the high watermark only once the ISR expansion commits, not from its proposal.
    IgnoresPendingIsrExpansion,
    /// A broker that returns with a new disk stays in the ISR.
    EmptyDiskStaysInIsr,
    /// A restarted leader keeps its epoch, although its old messages may still arrive.
    EpochOutlivesProcess,
    /// A broker stays in the ISR after a power loss, whatever its logs have lost.
    PowerLossStaysInIsr,
    /// After all replicas lost power, the first to return is elected.
    FirstOneBackLeads,
    /// A sole ISR member does not checkpoint, so after a power loss it takes corruption for a torn tail.
    SoleIsrSkipsCheckpoint,
    /// The leader acknowledges without a fenced broker that is still in the ELR.
    AcksBeforeElrCleared,
    /// Compaction also removes the latest value of a key.
    CompactionDropsLatest,
    /// A follower behind the tombstone horizon continues without truncating.
    FollowerMissesTombstones,
    /// A new leader ignores the idempotent producer state of earlier epochs.
    ProducerStateLost,
    /// A new coordinator serves offsets before it has loaded them.
    OffsetsBeforeLoaded,
    /// Corruption found by a scrub is truncated like a torn tail.
    CorruptionIsTruncated,
    /// A corrupt replica stays online and in the ISR.
    CorruptReplicaStaysOnline,
    /// A read that cannot fit the rest of a segment continues with the next segment.
    SkipsAtSegmentEnd,
    /// `read_committed` consumers read up to the high watermark.
    ReadsPastOpenTransaction,
    /// Recovery does not load the transaction index (aborted reads, as in Jepsen's Redpanda report).
    AbortsForgottenAtRestart,
    /// EndTxn keeps the producer epoch, so a late request lands in the next transaction (Jepsen's Bufstream report, on Kafka).
    EndTxnKeepsEpoch,
    /// A leader appends a batch that the coordinator has rejected (hanging transactions in Kafka before KIP-890).
    UnverifiedBatchAppended,
    /// A new coordinator aborts the transactions that were being committed.
    FailoverAbortsCommit,
    /// An empty follower rejects the batch that contains the log start offset, and fetches it forever.
    RejectsPartlyDeletedBatch,
    /// DeleteRecords does not wait for the leader candidates outside the ISR.
    DeletesRecordsOnlyInIsr,
    /// A static member that restarts during SyncGroup joins a generation whose assignment is for its old id.
    RestartMissesAssignment,
    /// A rebalance that no static member has joined ends with the old assignments.
    RebalanceEndsWithoutLeader,
    /// A new coordinator fences a static member whose latest id was not stored.
    FencesByStoredMemberId,
    /// Offsets expire while a commit is being replicated.
    ExpiryOvertakesCommit,
    /// Retention does not stop at the last stable offset.
    RetentionPassesOpenTransaction,
    /// A replica that could not be created is repaired without its manifest, so the next start deletes it.
    RepairSkipsManifest,
    /// TxnOffsetCommit accepts a member of an earlier generation.
    TxnCommitIgnoresGeneration,
    /// Every process numbers its requests from 1, so it accepts the responses to its predecessor.
    RequestNumbersRestart,
    /// The controller applies a delayed copy of a request that it has answered.
    RetriedRequestAppliedAgain,
    /// A broker handles duplicate and reordered messages.
    AcceptsOldMessages,
    /// A follower begins a fetch with every progress report, so it is sent each batch many times.
    FetchesWithoutWaiting,
    /// A leader removes tombstones while a follower copies its log, which restarts the copy.
    CompactionRestartsCopy,
    /// A compaction that sorts on disk misses the superseded records that earlier ones have kept.
    SortSkipsCleanedRange,
    /// A broker that returns on a volume snapshot stays in the ISR.
    StaleDiskIsTrusted,
    /// A broker that returns without a topic's directory stays in the ISR.
    MissingLogIsTrusted,
    /// A declared replication factor below `min.insync.replicas` is applied.
    FactorLowersMinIsr,
    /// Applied requests are recorded at feature level 7, which the previous release cannot read.
    RecordsRequestsBeforeUpgrade,
    /// A new password of a stored user is acknowledged but not stored.
    KeepsOldPassword,
    /// A connection stays open after its stored password has changed.
    RevokedSessionStaysOpen,
}
