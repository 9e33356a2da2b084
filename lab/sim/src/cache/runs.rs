//! The [`Simulation`] implementation of the cache cluster.

use super::Cache;
use super::world::simulate;
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure, bugs_of};

/// The counters that a long run must reach.
const REQUIRED_COVERAGE: [&str; 29] = [
    "writes acknowledged",
    "reads",
    "stale reads",
    "requests redirected",
    "request timeouts",
    "requests refused without a lease",
    "writes refused without replicas",
    "replies discarded",
    "primaries",
    "failovers",
    "shards that restarted empty",
    "partial resyncs",
    "full resyncs started",
    "snapshots completed",
    "slot resyncs",
    "Raft leader changes",
    "proposals with unknown outcome",
    "messages lost",
    "messages delivered twice",
    "messages delivered after newer ones",
    "crashes",
    "crashes of many at once",
    "partitions",
    "links cut in one direction only",
    "process pauses",
    "graceful shutdowns",
    "slot migrations",
    "nodes scaled in",
    "surplus primaries replaced",
];

impl Simulation for Cache {
    const NAME: &str = "cache";
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(simulate(seed, print))
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        counters.without(REQUIRED_COVERAGE.into_iter())
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_cache_core)
    }
}
