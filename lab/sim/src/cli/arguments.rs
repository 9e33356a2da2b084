//! The command line options that all subcommands share.

use std::path::PathBuf;

/// Options of a simulation run.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) seeds: u64,
    /// First seed to run.
    #[arg(long, default_value_t = 0)]
    pub(super) first: u64,
    /// Start no further seeds after this many seconds.
    #[arg(long)]
    pub(super) seconds: Option<u64>,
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
