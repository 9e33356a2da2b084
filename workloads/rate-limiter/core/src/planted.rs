//! The bugs that simulators must find here (`quorate_planted`).

quorate_planted::bugs! {
    /// A member counts its right to decide from when it heard of the ring, not from when it asked.
    DecidesFromReceipt,
    /// Who gets a counter begins at once, whether or not the one before has stopped.
    BeginsAtOnce,
    /// Who gets a counter waits half as long as the one before may decide.
    WaitsTooShort,
    /// Each counter of a request takes what fits, though another one refuses it (Limitador).
    TakesInPart,
    /// A rule that shall only count refuses.
    ShadowRefuses,
    /// A counter that still counts makes way for another (Limitador's cache of counters).
    EvictsWhatCounts,
    /// What is lent is not told to the next owner.
    LoansStayBehind,
    /// A loan of which nothing is heard counts as not spent.
    SilentLoansAreFree,
    /// A borrower goes on spending when the time of a loan is over.
    LoansNeverEnd,
    /// A member that hears nothing goes on as if the others let nothing through (gubernator's `GLOBAL`).
    SilenceIsAgreement,
    /// What was let through is told once, whether or not it was heard.
    ToldOnce,
    /// Who gives a counter away forgets what it counted, and so does everybody.
    NothingIsHandedOver,
    /// What an owner told who has a counter next is added each time.
    CopiesAddUp,
    /// Nobody is told of what counts for long.
    DiesWithItsOwner,
    /// Who is asked answers, by whatever ring he is taken for the owner.
    AnswersByAnyRing,
    /// A request on counters of several owners goes on when all have set aside what it needs, and nobody counts it.
    GoesOnTooEarly,
    /// What is set aside for a request others take (Limitador checks first, and updates then).
    SetAsideForNobody,
    /// What is set aside for a request is so until somebody says that it was refused.
    SetAsideForEver,
    /// What is handed over to a member that has no counter left begins anew when it has.
    ForgetsWithoutRoom,
    /// Who takes over with nothing begins with whole limits (nvcf: 14 admitted of 10 after a rollout).
    BeginsAnew,
    /// Who hands over what he took over with nothing says that it is whole.
    DoubtStaysBehind,
}
