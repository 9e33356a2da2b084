//! Planted (deliberately injected) RateLimiter bugs, which the simulation tests must detect. See `quorate_planted`.

quorate_planted::bugs! {
    /// The ownership lease starts when the ring read returns, not when it was sent.
    LeaseStartsAtResponse,
    /// A new owner decides at once, whether or not the old one has stopped.
    NoTakeoverDelay,
    /// The takeover delay is only half the ownership lease.
    ShortTakeoverDelay,
    /// Counters consume hits although another counter refuses the request (Limitador).
    PartialConsume,
    /// A rule in shadow mode refuses requests.
    ShadowRefuses,
    /// A live counter is evicted (Limitador's counter cache).
    EvictsLiveCounter,
    /// Quota leases are not handed over to the next owner.
    LeasesNotHandedOver,
    /// A quota lease that expires without being returned counts as unspent.
    ExpiredLeaseNotCounted,
    /// A holder keeps spending an expired quota lease.
    LeaseNeverExpires,
    /// A partitioned member assumes that its peers allow nothing (gubernator's `GLOBAL`).
    IgnoresGossipLag,
    /// Usage is gossiped once, even if it is not acknowledged.
    GossipNotRetransmitted,
    /// The old owner drops its counters without sending them.
    NoHandover,
    /// Copies of a replicated counter are added up instead of merged.
    ReplicasAddUp,
    /// Long-window counters (window over an hour) are not replicated.
    NoReplication,
    /// An owner serves requests that name another ring version.
    IgnoresRingVersion,
    /// A two-phase request is allowed after the reserve phase, and never committed.
    SkipsCommitPhase,
    /// Other requests can consume reserved hits (Limitador checks first and updates later).
    ReservationsIgnored,
    /// A reservation lasts until it is explicitly released.
    ReservationNeverExpires,
    /// A counter handed to a full table starts from zero once there is room.
    OverflowForgotten,
    /// A new owner that received no state starts with full limits (nvcf: 14 admitted of 10 after a rollout).
    LostCountersReset,
    /// A member hands over a counter that may have lost usage as if it were complete.
    DoubtNotHandedOver,
    /// A share is given to another member before its holder has acknowledged the smaller one.
    ShareMovesBeforeAck,
    /// A share is given to another member while its requests are still in flight.
    BusyPermitsMove,
    /// A new coordinator ignores its predecessor's leases.
    NoShareGracePeriod,
    /// A member keeps its share without renewal.
    ShareNeverExpires,
    /// A partitioned member uses the whole concurrency limit.
    FallbackTakesWholeLimit,
    /// Each member sends half-open probes of its own.
    ProbesPerMember,
    /// A request stays queued after its caller has left, and its permit leaks.
    AbandonedRequestStaysQueued,
    /// A permit outlives its lease.
    PermitNeverExpires,
    /// A handover is declared complete although one of its chunks was lost.
    CompletesAfterLostChunk,
    /// A long-window counter is dropped although its new owner has not confirmed it.
    DropsUnconfirmedCopy,
    /// A long-window counter that arrived after the handover's scan is dropped with the others.
    DropsUnsentCopy,
    /// A backup member does not send its copy to an owner that has restarted.
    BackupNotReturned,
    /// Every replication pass sends all counters.
    FullSyncRepeats,
    /// An owner ends a quota lease while its holder may still spend it.
    LeaseEndsEarly,
    /// A grant is accepted again after a newer one.
    AcceptsOldShareGrant,
}
