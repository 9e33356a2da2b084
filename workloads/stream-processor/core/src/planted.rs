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
}
