//! Implements [`Simulation`] for the rate limiter.

use super::Limiters;
use super::world::simulate;
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure, bugs_of};

/// The events that a long run must reach at least once.
const REQUIRED_COVERAGE: [&str; 32] = [
    "allowed by the owner",
    "refused by the owner",
    "refused because the counter table was full",
    "reserved by an owner",
    "allowed by several owners",
    "refused by one of several owners",
    "allowed from a lease",
    "allowed by gossip",
    "allowed by local fallback",
    "over limit in shadow mode",
    "retried during a handover",
    "requests with another ring version",
    "rings received from a peer",
    "handed over to a full table",
    "leases granted",
    "counters handed over",
    "counters replicated",
    "counters lost with their owner",
    "allowed in doubt",
    "refused in doubt",
    "ring changes",
    "healthy members evicted",
    "missing members evicted",
    "messages lost",
    "messages delivered twice",
    "messages delivered after newer ones",
    "crashes",
    "partitions",
    "links cut in one direction only",
    "processes stopped for a while",
    "graceful shutdowns",
    "slow ring reads",
];

impl Simulation for Limiters {
    const NAME: &str = "limits";
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(simulate(seed, print))
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        counters.without(REQUIRED_COVERAGE.into_iter())
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_rate_limiter_core)
    }
}
