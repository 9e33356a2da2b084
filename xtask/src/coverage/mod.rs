//! `cargo xtask coverage`: the line coverage of the workloads' cores under simulation alone.

mod lcov;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_devtools::target_folder;

use crate::mutants::targets::{TARGETS, Target};
use crate::say::say;
use crate::tool;

/// Options of `cargo xtask coverage`.
#[derive(Debug, clap::Args)]
pub struct Coverage {
    /// Seeds for each simulation.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// Also list the unreached lines of the files whose path contains this text.
    #[arg(long, value_name = "TEXT")]
    unreached: Option<String>,
}

impl Coverage {
    /// Prints a Markdown table with a row for each core.
    pub fn run(&self, root: &Path) -> Result<()> {
        let report = self.measure(root)?;
        let files = lcov::parse(&report)?;
        let files = Vec::from_iter(files.iter().filter_map(|(path, lines)| {
            let path = Path::new(path).strip_prefix(root).ok()?.to_str()?;
            Some((Target::of(path)?.package, path, lines))
        }));
        for (_, path, lines) in &files {
            let ranges = lcov::unreached(lines);
            if self.unreached.as_ref().is_some_and(|it| path.contains(it)) && !ranges.is_empty() {
                say(format_args!("{path}: {}", ranges.join(" ")))?;
            }
        }
        say("| Core | Lines | Reached |\n|---|---|---|")?;
        for Target { package, .. } in cores() {
            let own = files.iter().filter(|(its, ..)| its == package);
            let lines = own.flat_map(|(.., lines)| *lines);
            let all = lines.clone().count();
            ensure!(
                all > 0,
                "the simulator has no instrumented code of {package}"
            );
            let percent = 100.0 * lines.filter(|(_, has_run)| *has_run).count() as f64 / all as f64;
            say(format_args!("| `{package}` | {all} | {percent:.1}% |"))?;
        }
        Ok(())
    }

    /// Runs the simulations, and returns their coverage in the LCOV format.
    fn measure(&self, root: &Path) -> Result<String> {
        let (profdata, cov) = (llvm_tool("llvm-profdata")?, llvm_tool("llvm-cov")?);
        let simulator = build(root)?;
        let folder = tempfile::tempdir()?;
        let merged = folder.path().join("merged");
        let mut merge = Command::new(profdata);
        merge.args(["merge", "--sparse", "-o"]).arg(&merged);
        for name in BTreeSet::from_iter(cores().flat_map(|core| core.simulations)) {
            eprintln!("simulating {name}");
            let profile = folder.path().join(name);
            // The counters are not atomic.
            output(
                Command::new(&simulator)
                    .args([name, "--threads", "1", "--seeds", &self.seeds.to_string()])
                    .env("LLVM_PROFILE_FILE", &profile),
            )?;
            merge.arg(profile);
        }
        output(&mut merge)?;
        output(
            Command::new(cov)
                .args(["export", "--format=lcov", "--instr-profile"])
                .args([merged, simulator]),
        )
    }
}

fn cores() -> impl Iterator<Item = &'static Target> {
    TARGETS
        .iter()
        .filter(|it| it.package.starts_with("workloads/"))
}

/// Builds an instrumented simulator in a target folder of its own.
fn build(root: &Path) -> Result<PathBuf> {
    let target = target_folder()?.join("coverage");
    // The cores' generic and inlined functions are compiled as part of the simulator.
    let packages = cores()
        .map(Target::crate_name)
        .chain(["quorate-sim".into()]);
    output(
        tool::cargo(root)
            .args(["build", "--locked", "--package", "quorate-sim"])
            .env("CARGO_TARGET_DIR", &target)
            .env(
                "RUSTC_WORKSPACE_WRAPPER",
                root.join("xtask/src/coverage/rustc"),
            )
            .env("QUORATE_COVERED", Vec::from_iter(packages).join(" ")),
    )?;
    Ok(target.join("debug/quorate-sim"))
}

/// Finds a tool of rustc's LLVM version. Other versions cannot read its profiles.
fn llvm_tool(name: &str) -> Result<PathBuf> {
    let rustc = tool::run("rustc", &["-vV"])?;
    let (major, _) = rustc
        .split_once("LLVM version: ")
        .and_then(|(_, version)| version.split_once('.'))
        .context("`rustc -vV` names no LLVM version")?;
    let libraries = tool::run("rustc", &["--print", "target-libdir"])?;
    let of_rustup = Path::new(libraries.trim()).with_file_name("bin").join(name);
    let version = format!("version {major}.");
    [of_rustup, format!("{name}-{major}").into(), name.into()]
        .into_iter()
        .find(|path| tool::run(path, &["--version"]).is_ok_and(|it| it.contains(&version)))
        .with_context(|| {
            format!(
                "{name} of LLVM {major} is missing: run `rustup component add llvm-tools`, or put \
                 conda-forge's llvm-tools={major} on PATH"
            )
        })
}

/// Runs a command whose progress and errors the user sees.
fn output(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed");
    Ok(String::from_utf8(output.stdout)?)
}
