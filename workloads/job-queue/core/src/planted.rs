//! Deliberately injected bugs that the simulator must find. They are compiled only with the feature `planted-bugs`.

quorate_planted::bugs! {
    /// A preemptor starts while its victims still run.
    StartsBeforeVictimsStop,
    /// Jobs that are stopping no longer count against their quota.
    QuotaOmitsStoppingJobs,
    /// The state machine applies the batch of a deposed leader.
    AcceptsDeposedLeader,
    /// Replies are sent before their changes are committed.
    RepliesBeforeCommit,
    /// A new leader assumes that leases were last renewed long ago.
    NewLeaderExpiresLeases,
    /// An agent keeps its jobs running without a lease.
    AgentIgnoresLease,
    /// The result of an earlier attempt counts for the current one.
    AcceptsStaleResult,
    /// A retried submission creates a second job.
    IgnoresIdempotencyKey,
    /// A task starts when one job of a fan-out that it depends on has finished.
    FanOutJoinsEarly,
    /// An attempt ends when its first rank exits.
    GangEndsWithFirstRank,
    /// Another tenant's reservation keeps a guaranteed job from starting.
    ReservationBlocksGuaranteedJob,
    /// Other tenants' guaranteed jobs can overtake a guaranteed gang for ever.
    GuaranteedGangStarves,
    /// An agent applies the assignments of a response to an earlier call.
    AppliesOldResponse,
    /// The end of a wait for `after` changes a job's submission time.
    MovesSubmissionTime,
    /// A time that falls due during a backfill is skipped.
    BackfillSkipsScheduledRun,
    /// The scheduled times of a pause are not recorded as skipped.
    PauseNotRecorded,
    /// Cancelling a backfill leaves its waiting runs.
    CancelLeavesWaitingRuns,
    /// A sweep deletes the object of an upload that is not committed yet.
    SweepsUnfinishedUpload,
    /// A scheduler that does not answer is removed as if it had no files.
    SilentSchedulerHasNoFiles,
}
