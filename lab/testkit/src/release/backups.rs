//! The backups in a release's fixture. They are on a volume in its state folder.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::Up;
use crate::fixture_case::Case;

/// Takes a backup and returns its name.
pub(super) fn create(up: &Up, case: &Case) -> Result<String> {
    let name = up.run(&["backup", "create", &case.key().to_ascii_lowercase()])?;
    Ok(name.trim().to_owned())
}

/// Restores a backup into a new resource, and waits until it is Ready.
pub(super) fn restore(up: &Up, original: &Case, backup: &Value, scratch: &Path) -> Result<Case> {
    let mut case = Case {
        name: "restored",
        ..original.clone()
    };
    let volume = original.backup_volume();
    case.spec["restoreFrom"] = json!({ "name": backup, "volume": volume });
    let file = scratch.join("restored.json");
    std::fs::write(&file, case.manifest().to_string())?;
    up.run(&["apply", "-f", file.to_str().context("non-UTF-8 path")?])?;
    case.wait_ready(up)?;
    Ok(case)
}
