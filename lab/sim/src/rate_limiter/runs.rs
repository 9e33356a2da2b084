//! The simulation as any other.

use super::Limits;
use super::world::simulate;
use crate::counters::Counters;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure, bugs_of};

/// What a long run must have reached.
const DEMANDED: [&str; 32] = [
    "let through by the owner",
    "refused by the owner",
    "refused for want of a counter",
    "set aside by an owner",
    "let through by several owners",
    "refused by one of several owners",
    "let through by a loan",
    "let through by hearsay",
    "let through by a share",
    "over a limit that only counts",
    "asked again while counters change hands",
    "asked by another ring",
    "rings that another member showed",
    "handed over to who has no room",
    "loans",
    "counters handed over",
    "counters told to who has them next",
    "counters lost with their owner",
    "let through in doubt",
    "refused in doubt",
    "changes of the ring",
    "thrown out of the ring alive",
    "gone from the ring",
    "messages lost",
    "messages delivered twice",
    "messages delivered after newer ones",
    "crashes",
    "partitions",
    "links cut in one direction only",
    "processes stopped for a while",
    "processes that ended as they should",
    "reads of the ring that came late",
];

impl Simulation for Limits {
    const NAME: &str = "limits";
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(simulate(seed, print))
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        counters.without(DEMANDED.into_iter())
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_rate_limiter_core)
    }
}
