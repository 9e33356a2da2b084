//! The `Simulation` trait that every deterministic simulation implements, and runners for one random seed or for many in
//! parallel.

use std::fmt::{self, Display};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::seeds::{
    Bug, DETERMINISM_CHECK_INTERVAL, Failure, catch_failure, check_determinism, for_each_seed,
};

/// Coverage counters that can be merged across seeds.
pub trait Count: Default + Display + Send {
    /// Adds those of another seed.
    fn merge(&mut self, other: &Self);
}

/// A deterministic simulation.
pub trait Simulation {
    /// The subcommand.
    const NAME: &str;
    /// What the length of a simulation is counted in.
    const UNIT: &str;
    /// Its coverage counters.
    type Counters: Count;

    /// Runs one seed to its end. A violated property may also cause a panic.
    ///
    /// # Errors
    /// The first property that does not hold.
    fn simulate(seed: u64, print: bool) -> Result<Outcome<Self::Counters>, Failure>;

    /// The coverage counters that a long run must reach and that are still zero.
    fn missing(counters: &Self::Counters) -> Vec<&'static str>;

    /// The bugs that can be planted in this build.
    fn bugs() -> Vec<Bug>;
}

/// The result of one seed.
#[derive(Clone, Debug, Default)]
pub struct Outcome<C> {
    /// The coverage counters.
    pub counters: C,
    /// The fingerprint of its trace.
    pub hash: u64,
    /// The length in [`Simulation::UNIT`].
    pub length: u64,
}

/// The combined result of many seeds.
#[derive(Clone, Debug, Default)]
pub struct Report<C> {
    /// The number of distinct seeds run.
    pub seeds: u64,
    /// How many of them ran twice.
    pub twice: u64,
    /// The merged coverage counters.
    pub counters: C,
    /// The total length of all seeds.
    pub length: u64,
    /// The length of the longest seed.
    pub longest: u64,
    /// How long the run took.
    pub elapsed: Duration,
}

/// Runs one seed.
///
/// # Errors
/// The first property that does not hold.
pub fn run_seed<S: Simulation>(seed: u64, print: bool) -> Result<Outcome<S::Counters>, Failure> {
    catch_failure(seed, print, || S::simulate(seed, print))
}

/// Runs seeds on `threads` threads until one fails, and starts none after `longest`. `progress` receives the number done.
///
/// # Errors
/// The first property that does not hold.
pub fn run_seeds<S: Simulation>(
    seeds: impl Iterator<Item = u64> + Send,
    threads: usize,
    longest: Duration,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<Report<S::Counters>, Failure> {
    let begun = Instant::now();
    let report = Mutex::new(Report::<S::Counters>::default());
    let seeds = seeds.take_while(|_| begun.elapsed() <= longest);
    let (failed, _) = for_each_seed(seeds, threads, &|seed| {
        let outcome =
            check_determinism(seed, || run_seed::<S>(seed, false), |outcome| outcome.hash)?;
        let mut report = report.lock().unwrap_or_else(PoisonError::into_inner);
        report.seeds += 1;
        report.twice += u64::from(seed.is_multiple_of(DETERMINISM_CHECK_INTERVAL));
        report.length += outcome.length;
        report.longest = report.longest.max(outcome.length);
        report.counters.merge(&outcome.counters);
        progress(report.seeds);
        Ok(())
    });
    match failed {
        Some(failure) => Err(failure),
        None => Ok(Report {
            elapsed: begun.elapsed(),
            ..report.into_inner().unwrap_or_else(PoisonError::into_inner)
        }),
    }
}

impl<C: Display> Display for Report<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.elapsed.as_secs_f64();
        write!(
            f,
            "{}\n{} seeds ({} of them twice, with equal traces) in {seconds:.1} s: {:.0} seeds/s",
            self.counters,
            self.seeds,
            self.twice,
            self.seeds as f64 / seconds
        )
    }
}
