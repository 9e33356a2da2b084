//! Installs the redis-py client that tests use. Distributions ship versions that keep retrying a failed cluster member.

use std::process::Command;

use anyhow::{Result, ensure};

const VERSION: &str = "8.2.1";
/// Installs version `$0` into the cache folder once, and prints that folder. Another test may be doing the same.
const INSTALL: &str = r#"set -e
folder="${XDG_CACHE_HOME:-$HOME/.cache}/quorate/tools/redis-py-$0"
if [ ! -d "$folder" ]; then
  mkdir -p "${folder%/*}"
  new=$(mktemp -d "$folder.XXXXXX")
  trap 'rm -rf "$new"' EXIT
  python3 -m pip install --quiet --target "$new" "redis==$0" >&2
  mv -T "$new" "$folder" || [ -d "$folder" ]
fi
printf %s "$folder""#;

/// The `PYTHONPATH` with which `python3` finds redis-py. The first call installs it from PyPI.
pub fn redis_py_path() -> Result<String> {
    let output = Command::new("sh").args(["-c", INSTALL, VERSION]).output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cannot install redis-py: {errors}");
    Ok(String::from_utf8(output.stdout)?)
}
