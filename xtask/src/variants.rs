//! `cargo xtask variants`: builds newer and deliberately broken versions of the servers, for upgrade and fault tests. Each binary
//! has a cargo example (`BINARY-variant`) whose behaviour depends on the folder that it is copied to.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use cargo_metadata::Metadata;

use crate::tool;

/// The variants: a version to upgrade to, one that reports an old version, one that does not sync, one that exits at once, one that
/// never serves, two that serve badly, one that leaks memory, and one that only alters a stopped member's store.
const VARIANTS: [&str; 9] = [
    "next",
    "old",
    "unsynced",
    "broken",
    "never-ready",
    "errs",
    "slow",
    "leaks",
    "adds-key",
];

/// The suffix that an example adds to its binary's name.
const SUFFIX: &str = "-variant";

/// Builds the examples, and copies each under the name of its binary.
pub fn run(workspace: &Metadata) -> Result<()> {
    let targets = workspace.packages.iter().flat_map(|found| &found.targets);
    let examples = targets.filter(|target| target.is_example());
    let binaries: Vec<&str> = examples
        .filter_map(|target| target.name.strip_suffix(SUFFIX))
        .collect();
    let mut cargo = tool::cargo(workspace.workspace_root.as_std_path());
    cargo.args(["build", "--locked", "--workspace"]);
    for binary in &binaries {
        cargo.args(["--example", &format!("{binary}{SUFFIX}")]);
    }
    let status = cargo.status().context("cannot run cargo")?;
    ensure!(status.success(), "the build failed: see above");
    let built = workspace.target_directory.join("debug");
    for binary in binaries {
        let example = built.join(format!("examples/{binary}{SUFFIX}"));
        for name in VARIANTS {
            let folder = built.join("variants").join(name);
            std::fs::create_dir_all(&folder)?;
            copy(example.as_std_path(), folder.join(binary).as_std_path())?;
        }
    }
    Ok(())
}

/// Replaces by rename, because a process may still run the old file.
fn copy(from: &Path, to: &Path) -> Result<()> {
    let new = to.with_extension("new");
    std::fs::copy(from, &new).with_context(|| format!("cannot copy {}", from.display()))?;
    std::fs::rename(&new, to)?;
    Ok(())
}
