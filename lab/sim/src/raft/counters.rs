//! Coverage counters of the Raft simulation. A run that never installed a snapshot proves nothing about snapshots, so a
//! long run fails if any counter stays at zero.

use std::fmt;

use crate::runs::Count;

macro_rules! reached {
    ($($name:ident: $text:literal,)*) => {
        /// An event that a long run must reach.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reached {
            $(#[doc = $text] $name,)*
        }

        impl Reached {
            /// Every variant.
            pub const ALL: &[Reached] = &[$(Reached::$name,)*];

            /// The description printed in reports.
            pub fn text(self) -> &'static str {
                match self { $(Reached::$name => $text,)* }
            }
        }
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
    JointEntered: "joint configurations entered",
    JointLeft: "joint configurations left",
    LeaderLeft: "joint configurations that removed the leader",
    ConfigurationRolledBack: "configurations rolled back with their entry",
    LearnerAdded: "learners added",
    Promoted: "learners promoted",
    Removed: "members removed",
    RemovedQuarantined: "removed members that quarantined their data",
    Restart: "restarts",
    TornTail: "restarts with a torn tail",
    TornBefore: "torn tails with a whole frame behind the tear",
    PowerLoss: "power losses",
    AllDown: "crashes of all members at once",
    CrashInTask: "crashes in the middle of a task on the state",
    FailedSync: "failed fsyncs that ended the process",
    StuckSync: "fsyncs that took longer than an election",
    FrozenDisk: "disks that stalled temporarily",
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
    Paused: "process pauses",
    Partition: "partitions",
    ClockJumped: "clocks that jumped ahead",
    OneWay: "links cut in one direction only",
    PartialPartition: "long partial partitions",
    ShrunkWhilePartitioned: "groups that shrank to one member and regrew during a partition",
    SteppedDown: "leaders that stepped down through check quorum",
    MessageLost: "messages lost",
    MessageTwice: "messages delivered twice",
    MessageLate: "messages delivered late, after newer ones",
    Transferred: "requested leadership transfers",
    TransferFailed: "transfers that ran out of time or were refused",
    ChangeRefused: "changes refused",
    ReadByLeader: "linearizable reads served by the leader",
    ReadByFollower: "linearizable reads served by others",
    StaleRead: "stale reads with a bound",
    Written: "writes answered",
    Forwarded: "writes answered through another member than the leader",
    RetryAnswered: "session writes retried and answered from the session cache",
    SessionExpired: "sessions expired",
    ConditionFailed: "writes refused by their condition",
    Refused: "requests refused",
    Unknown: "requests with an unknown outcome",
    ReadOnly: "writes refused for lack of disk space",
    SegmentDropped: "WAL segments dropped",
}

/// The count of each [`Reached`] event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counters([u64; Reached::ALL.len()]);

impl Default for Counters {
    fn default() -> Self {
        Counters([0; Reached::ALL.len()])
    }
}

impl Counters {
    /// Counts one.
    pub fn hit(&mut self, what: Reached) {
        self.0[what as usize] += 1;
    }

    /// How often it was reached.
    pub fn get(&self, what: Reached) -> u64 {
        self.0[what as usize]
    }

    /// The events that were never reached.
    pub fn missing(&self) -> Vec<Reached> {
        Reached::ALL
            .iter()
            .copied()
            .filter(|what| self.get(*what) == 0)
            .collect()
    }
}

impl Count for Counters {
    fn merge(&mut self, other: &Self) {
        for (mine, theirs) in self.0.iter_mut().zip(other.0) {
            *mine += theirs;
        }
    }
}

impl fmt::Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for what in Reached::ALL {
            writeln!(f, "{:>12}  {}", self.get(*what), what.text())?;
        }
        Ok(())
    }
}
