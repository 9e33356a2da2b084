//! The bugs that simulators must find here (`quorate_planted`).

quorate_planted::bugs! {
    /// A group is formed though a member or a claim knows one.
    BootstrapIgnoresClaims,
    /// The founder is chosen anew in each round, and asked before the choice is durable.
    BootstrapWithoutIntent,
    /// The founder is asked before status says so: another may then be chosen when its disk is lost.
    AsksBeforeSayingSo,
    /// A member is restarted without asking whether the others are a caught-up quorum.
    RestartIgnoresLag,
    /// The next member is restarted before the last one is back.
    UpgradesTwoAtOnce,
    /// Scaling in takes the pod away before the group has let go of its member.
    ScaleInShrinksFirst,
    /// A learner is promoted before it holds the log.
    PromotesWithoutCatchingUp,
    /// A member that does not answer is taken for lost.
    RemovesTheUnreachable,
    /// A damaged member's disk is deleted whatever the others are.
    WipesWithoutQuorum,
    /// An upgrade goes on while a member is being repaired, and counts it as there.
    RollsBeforeRepair,
    /// A new template is applied without raising the partition.
    NoFence,
    /// An identity that was removed before it was ever reached is added again.
    AddsRemovedIdentity,
    /// Pods are left without a StatefulSet before the resource owns them: they outlive it.
    OrphansUnowned,
    /// The status of a StatefulSet is believed before its controller has seen the latest spec.
    TrustsUnseenSpec,
    /// What a pod's predecessor answered is taken for its own.
    BelievesEarlierPods,
    /// A revision that ran is given up as one that never did, since all its members are down.
    GivesUpWhoIsDown,
    /// What was taken back is forgotten, and runs again.
    ForgetsTheRejected,
    /// What is taken back keeps its template: only the partition is raised.
    RaisesThePartitionAlone,
    /// What is taken back has its template of before, and its pods are left as they are.
    KeepsTheRejected,
    /// An analysis judges the members that have not got the new revision.
    JudgesTheOthers,
    /// The way back waits until clients suffer no more.
    BudgetBlocksTheWayBack,
    /// The group uses what a new revision knows before that is there to stay.
    RaisesBeforePromotion,
    /// A member is restarted that has what nobody else has.
    RestartsTheNeeded,
}

#[cfg(feature = "planted-bugs")]
impl Bug {
    /// Those that the world of one group does not show, and that of pools does.
    pub const OF_POOLS: [Bug; 9] = [
        Bug::BelievesEarlierPods,
        Bug::GivesUpWhoIsDown,
        Bug::ForgetsTheRejected,
        Bug::RaisesThePartitionAlone,
        Bug::KeepsTheRejected,
        Bug::JudgesTheOthers,
        Bug::BudgetBlocksTheWayBack,
        Bug::RaisesBeforePromotion,
        Bug::RestartsTheNeeded,
    ];
}
