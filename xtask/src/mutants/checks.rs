//! Builds the mutated workspace, and runs its tests and simulations with one mutant active.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;

use super::targets::Target;
use super::weave;
use crate::say::say;
use crate::tool;

/// Some mutants make queues grow without bound.
const MAX_MEMORY_BYTES: u64 = 4 << 30;
/// The limit of a run without a mutant.
const MAX_CPU_SECONDS: u64 = 600;
const MIN_CPU_SECONDS: u64 = 10;

/// How a mutant was detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detection {
    Test,
    Simulation,
    Timeout,
}

/// A test binary or a simulation.
struct Check {
    /// The crate's folder, or the simulation's name.
    name: &'static str,
    detection: Detection,
    program: PathBuf,
    arguments: Vec<String>,
    folder: PathBuf,
    /// The limit is on CPU time, so that a busy machine does not look like an endless loop.
    cpu_seconds: u64,
}

/// All checks, tests first because they are shorter.
pub struct Checks(Vec<Check>);

impl Checks {
    /// Builds the checks, and verifies that each passes without a mutant.
    pub fn prepare(tree: &Path, targets: &[&Target], seeds: u64) -> Result<Self> {
        let (mut checks, mut simulator) = (Vec::new(), None);
        for artifact in build(tree, targets)? {
            let Some(program) = artifact["executable"].as_str().map(PathBuf::from) else {
                continue;
            };
            let manifest = Path::new(artifact["manifest_path"].as_str().unwrap_or_default());
            if artifact["profile"]["test"] == false {
                simulator = Some(program);
            } else if let Some(target) = targets
                .iter()
                .find(|target| manifest.ends_with(format!("{}/Cargo.toml", target.package)))
            {
                checks.push(Check {
                    name: target.package,
                    detection: Detection::Test,
                    program,
                    arguments: vec!["--test-threads=1".into()],
                    folder: tree.join(target.package),
                    cpu_seconds: MAX_CPU_SECONDS,
                });
            }
        }
        let simulator = simulator.context("cargo built no simulator")?;
        for &name in BTreeSet::from_iter(targets.iter().flat_map(|target| target.simulations)) {
            checks.push(Check {
                name,
                detection: Detection::Simulation,
                program: simulator.clone(),
                arguments: vec![
                    name.into(),
                    "--threads=1".into(),
                    format!("--seeds={seeds}"),
                ],
                folder: tree.into(),
                cpu_seconds: MAX_CPU_SECONDS,
            });
        }
        for check in &mut checks {
            let started = Instant::now();
            ensure!(
                check.run(usize::MAX)?.is_none(),
                "{} {} fails without a mutant",
                check.program.display(),
                check.arguments.join(" ")
            );
            let seconds = started.elapsed().as_secs();
            say(format!("baseline: {} in {seconds} s", check.name))?;
            check.cpu_seconds = MIN_CPU_SECONDS + 3 * seconds;
        }
        Ok(Self(checks))
    }

    /// Runs the checks of a mutant until one fails.
    pub fn detect(&self, target: &Target, number: usize) -> Result<Option<Detection>> {
        for check in &self.0 {
            if (check.name == target.package || target.simulations.contains(&check.name))
                && let Some(detection) = check.run(number)?
            {
                return Ok(Some(detection));
            }
        }
        Ok(None)
    }
}

impl Check {
    fn run(&self, number: usize) -> Result<Option<Detection>> {
        let mut child = Command::new("prlimit")
            .args([
                format!("--data={MAX_MEMORY_BYTES}"),
                format!("--cpu={}", self.cpu_seconds),
                "--core=0".into(),
            ])
            .arg(&self.program)
            .args(&self.arguments)
            .current_dir(&self.folder)
            .env("CARGO_MANIFEST_DIR", &self.folder)
            .env(weave::CHOSEN, number.to_string())
            // One mutant's failing cases must not become the input of the next.
            .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
            .env("PROPTEST_MAX_SHRINK_ITERS", "0")
            // The soak's case counts would make each mutant take minutes.
            .env_remove("PROPTEST_CASES")
            .env_remove("QUORATE_SOAK")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("cannot run prlimit")?;
        // A test binary would go on after its first failure.
        let output = BufReader::new(child.stdout.take().context("no output")?);
        let mut lines = output.split(b'\n').map_while(Result::ok);
        let has_failed = lines.any(|line| line.ends_with(b"... FAILED"));
        if has_failed {
            child.kill()?;
        }
        let status = child.wait()?;
        if !has_failed && status.signal() == Some(Signal::KILL.as_raw()) {
            return Ok(Some(Detection::Timeout));
        }
        Ok((has_failed || !status.success()).then_some(self.detection))
    }
}

/// Returns cargo's messages. The copy needs its own target folder, because its crates have the same names and hashes as ours.
fn build(tree: &Path, targets: &[&Target]) -> Result<Vec<Value>> {
    let packages = targets
        .iter()
        .map(|target| format!("--package={}", target.crate_name()));
    let output = tool::cargo(tree)
        .env("CARGO_TARGET_DIR", tree.with_file_name("built"))
        .args([
            "build",
            "--locked",
            "--message-format=json-render-diagnostics",
            "--tests",
            "--bin=quorate-sim",
            "--package=quorate-sim",
        ])
        .args(packages)
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(
        output.status.success(),
        "the mutated workspace does not build: see above"
    );
    Ok(serde_json::Deserializer::from_slice(&output.stdout)
        .into_iter()
        .collect::<Result<_, _>>()?)
}
