//! `cargo xtask soak`: the long-running tests, in parts that can run separately. Parts that have passed for a commit are skipped.

mod parts;
mod passed;
#[cfg(test)]
mod tests;
pub mod timeout;

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use clap::builder::PossibleValuesParser;
use quorate_cluster::Cluster;

use crate::say::say;
use crate::tool;
use parts::{PARTS, Part, Step};
use passed::Passed;
use timeout::Termination;

/// Number of cases per property test.
const CASES: &str = "200000";

/// Options of `cargo xtask soak`.
#[derive(Debug, clap::Args)]
pub struct Soak {
    /// The parts to run; all by default.
    #[arg(value_name = "PART", value_parser = PossibleValuesParser::new(PARTS.iter().map(|part| part.name)))]
    parts: Vec<String>,
    /// Also run parts that have passed for this commit.
    #[arg(long)]
    again: bool,
    /// Only list the parts.
    #[arg(long)]
    list: bool,
}

impl Soak {
    /// Runs the parts in order, continues after failures, and prints a summary table.
    pub fn run(&self, root: &Path) -> Result<()> {
        let mut chosen = PARTS.iter().filter(|part| self.is_chosen(part));
        if self.list {
            return chosen.try_for_each(|part| say(format!("{:<12} {}", part.name, part.about)));
        }
        let commit = commit(root)?;
        if commit.is_none() {
            say("there are uncommitted changes: results are not recorded")?;
        }
        let mut passed = Passed::read(commit.as_deref())?;
        let mut table = vec![row("PART", "RESULT", "SECONDS")];
        let mut failed = Vec::new();
        for part in chosen {
            if let Some(seconds) = passed.seconds(part.name)
                && !self.again
            {
                table.push(row(part.name, "passed before", seconds));
                continue;
            }
            say(format!("== {}: {}", part.name, part.about))?;
            let started = Instant::now();
            let result = soak(root, part);
            let seconds = started.elapsed().as_secs();
            match result {
                Ok(()) => {
                    passed.add(part.name, seconds)?;
                    table.push(row(part.name, "passed", seconds));
                }
                Err(error) => {
                    say(format!("== {} failed: {error:#}", part.name))?;
                    table.push(row(part.name, "FAILED", seconds));
                    failed.push(part.name);
                }
            }
        }
        say(format!("\n{}", table.join("\n")))?;
        ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
        Ok(())
    }

    fn is_chosen(&self, part: &Part) -> bool {
        self.parts.is_empty() || self.parts.iter().any(|name| name == part.name)
    }
}

fn row(part: &str, result: &str, seconds: impl std::fmt::Display) -> String {
    format!("{part:<12} {result:<14} {seconds:>7}")
}

/// One part, until a step fails.
fn soak(root: &Path, part: &Part) -> Result<()> {
    let end = Instant::now() + part.timeout();
    for step in part.steps {
        for mut command in commands(root, step)? {
            // Our tests read one variable, and proptest the other.
            command
                .env("QUORATE_SOAK", "1")
                .env("PROPTEST_CASES", CASES);
            let command_line = format!("{command:?}");
            if timeout::run(command, || Instant::now() > end)? == Termination::Killed {
                // A killed test leaves its cluster running, which would block the next one.
                if step.is_on_kubernetes() {
                    Cluster::Down.run(|| Ok(root.into()))?;
                }
                bail!("{command_line} was killed: the part timed out");
            }
        }
    }
    Ok(())
}

fn commands(root: &Path, step: &Step) -> Result<Vec<Command>> {
    let cargo = |what: &[&str]| {
        let mut cargo = tool::cargo(root);
        cargo.args(what);
        cargo
    };
    Ok(match step {
        Step::Cargo(what, rest) => {
            let mut cargo = cargo(what);
            if !rest.is_empty() {
                cargo.arg("--").args(*rest);
            }
            vec![cargo]
        }
        Step::Simulate(rest) => vec![cargo(&crate::SIMULATOR), simulator(root, rest)?],
        Step::FindPlantedBugs(rest) => {
            let mut build = cargo(&crate::SIMULATOR);
            build.args(["--features", "quorate-sim/planted-bugs"]);
            vec![build, simulator(root, rest)?]
        }
    })
}

fn simulator(root: &Path, arguments: &[&str]) -> Result<Command> {
    let mut simulator = Command::new(crate::simulator()?);
    simulator.current_dir(root).args(arguments);
    Ok(simulator)
}

/// The current commit, if the working tree is clean.
fn commit(root: &Path) -> Result<Option<String>> {
    let root = root.to_str().context("non-UTF-8 path")?;
    let git = |arguments: &[&str]| tool::run("git", &[&["-C", root], arguments].concat());
    let changed = git(&["status", "--porcelain"])?;
    let head = git(&["rev-parse", "HEAD"])?;
    Ok(changed.is_empty().then(|| head.trim().to_owned()))
}
