//! Test helpers that run shell commands and fetch third-party tools.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Up;

use crate::test_lock::quorate;

pub use quorate_testkit::cached;

/// Runs these lines in `folder`, whose `state` subfolder belongs to an `up`. Returns their standard output.
pub fn run_shell(folder: &Path, lines: &[&str]) -> Result<String> {
    let program = quorate();
    let bin_dir = program.parent().context("no parent folder")?.display();
    let path = format!("{bin_dir}:{}", std::env::var("PATH")?);
    let output = Command::new("sh")
        .args(["-c", &format!("set -e\n{}", lines.join("\n"))])
        .current_dir(folder)
        .env("PATH", path)
        .env("QUORATE_STATE_DIR", folder.join("state"))
        .output()?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{lines:?}: {printed}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs the `quorate connect` commands that `up` has suggested, and returns their standard output.
pub fn run_suggested_commands(up: &Up, folder: &Path) -> Result<String> {
    let printed = std::fs::read_to_string(up.log())?;
    let lines = printed.lines().filter_map(|line| line.strip_prefix("  "));
    let is_client = |line: &&str| line.starts_with("quorate ") && line.contains(" connect ");
    let commands = Vec::from_iter(lines.filter(is_client));
    ensure!(!commands.is_empty(), "no command is suggested: {printed}");
    run_shell(folder, &commands)
}

/// Runs a bash command, and returns its standard output.
pub fn run(folder: &Path, command: &str, environment: &[(&str, &str)]) -> Result<String> {
    let ended = Command::new("bash")
        .args(["-c", command])
        .current_dir(folder)
        .envs(environment.iter().copied())
        .output()?;
    let printed = String::from_utf8_lossy(&ended.stdout).into_owned();
    let why = String::from_utf8_lossy(&ended.stderr);
    ensure!(ended.status.success(), "{command}: {printed}{why}");
    Ok(printed)
}

/// Copies a published Go module into a writable folder, where its tests can be compiled.
pub fn go_module(folder: &Path, module: &str) -> Result<PathBuf> {
    let found = run(folder, &format!("go mod download -json {module}"), &[])?;
    let found: serde_json::Value = serde_json::from_str(&found)?;
    let source = found["Dir"].as_str().context("no folder")?;
    let copy = format!("cp -r {source} module && chmod -R u+w module");
    run(folder, &copy, &[])?;
    Ok(folder.join("module"))
}

/// Writes documents to the folder's manifest file, and returns its path.
pub fn write_documents(folder: &Path, documents: &[serde_json::Value]) -> Result<String> {
    let file = folder.join("resources.yaml");
    let documents = documents.iter().map(|it| format!("---\n{it}\n"));
    std::fs::write(&file, documents.collect::<String>())?;
    Ok(file.display().to_string())
}
