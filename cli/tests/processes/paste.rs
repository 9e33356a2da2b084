//! Runs shell commands as a user would paste them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::turn::quorate;

/// Runs these lines in `folder`, whose `state` subfolder belongs to an `up`. Returns their standard output.
pub fn paste(folder: &Path, lines: &[&str]) -> Result<String> {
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
