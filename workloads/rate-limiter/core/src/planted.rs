//! Planted bugs that the rate limiter's simulator must find (see `quorate_planted`).

quorate_planted::bugs! {
    /// The ownership lease starts when the ring read returns, not when it was sent.
    DecidesFromReceipt,
    /// A new owner decides at once, whether or not the old one has stopped.
    BeginsAtOnce,
    /// The takeover delay is only half the ownership lease.
    WaitsTooShort,
    /// Counters consume hits although another counter refuses the request (Limitador).
    TakesInPart,
    /// A rule in shadow mode refuses requests.
    ShadowRefuses,
    /// A live counter is evicted (Limitador's counter cache).
    EvictsWhatCounts,
    /// Leases are not handed over to the next owner.
    LoansStayBehind,
    /// A lease that expires without being returned counts as unspent.
    SilentLoansAreFree,
    /// A holder keeps spending an expired lease.
    LoansNeverEnd,
    /// A partitioned member assumes that its peers allow nothing (gubernator's `GLOBAL`).
    SilenceIsAgreement,
    /// Usage is gossiped once, even if it is not acknowledged.
    ToldOnce,
    /// The old owner drops its counters without sending them.
    NothingIsHandedOver,
    /// Replicas of a counter are added up instead of merged.
    CopiesAddUp,
    /// Long-window counters are not replicated.
    DiesWithItsOwner,
    /// An owner serves requests that name another ring version.
    AnswersByAnyRing,
    /// A two-phase request is allowed after the reserve phase, and never committed.
    GoesOnTooEarly,
    /// Other requests can consume reserved hits (Limitador checks first and updates later).
    SetAsideForNobody,
    /// A reservation lasts until it is explicitly released.
    SetAsideForEver,
    /// A counter handed to a full table starts from zero once there is room.
    ForgetsWithoutRoom,
    /// A new owner that received no state starts with full limits (nvcf: 14 admitted of 10 after a rollout).
    BeginsAnew,
    /// A member hands over an in-doubt counter as if it were complete.
    DoubtStaysBehind,
}
