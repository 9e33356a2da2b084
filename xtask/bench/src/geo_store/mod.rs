//! Benchmarks GeoStore members, with one scenario per performance target. Clients use the Redis protocol.

mod anti_entropy;
mod cluster;
mod footprint;
mod proxy;
mod replication;
mod throughput;
mod workload;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, CommandFactory, Parser};
use quorate_devtools::shipped::build_release;
use quorate_devtools::target_folder;
use rustix::process::{Resource, getrlimit, setrlimit};

use super::output::Output;
use super::usage;
use cluster::Setup;

/// Measures GeoStore: throughput beside Valkey, convergence, contention, anti-entropy, metadata and memory.
#[derive(Debug, Args)]
#[command(
    after_help = "Without a scenario it runs all of them. `throughput` needs micromamba, to install Valkey. Examples:\n  cargo xtask bench geo-store\n  cargo xtask bench geo-store memory --keys 10000000"
)]
pub struct Bench {
    #[command(subcommand)]
    scenario: Option<Scenario>,
    /// A member binary to measure, instead of building one.
    #[arg(long, global = true, value_name = "PATH")]
    member: Option<PathBuf>,
    /// Also write the report to this file.
    #[arg(long, global = true)]
    output: Option<PathBuf>,
}

#[derive(Clone, Debug, Parser)]
enum Scenario {
    Throughput(throughput::Throughput),
    Convergence(replication::Convergence),
    Contention(replication::Contention),
    Repair(anti_entropy::Repair),
    Refill(anti_entropy::Refill),
    Metadata(footprint::Metadata),
    Memory(footprint::Memory),
}

impl Bench {
    /// Runs the selected scenario, or all of them.
    pub fn run(&self) -> Result<()> {
        let binary = match &self.member {
            Some(binary) => binary.clone(),
            None => build_release()?.join("quorate-geo-store"),
        };
        // The usual soft limit of 1,024 is too low for 1,000 clients.
        let mut open_files = getrlimit(Resource::Nofile);
        open_files.current = open_files.maximum;
        setrlimit(Resource::Nofile, open_files)?;
        let mut out = Output::default();
        let selected = self.scenario.clone();
        for scenario in selected.map_or_else(Scenario::all, |one| vec![one]) {
            // The target folder is on a real disk; the system's temporary folder may be a tmpfs.
            let folder = tempfile::tempdir_in(target_folder()?)?;
            let setup = Setup {
                binary: &binary,
                folder: folder.path(),
            };
            let runtime = tokio::runtime::Builder::new_multi_thread()
                .worker_threads(1)
                .enable_all()
                .build()?;
            let before = usage::load_average()?;
            runtime.block_on(scenario.run(setup, &mut out))?;
            let after = usage::load_average()?;
            out.line(&format!("load average {before} before, {after} after\n"))?;
        }
        out.save(self.output.as_deref())
    }
}

impl Scenario {
    /// Every scenario, with its default options.
    fn all() -> Vec<Self> {
        let command = Self::command();
        let names = command.get_subcommands().map(clap::Command::get_name);
        names.map(|name| Self::parse_from(["", name])).collect()
    }

    async fn run(&self, setup: Setup<'_>, out: &mut Output) -> Result<()> {
        match self {
            Self::Throughput(it) => it.run(setup, out).await,
            Self::Convergence(it) => it.run(setup, out).await,
            Self::Contention(it) => it.run(setup, out).await,
            Self::Repair(it) => it.run(setup, out).await,
            Self::Refill(it) => it.run(setup, out).await,
            Self::Metadata(it) => it.run(setup, out).await,
            Self::Memory(it) => it.run(setup, out).await,
        }
    }
}
