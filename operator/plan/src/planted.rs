//! The operator's planted (deliberately injected) bugs. Each can be switched on in a test build, to prove that the simulator
//! detects it.

quorate_planted::bugs! {
    /// A Raft group is bootstrapped although a member or a claim shows that one exists.
    BootstrapIgnoresClaims,
    /// The founder is chosen again in each reconcile, and bootstrapped before the choice is durable.
    BootstrapWithoutIntent,
    /// The founder is bootstrapped before status records it, so a second one may be chosen if its disk is lost.
    BootstrapsBeforeStatusWrite,
    /// A member is restarted without asking whether the others are a caught-up quorum.
    RestartIgnoresLag,
    /// The next member is restarted before the last one is back.
    UpgradesTwoAtOnce,
    /// Scale-in deletes the pod before the member is removed from the group.
    ScaleInShrinksFirst,
    /// A learner is promoted before it holds the log.
    PromotesWithoutCatchingUp,
    /// An unreachable member is treated as lost.
    RemovesTheUnreachable,
    /// A damaged member's disk is deleted without checking the quorum.
    WipesWithoutQuorum,
    /// An upgrade continues during a repair, and counts the broken member as available.
    RollsBeforeRepair,
    /// A new template is applied without raising the partition.
    NoFence,
    /// An identity that was removed before it was ever reached is added again.
    AddsRemovedIdentity,
    /// Pods are orphaned before the resource owns them, so they outlive it.
    OrphansUnowned,
    /// A StatefulSet's status is trusted before its controller has observed the latest generation.
    IgnoresObservedGeneration,
    /// The status of a previous pod is attributed to its replacement.
    TrustsPreviousPodStatus,
    /// A revision that has served is treated as one that never started, because all its members are down.
    RecreatesPodsThatServed,
    /// A rollback is forgotten, and the failed revision runs again.
    ForgetsRollback,
    /// A rollback only raises the partition and keeps the failed template.
    RollbackKeepsTemplate,
    /// A rollback restores the template but does not replace the pods.
    RollbackKeepsPods,
    /// Canary analysis evaluates the stable members.
    AnalysesStableMembers,
    /// A rollback waits until the error budget stops burning.
    BudgetBlocksRollback,
    /// The feature level is raised before the new revision is promoted.
    RaisesBeforePromotion,
    /// A member is restarted although it holds the only copy of some data.
    RestartsSoleCopy,
    /// Members connect with a new side of TLS before the others accept it.
    SkipsAcceptingPhase,
    /// A phase of a TLS change ends before every member runs it.
    EndsTlsPhaseEarly,
    /// A TLS change does not wait for the bound clients.
    TlsIgnoresClients,
    /// Bindings get a new password before every member has loaded it.
    BindsPasswordEarly,
    /// An old password is withdrawn before the bound clients have the new one.
    EndsOverlapEarly,
    /// Authentication is turned on without a period in which anonymous clients are served.
    RefusesAnonymousAtOnce,
    /// The StatefulSet of a Cache's staging pod is taken for members without a password, so anonymous clients are let in.
    TakesStagingPodForOpenMember,
    /// A Cache's member that is silent and unready is taken for empty, and replaced without a copy of its keys.
    ConvertsSilentMember,
    /// A quorum is forced without a voter that does not respond, and may still have its data.
    RebuildsWithoutSilentVoter,
    /// A claim is deleted because the StatefulSet has shrunk, although its data has not moved.
    DeletesUndrainedClaim,
    /// A recreated StatefulSet has the size in the spec, and so deletes the pods that are still draining.
    RecreatesWithoutDraining,
}

#[cfg(feature = "planted-bugs")]
impl Bug {
    /// The bugs that only the simulation of several StatefulSets finds, not that of one Raft group.
    pub const OF_POOLS: [Bug; 20] = [
        Bug::TrustsPreviousPodStatus,
        Bug::RecreatesPodsThatServed,
        Bug::ForgetsRollback,
        Bug::RollbackKeepsTemplate,
        Bug::RollbackKeepsPods,
        Bug::AnalysesStableMembers,
        Bug::BudgetBlocksRollback,
        Bug::RaisesBeforePromotion,
        Bug::RestartsSoleCopy,
        Bug::SkipsAcceptingPhase,
        Bug::EndsTlsPhaseEarly,
        Bug::TlsIgnoresClients,
        Bug::BindsPasswordEarly,
        Bug::EndsOverlapEarly,
        Bug::RefusesAnonymousAtOnce,
        Bug::TakesStagingPodForOpenMember,
        Bug::ConvertsSilentMember,
        Bug::RebuildsWithoutSilentVoter,
        Bug::DeletesUndrainedClaim,
        Bug::RecreatesWithoutDraining,
    ];
}
