//! The simulation as any other.

use super::Logs;
use super::world::simulate;
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure, bugs_of};

/// What a long run must have reached.
const DEMANDED: [&str; 35] = [
    "batches acknowledged",
    "batches refused",
    "records read",
    "offsets committed",
    "offsets read",
    "requests without an answer",
    "other leaders",
    "leaders who stood by",
    "partitions that nobody can lead",
    "replicas that caught up",
    "leaders of the group",
    "proposals of which nothing is known",
    "messages lost",
    "messages delivered twice",
    "messages delivered after newer ones",
    "followers that dropped records",
    "processes killed",
    "processes told to end",
    "machines that lost their power",
    "power losses of all at once",
    "power losses where nobody waits for a disk",
    "partitions of the network",
    "links cut in one direction only",
    "processes stopped for a while",
    "disks that stood still",
    "disks replaced",
    "bits flipped",
    "sectors that cannot be read",
    "damage found that nobody had read",
    "ends of logs lost with the power",
    "ends damaged of a partition's only replica",
    "ends damaged of the last replica in sync",
    "partitions compacted",
    "leaders that died before they were heard",
    "leaders that were put back",
];

impl Simulation for Logs {
    const NAME: &str = "logs";
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(simulate(seed, print))
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        counters.without(DEMANDED.into_iter())
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_commit_log_core)
    }
}
