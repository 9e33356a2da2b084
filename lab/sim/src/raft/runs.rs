//! Implements [`Simulation`] for the Raft group simulation.

use super::Raft;
use super::counters::{Counters, Reached};
use super::world::simulate;
use crate::runs::{Outcome, Simulation};
use crate::seeds::{Bug, Failure, bugs_of};

impl Simulation for Raft {
    const NAME: &str = "raft";
    const UNIT: &str = "events";
    type Counters = Counters;

    fn simulate(seed: u64, print: bool) -> Result<Outcome<Counters>, Failure> {
        Ok(simulate(seed, print))
    }

    fn missing(counters: &Counters) -> Vec<&'static str> {
        let missing = counters.missing().into_iter();
        missing.map(Reached::text).collect()
    }

    fn bugs() -> Vec<Bug> {
        bugs_of!(quorate_raft, quorate_group_core, quorate_store)
    }
}
