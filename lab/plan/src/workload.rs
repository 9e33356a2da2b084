//! The `workload` of a plan: what the clients do.

use std::time::Duration;

use serde::Deserialize;

/// A workload with its options. An option that is not set has the system's default.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Workload {
    /// The operations.
    #[serde(rename = "type")]
    pub name: WorkloadName,
    /// How many keys, accounts or partitions are in use at a time.
    pub keys: Option<u64>,
    /// The consistency level of reads.
    pub reads: Option<Reads>,
    /// How many replicas acknowledge a write.
    pub writes: Option<Writes>,
    /// How a client chooses the node for an operation.
    pub routing: Option<Routing>,
    /// Whether registers are also deleted.
    #[serde(default)]
    pub deletes: bool,
    /// How many requests a rate limiter may allow above each limit.
    pub tolerance: Option<u64>,
    /// How long a client waits before it records an operation as indeterminate.
    #[serde(default = "default_timeout", with = "crate::duration")]
    pub timeout: Duration,
}

fn default_timeout() -> Duration {
    Duration::from_secs(2)
}

impl Workload {
    /// Whether a client sends a session token, on a target that has them.
    pub fn keeps_session(&self, process: usize) -> bool {
        match self.reads {
            Some(Reads::Session) => true,
            Some(Reads::Stale) => false,
            // The other half keeps writing while sessions wait for a partition to heal.
            _ => self.name == WorkloadName::Crdt && process % 2 == 1,
        }
    }

    /// A workload without options.
    pub fn new(name: WorkloadName) -> Self {
        Self {
            name,
            keys: None,
            reads: None,
            writes: None,
            routing: None,
            deletes: false,
            tolerance: None,
            timeout: default_timeout(),
        }
    }
}

/// The `type` of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum WorkloadName {
    /// Reads, writes and compare-and-set.
    Register,
    /// Registers whose requests each have a random consistency level.
    Mixed,
    /// Increments and reads.
    Counter,
    /// Adds of unique elements, and reads of whole sets.
    Set,
    /// Enqueues and dequeues of unique elements.
    Queue,
    /// Transfers between accounts, and reads of all balances.
    Bank,
    /// Transactions that read and append to several lists.
    ListAppend,
    /// Leases with fencing tokens, and writes under them.
    Lock,
    /// Writes, and watches that resume on other nodes.
    Watch,
    /// Counters, sets with removes, and registers, whose values show which updates they include.
    Crdt,
    /// Sends and polls of a Kafka-style log.
    Log,
    /// Submissions of jobs.
    Jobs,
    /// Requests against a rate limit.
    Rate,
    /// Records that a stream job copies and aggregates.
    Pipeline,
}

/// A consistency level of reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Reads {
    /// Confirmed by the leader.
    Linearizable,
    /// From the state of one replica.
    Stale,
    /// From a majority of the replicas.
    Quorum,
    /// From a replica that has seen what the client has seen.
    Session,
}

/// How many replicas acknowledge a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Writes {
    /// One replica.
    One,
    /// A majority.
    Quorum,
    /// Every replica.
    All,
}

/// How a client chooses the node for an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Routing {
    /// Each client has its own node, so a node that hangs blocks only its own clients.
    Pinned,
    /// Each operation goes to any node.
    Random,
}
