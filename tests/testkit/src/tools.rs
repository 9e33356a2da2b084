//! Fetches third-party tools once per machine.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// A cache folder that the script `fill` populates once.
pub fn cached(name: &str, fill: &str) -> Result<PathBuf> {
    let home = std::env::var("HOME").context("HOME is not set")?;
    let cache = std::env::var("XDG_CACHE_HOME").unwrap_or_else(|_| format!("{home}/.cache"));
    let tools = PathBuf::from(cache).join("quorate/tools");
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
