//! Installs the Python clients that tests use.

use std::process::Command;

use anyhow::{Context, Result};

use crate::command::output;

/// Installs `$@` into the cache folder `$0` once, and prints that folder. Another test may be doing
/// the same.
const INSTALL: &str = r#"set -e
folder="${XDG_CACHE_HOME:-$HOME/.cache}/quorate/tools/$0"
if [ ! -d "$folder" ]; then
  mkdir -p "${folder%/*}"
  new=$(mktemp -d "$folder.XXXXXX")
  trap 'rm -rf "$new"' EXIT
  python3 -m pip install --quiet --target "$new" "$@" >&2
  mv -T "$new" "$folder" || [ -d "$folder" ]
fi
printf %s "$folder""#;

/// The `PYTHONPATH` with these packages. The first call with this name installs them from PyPI.
pub(crate) fn python_path(name: &str, packages: &[&str]) -> Result<String> {
    output(
        Command::new("sh")
            .args(["-c", INSTALL, name])
            .args(packages),
    )
    .with_context(|| format!("cannot install {name}"))
}

/// The `PYTHONPATH` with which `python3` finds redis-py. Distributions ship versions that keep
/// retrying a failed cluster member.
pub fn redis_py_path() -> Result<String> {
    python_path("redis-py-8.2.1", &["redis==8.2.1"])
}
