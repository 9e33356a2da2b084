//! The command line options that all subcommands share.

use std::path::PathBuf;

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
    /// Start no further seeds after this many seconds.
    #[arg(long)]
    pub(super) seconds: Option<u64>,
    /// Start no further seeds after this much CPU time of all threads; with --plant, for each bug.
    #[arg(long, value_name = "N", conflicts_with = "seed", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) cpu_seconds: Option<u32>,
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "first"])]
    pub(super) seed: Option<u64>,
    /// Print every event (with --seed).
    #[arg(long, requires = "seed")]
    pub(super) trace: bool,
    /// Number of threads; all cores by default.
    #[arg(long)]
    pub(super) threads: Option<usize>,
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
    /// The consecutive seeds to run. The budget of CPU time begins with this call.
    pub(super) fn seeds(&self) -> impl Iterator<Item = u64> + Send + use<> {
        let (default_count, deadline) = match self.cpu_seconds {
            Some(budget) => (u64::MAX, used_cpu_seconds() + f64::from(budget)),
            None => (DEFAULT_SEEDS, f64::INFINITY),
        };
        let end = self
            .first
            .saturating_add(self.seeds.unwrap_or(default_count));
        (self.first..end).take_while(move |_| used_cpu_seconds() < deadline)
    }
}

/// The CPU time of this process so far.
pub(super) fn used_cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}
