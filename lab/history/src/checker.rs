//! The checkers that a plan or the command line can name.

use serde::{Deserialize, Serialize};

/// A consistency model or an invariant. Parameters, such as a bank's total, are in the history.
#[derive(
    Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr, strum::EnumIter,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Checker {
    /// Linearizability of registers, appendable strings and mutexes.
    Linearizable,
    /// Strong operations stay linearizable among eventual writes, and quorum reads see quorum writes.
    MixedLevels,
    /// Sequential consistency of registers, across keys.
    Sequential,
    /// Causal consistency of registers and sets, across keys.
    Causal,
    /// Read your writes, monotonic reads, monotonic writes and writes follow reads.
    Session,
    /// A read reflects the earlier writes of its process.
    ReadYourWrites,
    /// A read reflects the writes that its process has read before.
    MonotonicReads,
    /// All nodes return the same values in the end. Measures the lag.
    Convergence,
    /// Transactions read only committed data, and have no cycle of writes and their reads.
    ReadCommitted,
    /// Each transaction reads one snapshot, and concurrent ones write different keys.
    SnapshotIsolation,
    /// Transactions have no dependency cycle.
    Serializable,
    /// Transactions have no cycle of dependencies and real-time order.
    StrictSerializable,
    /// Every read of a counter lies between the acknowledged and the attempted additions.
    Counter,
    /// As `counter`, but only final reads must include the acknowledged additions.
    EventualCounter,
    /// Final reads hold every acknowledged element, and no read holds one that was not added.
    Set,
    /// Every read of the accounts has the same total and no negative balance.
    Bank,
    /// Fencing tokens are unique and increase, and writes with stale tokens are rejected.
    Lock,
    /// Watches deliver every write once, in the order of revisions.
    Watch,
    /// Replicated data types merge correctly, and keep their session and quorum guarantees.
    Crdt,
    /// A Kafka-style log loses, duplicates and reorders no record.
    Log,
    /// A queue delivers every acknowledged element.
    Queue,
    /// A job queue completes every acknowledged job.
    Jobs,
    /// A rate limiter admits no more than its limit.
    Rate,
    /// A stream job's output reflects each input record exactly once.
    Pipeline,
    /// A shell command that gets the history and answers with its exit code.
    Command(String),
}

impl Checker {
    /// The name in plans and results.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Whether a client's repeated final read of a node replaces its earlier one.
    pub fn polls_final_state(&self) -> bool {
        matches!(
            self,
            Self::Convergence | Self::EventualCounter | Self::Set | Self::Crdt | Self::Pipeline
        )
    }
}

impl std::fmt::Display for Checker {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.pad(self.name())
    }
}

/// Parses the name of a built-in checker.
impl std::str::FromStr for Checker {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = <Self as strum::IntoEnumIterator>::iter();
        let built_in = all.filter(|checker| !matches!(checker, Self::Command(_)));
        built_in
            .clone()
            .find(|checker| checker.name() == name)
            .ok_or_else(|| {
                let names: Vec<_> = built_in.map(|checker| checker.name()).collect();
                format!(
                    "`{name}` is not supported; the checkers are {}",
                    names.join(", ")
                )
            })
    }
}
