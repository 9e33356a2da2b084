//! Runs a `quorate-sim` subcommand and prints its results.

mod arguments;
mod planted;
mod recorded;

use std::num::NonZero;
use std::sync::Mutex;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use quorate_sim::{Failure, Simulation, run_seed, run_seeds};

pub use arguments::Arguments;
use arguments::used_cpu_seconds;
use planted::find_planted_bug;

/// A run with at least this many seeds must reach every coverage counter.
const MIN_SEEDS_FOR_COVERAGE: u64 = 1000;

/// Runs the simulation. Fails if a property is violated.
pub fn run<S: Simulation>(arguments: &Arguments) -> Result<()> {
    let threads = arguments
        .threads
        .or_else(|| available_parallelism().ok())
        .map_or(1, NonZero::get);
    if let Some(name) = &arguments.plant {
        return find_planted_bug::<S>(arguments, name, threads);
    }
    if let Some(seed) = arguments.seed {
        let outcome = run_seed::<S>(seed, arguments.trace).or_else(report_failure::<S, _>)?;
        let (length, hash) = (outcome.length, outcome.hash);
        println!("seed {seed}: {length} {}, trace {hash:016x}", S::UNIT);
        println!("{}", outcome.counters);
        return Ok(());
    }
    let last_report = Mutex::new(Instant::now());
    let report_progress = |done: u64| {
        let Ok(mut last) = last_report.lock() else {
            return;
        };
        if last.elapsed() > Duration::from_secs(5) {
            *last = Instant::now();
            eprintln!("{done} seeds so far");
        }
    };
    let report = run_seeds::<S>(arguments.seeds(), threads, Duration::MAX, &report_progress)
        .or_else(report_failure::<S, _>)?;
    let (length, longest) = (report.length, report.longest);
    println!("{report}; {length} {}, {longest} in the longest", S::UNIT);
    let missing = S::missing(&report.counters);
    if arguments.cpu_seconds.is_some() {
        // The number of seeds depends on the machine, so coverage must not decide the result.
        if !missing.is_empty() {
            println!("not reached: {}", missing.join(", "));
        }
        let used = used_cpu_seconds();
        println!(
            "{}: {} seeds in {used:.1} CPU seconds",
            S::NAME,
            report.seeds
        );
    } else if report.seeds >= MIN_SEEDS_FOR_COVERAGE && !missing.is_empty() {
        bail!("never reached: {}", missing.join(", "));
    }
    Ok(())
}

fn report_failure<S: Simulation, T>(Failure { seed, what }: Failure) -> Result<T> {
    let name = S::NAME;
    bail!("seed {seed}: {what}\nreproduce with: quorate-sim {name} --seed {seed} --trace")
}
