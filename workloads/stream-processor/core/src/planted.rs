//! Planted (deliberately injected) StreamProcessor bugs, which the simulation tests must detect.
//! See `quorate_planted`.

quorate_planted::bugs! {
    /// Rows from behind a barrier are processed before the snapshot.
    NoBarrierAlignment,
    /// Output is published at the barrier, before its checkpoint is complete.
    PublishesBeforeCheckpoint,
    /// The changes of an aborted checkpoint reach the local state.
    AppliesAbortedCheckpoint,
    /// A key group moves without the changes since the last checkpoint.
    HandoffWithoutDelta,
    /// A worker accepts rows from a worker of an earlier attempt.
    OldOwnerNotFenced,
    /// Watermarks from before a move count for the new owners.
    WatermarkSurvivesMove,
    /// A worker that has sent no watermark yet counts as idle (FLINK-32828).
    UnknownWatermarkIsIdle,
    /// Cleanup deletes old files that the checkpoint still needs (arroyo 802).
    CleanupIgnoresReferences,
    /// A base is loaded over a stale copy, whose deleted keys return.
    BaseLoadedOverStaleState,
    /// Checkpoint files are not verified.
    ChecksumIgnored,
    /// A lost copy of a checkpoint file is not replaced.
    NoRepair,
    /// A recovered sink shard publishes its outbox without reading the progress topic.
    ProgressIgnored,
    /// The progress record is committed after the output, in a second transaction.
    ProgressInOwnTransaction,
    /// Each owner of a sink shard has its own transactional ID, so none is fenced (FLINK-8086).
    SinkNotFenced,
    /// A partition that has delivered no record yet does not hold back the watermark.
    SilentPartitionIgnored,
    /// Each worker sends its window results to the sink at its own pace.
    ResultsNotMerged,
    /// Several shards publish to one partition, which reorders its records.
    ShardsByKey,
    /// The latest offset of a missing topic is looked up once the topic exists.
    LateTopicStartsAtEnd,
    /// A transaction holds whole epochs, however long it then takes to commit.
    UnboundedTransaction,
    /// Files are deleted while a savepoint is exported.
    SavepointNotPinned,
    /// A marker reaches the local store before the snapshots that it covers.
    MarkerNotDelayed,
    /// Writes that are held back outlive the deletion of their key group.
    DiscardSkipsWriteBack,
    /// A flush of the local store leaves out the writes that are held back.
    FlushSkipsWriteBack,
    /// A load starts at the base, even if the copy lacks only the newest delta.
    LoadIgnoresMarkers,
    /// A worker follows the older metadata of a deposed coordinator.
    OlderMetadataAccepted,
    /// A worker follows a directive that answers an earlier report than the previous one did.
    OldDirectiveAccepted,
    /// A merged delta has no deletions, so deleted keys of the base return.
    MergeDropsDeletions,
    /// The coordinator takes the repeated reports of a busy worker for duplicates.
    BusyReportsIgnored,
    /// The reports of a worker that hangs are repeated too.
    KeepaliveIgnoresSteps,
    /// A truncate reaches only the key groups of the worker that has read it.
    TruncateNotBroadcast,
    /// Checkpoints do not wait for a new owner, which then is always one of them behind.
    MoveDoesNotWaitForLoad,
}
