//! The arguments of `quorate lab` and `quorate demo`, which both execute `quorate-lab`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::check_args::CheckArgs;
use crate::duration;

/// The exit code of every error, including usage errors. Lower codes are verdicts.
pub const EXIT_ERROR: u8 = 3;

/// The arguments of `quorate lab`.
#[derive(Debug, Args)]
pub struct LabArgs {
    /// The subcommand.
    #[command(subcommand)]
    pub command: LabCommand,
}

/// A subcommand of `quorate lab`.
#[derive(Debug, Subcommand)]
pub enum LabCommand {
    /// Runs a plan: starts a system, breaks it under load, checks the history and writes a report.
    ///
    /// The first word of the output is `valid`, `invalid` or `unknown`, with exit code 0, 1 or 2.
    /// Errors exit with 3 or more. The lab creates its own resource, and deletes it afterwards.
    #[command(
        after_help = "Examples:\n  quorate lab run register\n  quorate lab run mine.yaml --seed 7 --duration 5m\n  quorate lab run mine.yaml --sim"
    )]
    Run(RunArgs),
    /// Checks a recorded history.
    ///
    /// The first word of the output is `valid`, `invalid` or `unknown`, with exit code 0, 1 or 2.
    /// Errors exit with 3 or more.
    #[command(after_help = "Example:\n  quorate lab check history.jsonl")]
    Check(CheckArgs),
    /// Compares replication protocols under the same simulated faults.
    #[command(after_help = "Example:\n  quorate lab compare --seed 7")]
    Compare(CompareArgs),
    /// Prints a built-in plan. Without a name, it lists them.
    #[command(
        after_help = "Examples:\n  quorate lab example\n  quorate lab example register > mine.yaml"
    )]
    Example(ExampleArgs),
}

/// The arguments of `quorate lab run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// A plan file, `-` for standard input, or the name of a built-in plan.
    pub plan: String,
    /// Replaces the plan's seed. Without either, the seed is random.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Replaces the plan's duration, such as 30s or 5m.
    #[arg(long, value_parser = duration::parse_flag)]
    pub duration: Option<Duration>,
    /// The folder for the history, the reports and the logs. By default it is a new folder in
    /// ./lab-runs.
    #[arg(short, long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Runs in the simulator, where a seed reproduces the run exactly.
    #[arg(long, conflicts_with_all = ["break_existing", "images"])]
    pub sim: bool,
    /// Injects the faults into this existing resource of the plan's kind, instead of creating one.
    /// Its clients will see the faults. The workload uses keys of its own.
    #[arg(long, value_name = "NAME", conflicts_with = "images")]
    pub break_existing: Option<String>,
    /// Maps an image to a local binary, for example for an upgrade; repeatable.
    #[arg(long = "image", value_name = "NAME=PATH", value_parser = image_entry)]
    pub images: Vec<(String, PathBuf)>,
}

/// The arguments of `quorate lab compare`.
#[derive(Debug, Args)]
pub struct CompareArgs {
    /// Takes the size, the load and the nemeses from this plan.
    pub plan: Option<String>,
    /// The seed of the first run. By default it is the plan's seed, or 1.
    #[arg(long)]
    pub seed: Option<u64>,
    /// The number of runs of each protocol.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: u64,
}

/// The arguments of `quorate lab example`.
#[derive(Debug, Args)]
pub struct ExampleArgs {
    /// The name of a built-in plan.
    pub name: Option<String>,
}

/// Parses the value of `--image`, for `quorate up` too.
pub fn image_entry(text: &str) -> Result<(String, PathBuf), String> {
    let entry = text
        .split_once('=')
        .filter(|(name, path)| !name.is_empty() && !path.is_empty());
    entry
        .map(|(name, path)| (name.to_owned(), path.into()))
        .ok_or_else(|| "write it as NAME=PATH".to_owned())
}

/// The hidden subcommand of `quorate-lab` that `quorate demo` executes.
pub const DEMO_SUBCOMMAND: &str = "__demo";

#[derive(Debug, Args)]
pub struct DemoArgs {
    /// The kind.
    pub kind: Option<String>,
    /// The demo to run.
    pub name: Option<String>,
    /// Runs a shortened demo that takes a few seconds.
    #[arg(long, requires = "name")]
    pub brief: bool,
}
