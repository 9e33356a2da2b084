//! Coverage counters of the Raft simulation. A run that never installed a snapshot proves nothing about snapshots, so a
//! long run fails if any counter stays at zero.

use crate::counters::Counters;

pub const INSTALL: &str = "faults aimed at a snapshot install";
pub const COMPACTION: &str = "faults aimed at a log compaction";
pub const TRUNCATION: &str = "faults aimed at a log truncation";

macro_rules! reached {
    ($($name:ident: $text:literal,)* [$($shared:literal,)*]) => {
        /// An event that a long run must reach.
        #[derive(Clone, Copy, Debug)]
        pub enum Reached {
            $($name,)*
        }

        /// The names of all [`Reached`] events in order, and then those of the required events that the harness counts.
        pub const COVERAGE: &[&str] = &[$($text,)* $($shared,)*];
    };
}

reached! {
    LeaderChange: "leader changes",
    ConflictTruncated: "conflicts truncated",
    SnapshotTaken: "snapshots taken",
    SnapshotInstalled: "snapshots installed",
    SuffixKept: "snapshots installed with the log suffix kept",
    Covered: "snapshots installed over a pending command",
    CompactedBeyondSnapshot: "snapshot chunks sent after the log was compacted beyond the snapshot",
    OffloadedRead: "blocks of offloaded entries read for a follower",
    QuorumForced: "quorums forced by survivors",
    LogCut: "damaged logs cut",
    SurvivorImported: "new clusters started from a survivor",
    RebuildInterrupted: "power losses during a rebuild",
    RebuildLostWrites: "rebuilds that lost committed writes",
    JointEntered: "joint configurations entered",
    JointLeft: "joint configurations left",
    LeaderLeft: "joint configurations that removed the leader",
    ConfigurationRolledBack: "configurations rolled back with their entry",
    LearnerAdded: "learners added",
    Promoted: "learners promoted",
    Removed: "members removed",
    RemovedQuarantined: "removed members that quarantined their data",
    TornTail: "restarts with a torn tail",
    TornBefore: "torn tails with a whole frame behind the tear",
    TransferOnStall: "leadership transfers because of a stalled disk",
    TransferOnFull: "leadership transfers because of a full disk",
    TransferOnSlow: "leadership transfers because of a slow disk",
    GrayFailure: "leaders replaced after a gray failure",
    GrayOutage: "gray failures on all disks, without a transfer",
    Damaged: "members that reported damage",
    DamagedQuarantined: "damaged members that quarantined their data",
    Replaced: "damaged or lost members replaced",
    DiskLost: "disks lost",
    FollowerFull: "rounds in which a follower refused entries because of its apply backlog",
    ClockJumped: "clocks that jumped ahead",
    PartialPartition: "long partial partitions",
    ShrunkWhilePartitioned: "groups that shrank to one member and regrew during a partition",
    SteppedDown: "leaders that stepped down through check quorum",
    Transferred: "requested leadership transfers",
    TransferFailed: "transfers that ran out of time or were refused",
    ChangeRefused: "changes refused",
    ReadByLeader: "linearizable reads served by the leader",
    ReadByFollower: "linearizable reads served by others",
    StaleRead: "stale reads with a bound",
    Written: "writes answered",
    Forwarded: "writes answered through another member than the leader",
    RetryAnswered: "session writes retried and answered from the session cache",
    Replayed: "session writes with a used sequence number",
    SessionExpired: "sessions expired",
    ConditionFailed: "writes refused by their condition",
    Refused: "requests refused",
    Unknown: "requests with an unknown outcome",
    ReadOnly: "writes refused for lack of disk space",
    // Counted by the harness.
    [
        "restarts",
        "slow clusters",
        "power losses",
        "outages",
        "crashes in the middle of a disk task",
        "failed fsyncs that ended the process",
        "fsyncs that took longer than an election",
        "disk stalls",
        "process pauses",
        "partitions",
        "links cut in one direction only",
        "messages lost",
        "messages delivered twice",
        "messages delivered after newer ones",
        "WAL segments dropped",
        "pauses longer than every timeout",
        "clusters with slow transfers",
        "slowly written snapshots",
        "transfers during recovery",
        "Raft replies replayed",
        "rounds in which proposals waited for a batch",
        "delayed commit notices",
        "applies written in several batches",
        "applies ended by their responses",
        "snapshot chunks damaged in transit",
        "damaged snapshot files refused",
    ]
}

impl Counters {
    pub(super) fn hit(&mut self, what: Reached) {
        self.add(COVERAGE[what as usize]);
    }
}
