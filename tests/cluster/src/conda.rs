//! Installs prebuilt binaries for the Kubernetes test cluster from conda-forge, with `micromamba`.

use std::path::Path;

use anyhow::{Context, Result};
use quorate_devtools::tool;

const MICROMAMBA: &str = "micromamba";

/// Whether micromamba is installed.
pub fn is_available() -> bool {
    tool::run(MICROMAMBA, &["--version"]).is_ok()
}

/// Installs `packages` into a new environment at `prefix`.
pub fn create(packages: &[&str], prefix: &Path) -> Result<()> {
    let create = [
        "create",
        "--quiet",
        "--yes",
        "--override-channels",
        "--channel=conda-forge",
        "--prefix",
        prefix.to_str().context("non-UTF-8 path")?,
    ];
    tool::run(MICROMAMBA, &[&create, packages].concat()).map(drop)
}

/// Installs `packages` into a temporary environment and moves `binaries` from it into `folder`.
///
/// The binaries must not need the environment's libraries. Each appears by a rename, so none is ever incomplete.
pub fn install(packages: &[&str], binaries: &[&str], folder: &Path) -> Result<()> {
    std::fs::create_dir_all(folder)?;
    let temporary = tempfile::tempdir_in(folder)?;
    let prefix = temporary.path().join("environment");
    create(packages, &prefix)?;
    for name in binaries {
        std::fs::rename(prefix.join("bin").join(name), folder.join(name))
            .with_context(|| format!("{packages:?} do not contain {name}"))?;
    }
    Ok(())
}
