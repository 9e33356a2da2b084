//! Fetches third-party tools once per machine.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::command::output;

/// The folder of all tools. Each version of Python has its own, because compiled packages work only with one.
pub(crate) fn folder() -> Result<PathBuf> {
    let home = std::env::var("HOME").context("HOME is not set")?;
    let cache = std::env::var("XDG_CACHE_HOME").unwrap_or_else(|_| format!("{home}/.cache"));
    let print_version = "import sys; print(sys.implementation.cache_tag, end='')";
    // Many tools need no Python.
    let python = output(Command::new("python3").args(["-c", print_version])).unwrap_or_default();
    Ok(PathBuf::from(cache).join("quorate/tools").join(python))
}

/// A cache folder that the script `fill` populates once.
pub fn cached(name: &str, fill: &str) -> Result<PathBuf> {
    let tools = folder()?;
    let folder = tools.join(name);
    std::fs::create_dir_all(&tools)?;
    // Another test runner may need the same tool.
    let lock = std::fs::File::create(tools.join(format!("{name}.lock")))?;
    lock.lock()?;
    if !folder.is_dir() {
        let part = tools.join(format!("{name}.part"));
        std::fs::create_dir_all(&part)?;
        let ended = Command::new("bash")
            .args(["-ec", fill])
            .current_dir(&part)
            .output()?;
        let printed = [ended.stdout, ended.stderr].concat();
        ensure!(
            ended.status.success(),
            "{fill}: {}",
            String::from_utf8_lossy(&printed)
        );
        std::fs::rename(part, &folder)?;
    }
    Ok(folder)
}
