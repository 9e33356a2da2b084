//! One step of `cargo xtask soak`: what it builds and runs, and its timeout.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use quorate_cluster::Cluster;

use super::timeout::{self, Termination};
use crate::tool;

/// Number of cases per property test.
const CASES: &str = "200000";
/// The CPU time of a simulation, and of the search for a bug that its recorded seed misses.
const CPU_BUDGET: &str = "--cpu-seconds=240";
/// The share of a timeout for first builds, such as those of earlier releases and Argo CD.
const BUILD_TIME: Duration = Duration::from_mins(60);

/// The unit that the soak runs and records. No step depends on another.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub name: &'static str,
    /// Estimated duration on two cores, once its tools are built.
    pub minutes: u64,
    pub action: Action,
}

/// What a step runs. Tests are selected by libtest's arguments, separated by spaces.
#[derive(Clone, Copy, Debug)]
pub enum Action {
    /// Tests of all crates.
    Units(&'static str),
    /// The same, after the default of an environment variable, as `NAME='value'`.
    UnitsWith(&'static str, &'static str),
    /// Tests of `tests/processes`.
    Processes(&'static str),
    /// The same, after the default of an environment variable, as `NAME='value'`.
    ProcessesWith(&'static str, &'static str),
    /// Tests of `tests/kubernetes`.
    Kubernetes(&'static str),
    /// The same, after the default of an environment variable, as `NAME='value'`.
    KubernetesWith(&'static str, &'static str),
    /// `make e2e` with the fast tier's load, after the default of an environment variable. It runs all kinds at once, which
    /// saturates two cores.
    FastTierWith(&'static str),
    /// The simulation that has the step's name.
    Simulate,
    /// The same with each planted bug. This folder of `lab/sim/src` has its `planted.txt`.
    Planted(&'static str),
    /// A subcommand of `cargo xtask`.
    Xtask(&'static str),
}

impl Step {
    /// Builds what the step needs, and runs it.
    pub fn run(&self, root: &Path) -> Result<()> {
        let end = Instant::now() + BUILD_TIME + Duration::from_mins(2 * self.minutes);
        for mut command in self.commands(root)? {
            if !matches!(self.action, Action::FastTierWith(_)) {
                // Our tests read one variable, and proptest the other.
                command
                    .env("QUORATE_SOAK", "1")
                    .env("PROPTEST_CASES", CASES);
            }
            let command_line = format!("{command:?}");
            if timeout::run(command, || Instant::now() > end)? == Termination::Killed {
                // A killed test leaves its cluster running, which would block the next one.
                if matches!(
                    self.action,
                    Action::Kubernetes(_) | Action::KubernetesWith(..) | Action::FastTierWith(_)
                ) {
                    Cluster::Down.run(|| Ok(root.into()))?;
                }
                bail!("{command_line} was killed: the step timed out");
            }
        }
        Ok(())
    }

    fn commands(&self, root: &Path) -> Result<Vec<Command>> {
        let cargo = |arguments: &str| {
            let mut cargo = tool::cargo(root);
            cargo.args(arguments.split_whitespace());
            cargo
        };
        let test = "test --locked --workspace --no-fail-fast";
        let end_to_end = |target: &str, tests: &str| {
            vec![
                cargo("build --locked --workspace --bins"),
                cargo("xtask variants"),
                cargo(&format!(
                    "{test} --test {target} -- --nocapture --test-threads=1 {tests}"
                )),
            ]
        };
        let simulate = |arguments: &[&str]| -> Result<Vec<Command>> {
            // One build serves all steps: a bug is off unless `--plant` names it.
            let mut build = tool::cargo(root);
            build.args(crate::SIMULATOR);
            build.arg("--features=quorate-sim/planted-bugs");
            let mut simulator = Command::new(crate::simulator()?);
            simulator.current_dir(root);
            simulator.args([self.name, CPU_BUDGET]).args(arguments);
            Ok(vec![build, simulator])
        };
        Ok(match self.action {
            Action::Units(tests) => vec![cargo(&format!("{test} --lib --tests -- {tests}"))],
            Action::UnitsWith(variable, tests) => vec![cargo(&format!(
                "{test} --config=env.{variable} --lib --tests -- {tests}"
            ))],
            Action::Processes(tests) => end_to_end("processes", tests),
            Action::ProcessesWith(variable, tests) => {
                end_to_end(&format!("processes --config=env.{variable}"), tests)
            }
            Action::Kubernetes(tests) => end_to_end("kubernetes", tests),
            Action::KubernetesWith(variable, tests) => {
                end_to_end(&format!("kubernetes --config=env.{variable}"), tests)
            }
            Action::FastTierWith(variable) => {
                end_to_end(&format!("kubernetes --config=env.{variable}"), "fast::")
            }
            Action::Simulate => simulate(&[])?,
            Action::Planted(folder) => {
                let recorded = format!("--recorded=lab/sim/src/{folder}/planted.txt");
                simulate(&["--plant=all", recorded.as_str()])?
            }
            Action::Xtask(task) => vec![cargo(&format!("xtask {task}"))],
        })
    }
}
