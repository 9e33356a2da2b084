//! Command line options and output shared by all `quorate-sim` subcommands.

mod planted;
mod recorded;

use std::num::NonZero;
use std::path::PathBuf;
use std::sync::Mutex;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use quorate_sim::{Failure, Simulation, run_seed, run_seeds};

use planted::find_planted_bug;

/// A run with at least this many seeds must reach every coverage counter.
const MIN_SEEDS_FOR_COVERAGE: u64 = 1000;

/// Options of a simulation run.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// First seed to run.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Start no further seeds after this many seconds.
    #[arg(long)]
    seconds: Option<u64>,
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "first"])]
    seed: Option<u64>,
    /// Print every event (with --seed).
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Number of threads; all cores by default.
    #[arg(long)]
    threads: Option<usize>,
    /// Plant a known bug and search for it: its name, `all`, or `recorded` for those in the --recorded file (needs a build with
    /// --features planted-bugs).
    #[arg(long)]
    plant: Option<String>,
    /// Try the seed that this file records for each bug before searching other seeds (with --plant).
    #[arg(long, value_name = "FILE", requires = "plant")]
    recorded: Option<PathBuf>,
    /// Record in this file which seed found each bug (with --plant).
    #[arg(
        long,
        value_name = "FILE",
        requires = "plant",
        conflicts_with = "recorded"
    )]
    record: Option<PathBuf>,
}

/// Runs the simulation. Fails if a property is violated.
pub fn run<S: Simulation>(arguments: &Arguments) -> Result<()> {
    let threads = arguments
        .threads
        .unwrap_or_else(|| available_parallelism().map_or(1, NonZero::get));
    let seeds = arguments.first..arguments.first.saturating_add(arguments.seeds);
    if let Some(name) = &arguments.plant {
        return find_planted_bug::<S>(arguments, name, &seeds, threads);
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
            eprintln!("{done} of {} seeds", arguments.seeds);
        }
    };
    let longest = arguments.seconds.map_or(Duration::MAX, Duration::from_secs);
    let report = run_seeds::<S>(seeds, threads, longest, &report_progress)
        .or_else(report_failure::<S, _>)?;
    let (length, longest) = (report.length, report.longest);
    println!("{report}; {length} {}, {longest} in the longest", S::UNIT);
    let missing = S::missing(&report.counters);
    if report.seeds >= MIN_SEEDS_FOR_COVERAGE && !missing.is_empty() {
        bail!("never reached: {}", missing.join(", "));
    }
    Ok(())
}

fn report_failure<S: Simulation, T>(Failure { seed, what }: Failure) -> Result<T> {
    let name = S::NAME;
    bail!("seed {seed}: {what}\nreproduce with: quorate-sim {name} --seed {seed} --trace")
}
