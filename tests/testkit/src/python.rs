//! Installs the Python clients and the conda-forge programs that tests use.

use std::process::Command;

use anyhow::{Context, Result};

use crate::command::output;
use crate::tools;

/// Runs `$@` once with the cache folder `$0` as its last argument, and prints that folder. Another
/// test may be doing the same.
const INSTALL: &str = r#"set -e
folder=$0
if [ ! -d "$folder" ]; then
  mkdir -p "${folder%/*}"
  new=$(mktemp -d "$folder.XXXXXX")
  trap 'rm -rf "$new"' EXIT
  "$@" "$new/tool" >&2
  mv -T "$new/tool" "$folder" || [ -d "$folder" ]
fi
printf %s "$folder""#;

/// The `PYTHONPATH` with these packages. The first call with this name installs them from PyPI.
pub(crate) fn python_path(name: &str, packages: &[&str]) -> Result<String> {
    install(name, "python3 -m pip install --quiet", packages, "--target")
}

/// The prefix with these packages of conda-forge, which must be relocatable.
pub(crate) fn conda_prefix(name: &str, packages: &[&str]) -> Result<String> {
    let create =
        "micromamba create --quiet --yes --no-deps --override-channels --channel conda-forge";
    install(name, create, packages, "--prefix")
}

fn install(name: &str, installer: &str, packages: &[&str], folder_flag: &str) -> Result<String> {
    let mut command = Command::new("sh");
    command
        .args(["-c", INSTALL])
        .arg(tools::folder()?.join(name))
        .args(installer.split(' '));
    output(command.args(packages).arg(folder_flag))
        .with_context(|| format!("cannot install {name}"))
}

/// The `PYTHONPATH` with which `python3` finds redis-py. Distributions ship versions that keep
/// retrying a failed cluster member.
pub fn redis_py_path() -> Result<String> {
    python_path("redis-py-8.2.1", &["redis==8.2.1"])
}
