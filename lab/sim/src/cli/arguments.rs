//! The command line options that all subcommands share.

use std::num::NonZero;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

const DEFAULT_SEEDS: u64 = 1000;

/// Options of a simulation run.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of seeds to run; 1000 by default, and no limit with --cpu-seconds.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// First seed to run.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Start no further seeds after this many seconds; with --plant, for each bug.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// Start no further seeds after this much CPU time of all threads; with --plant, for each bug.
    #[arg(long, value_name = "N", conflicts_with = "seed", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) cpu_seconds: Option<u32>,
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "first"])]
    pub(super) seed: Option<u64>,
    /// Print every event (with --seed).
    // clap waives a requirement that conflicts with another given option.
    #[arg(long, requires = "seed", conflicts_with_all = ["seeds", "first", "cpu_seconds"])]
    pub(super) trace: bool,
    /// Maximum number of threads; all cores by default.
    #[arg(long)]
    pub(super) threads: Option<NonZero<usize>>,
    /// Plant a known bug and search for it: its name, `all`, or `recorded` for those in the --recorded file (needs a build with
    /// --features planted-bugs).
    #[arg(long)]
    pub(super) plant: Option<String>,
    /// Try the seed that this file records for each bug before searching other seeds (with --plant).
    #[arg(long, value_name = "FILE", requires = "plant")]
    pub(super) recorded: Option<PathBuf>,
    /// Record in this file which seed found each bug (with --plant).
    #[arg(
        long,
        value_name = "FILE",
        requires = "plant",
        conflicts_with = "recorded"
    )]
    pub(super) record: Option<PathBuf>,
}

impl Arguments {
    /// The consecutive seeds to run. The time budgets begin with this call.
    pub(super) fn seeds(&self) -> impl Iterator<Item = u64> + Send + use<> {
        let (default_count, deadline) = match self.cpu_seconds {
            Some(budget) => (u64::MAX, used_cpu_seconds() + f64::from(budget)),
            None => (DEFAULT_SEEDS, f64::INFINITY),
        };
        let (first, count) = match self.seed {
            Some(seed) => (seed, 1),
            None => (self.first, self.seeds.unwrap_or(default_count)),
        };
        let started = Instant::now();
        let timeout = self.seconds.map_or(Duration::MAX, Duration::from_secs);
        (first..=first.saturating_add(count - 1))
            .take_while(move |_| used_cpu_seconds() < deadline && started.elapsed() < timeout)
    }
}

/// The CPU time of this process so far.
pub(super) fn used_cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::Arguments;

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        let command = Arguments::augment_args(Command::new("sim").no_binary_name(true));
        Arguments::from_arg_matches(&command.try_get_matches_from(line.split(' '))?)
    }

    #[test]
    fn options_without_an_effect_are_refused() {
        for line in [
            "--seconds 0",
            "--threads 0",
            "--trace",
            "--trace --cpu-seconds 1",
            "--trace --seeds 2",
            "--trace --first 2",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn options_select_the_seeds() {
        let seeds = |line| Vec::from_iter(parse(line).unwrap().seeds());
        assert_eq!(seeds("--plant all --seed 7 --trace"), [7]);
        assert_eq!(seeds("--first 3 --seeds 2"), [3, 4]);
    }
}
