//! Developer tasks: `cargo xtask --help`.
#![cfg_attr(test, allow(clippy::unwrap_used))]

#[cfg(test)]
mod alerts;
mod architecture;
mod coverage;
mod dist;
#[cfg(test)]
mod documented;
#[cfg(test)]
mod external_schemas;
// Not `gen`, which is a keyword now.
mod generate;
mod image;
#[cfg(test)]
mod links;
mod mutants;
mod release;
mod soak;
mod variants;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Parser, Subcommand};
use quorate_devtools::{root, say, shipped, tool, workspace};

/// Developer tasks.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Xtask {
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Writes crds/ and docs/reference/ from the types, and slo/ from the examples.
    #[command(
        after_help = "Examples:\n  cargo xtask gen\n  cargo xtask gen --check    # as CI: shows what differs, and fails"
    )]
    Gen(generate::Gen),
    /// Checks which crate may use which (docs/internals/architecture.md), what the simulator links and what shipped binaries hold.
    #[command(after_help = "Example:\n  cargo xtask arrows")]
    Arrows,
    /// Builds the member variants that tests start.
    #[command(after_help = "Example:\n  cargo xtask variants")]
    Variants,
    /// Runs the long versions of `make test` and `make e2e`. Steps that have passed for this commit are skipped.
    #[command(
        after_help = "Examples:\n  cargo xtask soak\n  cargo xtask soak planted lab/demos\n  cargo xtask soak --list"
    )]
    Soak(soak::Soak),
    /// Mutation testing: checks that the simulations detect small changes to the code that they run.
    #[command(
        after_help = "Examples:\n  cargo xtask mutants --seed 6f1c2aa --sample 20\n  cargo xtask mutants --list\n  cargo xtask mutants --only raft/src/election.rs"
    )]
    Mutants(mutants::Mutants),
    /// Measures which lines of the workloads' cores the simulations reach.
    #[command(
        after_help = "Examples:\n  cargo xtask coverage\n  cargo xtask coverage --seeds 500 --unreached cache/core/src/cluster"
    )]
    Coverage(coverage::Coverage),
    /// Runs a benchmark.
    #[command(subcommand)]
    Bench(quorate_bench::Bench),
    /// Makes one image of every binary that users get, without Docker, and loads it into the running cluster.
    #[command(
        after_help = "Examples:\n  cargo xtask image\n  cargo xtask image --profile dev\n  cargo xtask image --no-load --output quorate.tar\n  cargo xtask image --tag quorate.local/quorate:broken --bin quorate-operator=/tmp/broken"
    )]
    Image(image::BuildImage),
    /// Builds a release: the tarball, images, charts, install.yaml, an SBOM and checksums.
    #[command(after_help = "Examples:\n  cargo xtask dist\n  cargo xtask dist --profile dev")]
    Dist(dist::Dist),
    /// Records the stored-data fixture of a newly released commit. Needs kcat, Java and Maven.
    #[command(after_help = "Example:\n  cargo xtask release HEAD")]
    Release(release::Record),
    /// A real Kubernetes of three nodes on this machine.
    #[command(subcommand)]
    Cluster(quorate_cluster::Cluster),
}

fn main() -> Result<()> {
    match Xtask::parse().task {
        Task::Gen(task) => task.run(&root()?),
        Task::Arrows => architecture::run(&root()?),
        Task::Mutants(task) => task.run(&root()?),
        Task::Coverage(task) => task.run(&root()?),
        Task::Soak(task) => task.run(&root()?),
        Task::Variants => variants::run(&workspace()?),
        Task::Bench(task) => task.run(&root()?),
        Task::Image(task) => task.run(&workspace()?),
        Task::Dist(task) => task.run(&workspace()?),
        Task::Release(task) => task.run(&root()?),
        Task::Cluster(task) => task.run(root),
    }
}

/// The cargo arguments that build a fully optimised simulator for long runs.
const SIMULATOR: [&str; 7] = [
    "build",
    "--profile",
    "soak",
    "--locked",
    "--workspace",
    "--bin",
    "quorate-sim",
];

/// The path of the binary that [`SIMULATOR`] builds.
fn simulator() -> Result<PathBuf> {
    Ok(workspace()?
        .target_directory
        .join("soak/quorate-sim")
        .into())
}
