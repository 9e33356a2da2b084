//! Connects the CommitLog simulation to the seed runner.

use super::Logs;
use super::world::simulate;
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure, bugs_of};

/// The counters that a long run must reach.
const REQUIRED_COUNTERS: [&str; 35] = [
    "batches acknowledged",
    "batches refused",
    "records read",
    "offsets committed",
    "offsets read",
    "request timeouts",
    "partition leader changes",
    "leaders elected from the ELR",
    "leaderless partitions",
    "ISR expansions",
    "raft leader changes",
    "proposals with an unknown outcome",
    "messages lost",
    "messages delivered twice",
    "messages delivered after newer ones",
    "follower truncations",
    "processes killed",
    "controlled shutdowns",
    "machines that lost their power",
    "power losses of all at once",
    "power losses without fsync",
    "partitions of the network",
    "links cut in one direction only",
    "processes stopped for a while",
    "disk stalls",
    "disks replaced",
    "bits flipped",
    "sectors that cannot be read",
    "corruptions found by scrubbing",
    "log tails damaged in a power loss",
    "damaged tails of an only replica",
    "damaged tails of a sole ISR member",
    "partitions compacted",
    "leader crashes during an ISR expansion",
    "preferred leader elections",
];

impl Simulation for Logs {
    const NAME: &str = "logs";
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(simulate(seed, print))
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        counters.without(REQUIRED_COUNTERS.into_iter())
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_commit_log_core)
    }
}
