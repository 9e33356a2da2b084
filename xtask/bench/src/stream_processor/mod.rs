//! Benchmarks one StreamProcessor worker, beside Flink.

mod cluster;
mod events;
mod flink;
mod latency;
mod nexmark;
mod queries;
pub(crate) mod state;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, ValueEnum};
use quorate_devtools::shipped::build_release;
use quorate_devtools::target_folder;

use self::cluster::Cluster;
use crate::output::Output;
use crate::{probe, usage};

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Scenario {
    /// Nexmark queries and a keyed aggregate, alternating with Flink. Needs Java 17 and Maven.
    Nexmark,
    /// A keyed aggregate, at least once, from the producer to the consumer.
    Latency,
    /// Memory, recovery and key group moves with large state.
    State,
}

/// Measures a StreamProcessor: CPU per event and memory beside Flink, latency, recovery and moves.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  cargo xtask bench stream-processor nexmark --queries q5,q11")]
pub struct Bench {
    /// What to measure.
    #[arg(value_enum, default_values = ["nexmark", "latency", "state"])]
    scenarios: Vec<Scenario>,
    #[command(flatten)]
    nexmark: nexmark::NexmarkOptions,
    #[command(flatten)]
    latency: latency::LatencyOptions,
    #[command(flatten)]
    state: state::StateOptions,
    /// A folder with `quorate` and the two kinds' members, to use instead of building them.
    #[arg(long)]
    bin_dir: Option<PathBuf>,
    /// Also write the report to this file.
    #[arg(long)]
    output: Option<PathBuf>,
}

impl Bench {
    /// Runs the selected scenarios.
    pub fn run(&self) -> Result<()> {
        let binaries = self.bin_dir.clone().map_or_else(build_release, Ok)?;
        let out = &mut Output::default();
        out.line(&format!(
            "StreamProcessor, 1 worker, 1 broker, 1 partition per topic, JSON, a checkpoint per second, {} cores",
            std::thread::available_parallelism()?
        ))?;
        for scenario in &self.scenarios {
            // The target folder is on a real disk; the system's temporary folder may be a tmpfs.
            let folder = tempfile::tempdir_in(target_folder()?)?;
            out.line(&probe::fsync(folder.path(), "before")?)?;
            let before = usage::load_average()?;
            let cluster = Cluster::start(&binaries, folder.path())?;
            match scenario {
                Scenario::Nexmark => self.nexmark.run(&cluster, out)?,
                Scenario::Latency => self.latency.run(&cluster, out)?,
                Scenario::State => self.state.run(&cluster, out)?,
            }
            out.line(&format!(
                "load average {before} before, {} after\n",
                usage::load_average()?
            ))?;
        }
        out.save(self.output.as_deref())
    }
}
