//! Planted (deliberately injected) Cache bugs, which the simulation tests must detect. See `quorate_planted`.

quorate_planted::bugs! {
    /// A primary counts its lease from the receipt of the grant, not from the sending of the renewal.
    LeaseFromReceipt,
    /// The lease is checked when a command arrives, not when its reply is sent.
    RepliesWithoutLease,
    /// The controller does not allow for clock drift when it waits for a lease to expire.
    IgnoresClockDrift,
    /// A new controller promotes immediately, ignoring the leases that its predecessor granted.
    NewControllerSkipsLeaseWait,
    /// A controller grants leases from its local map, without a linearizable read.
    DeposedControllerGrants,
    /// The map accepts decisions from earlier controller epochs.
    NoControllerFencing,
    /// Any replica may be promoted, in sync or not (Redis' `CLUSTER FAILOVER TAKEOVER`).
    PromotesOutOfSyncReplica,
    /// Incarnations are ignored: a primary that restarts empty wipes its replicas (Redis without persistence).
    IgnoresIncarnation,
    /// A replica keeps applying the previous primary's frames.
    AppliesOlderEpoch,
    /// A write is acknowledged once any replica has it, not all failover candidates.
    AcknowledgedByAny,
    /// The primary waits for a replica only once the map lists it in sync, not from the proposal on.
    IgnoresProposedInSync,
    /// A diverged replica gets a partial resync, because only its offset is compared.
    ResumesByOffset,
    /// Snapshot chunks overtake earlier frames of the replication stream.
    SnapshotOvertakesFrames,
    /// When the backlog overruns a snapshot, only the changed slots are resent, not the rest of the snapshot.
    RestOfSnapshotForgotten,
    /// The source keeps serving slots while their migration commits.
    SlotsStayOpen,
    /// A node is released as soon as the layout drops it (pods scaled in before their slots have migrated).
    ScalesInBeforeMigration,
    /// A late, older layout replaces a newer one.
    AcceptsOlderLayout,
    /// A primary that has resigned resumes when an earlier lease grant arrives.
    ResumesAfterResigning,
    /// Each snapshot chunk lists all keys of its slot, so that copying a slot takes quadratic time.
    SnapshotRescansSlot,
    /// A replica counts as fresh once it has a read index, before it has the writes up to there.
    ReadIndexNotAwaited,
    /// With `Always`, the log is synced only every second.
    LogNotSynced,
    /// A replica acknowledges what it has in memory only.
    AcksBeforeLogging,
    /// A shard whose members have all restarted continues from any of their disks.
    RecoversFromAnyDisk,
    /// A shard without an in-sync process recovers from those that answer, although a silent member has more.
    RecoversWithoutSilentMembers,
    /// A shard continues from an out-of-sync copy, or empty, and the map does not say so.
    LossNotRecorded,
    /// Without persistence, a shard that has no in-sync process left promotes the first member that answers, even an empty one.
    PromotesEmptyMember,
    /// A silence of one replication timeout restarts a replica's copy.
    SilenceRestartsCopy,
    /// Writes do not wait for a replica that is being copied to, so it falls out of the backlog again and again.
    WritesOverrunCopy,
    /// Each acknowledgement of a part of a snapshot makes the primary send the rest of its window again.
    AckRepeatsWindow,
    /// An acknowledgement of a replica's earlier stream counts for its current one.
    AcceptsAckOfOlderStream,
    /// A node adopts a late map that is one version behind its own.
    AdoptsOlderMap,
    /// A node deletes its damaged log without a primary's answer that it has the keys.
    DeletesDamagedLogEarly,
    /// Any copy replaces a damaged log whose final position is known, however far behind it is.
    IgnoresFinalPosition,
    /// A primary deletes expired fields without telling its replicas.
    FieldExpiryNotReplicated,
    /// A snapshot has no function libraries.
    SnapshotOmitsLibraries,
    /// The `volatile-*` policies also evict keys without an expiry.
    VolatileEvictsAnyKey,
    /// A snapshot keeps its place by database number after `SWAPDB`.
    SnapshotIgnoresSwap,
    /// The target of a slot migration deletes expired keys, although the source may have extended their TTLs.
    ImporterExpiresKeys,
}
