//! The backups in a release's fixture. They are on a volume in its state folder.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::Up;
use crate::command::output;
use crate::fixture_case::{Case, secret};

/// Where a state folder keeps the volumes.
const VOLUMES: &str = "volumes/default";

/// Takes a backup and returns its name.
pub(super) fn create(up: &Up, case: &Case) -> Result<String> {
    let name = up.run(&["backup", "create", &case.key().to_ascii_lowercase()])?;
    Ok(name.trim().to_owned())
}

/// Starts a `quorate up` that has only the backup volumes of `state`, so that no restore can use its
/// source. It restores each case from its entry in `backups`.
pub(super) fn restore(quorate: &Path, state: &Path, cases: &[Case], backups: &Value) -> Result<Up> {
    let restored = state.with_file_name("restored");
    let volumes = restored.join(VOLUMES);
    std::fs::create_dir_all(&volumes)?;
    let mut manifests = format!("{}\n", secret());
    for case in cases {
        let volume = case.backup_volume();
        let claim = volume["claimName"].as_str().context("no claim name")?;
        let mut copy = Command::new("cp");
        output(
            copy.arg("-a")
                .arg(state.join(VOLUMES).join(claim))
                .arg(&volumes),
        )?;
        let mut manifest = case.manifest();
        let name = &backups[case.key()]["name"];
        manifest["spec"]["restoreFrom"] = json!({ "name": name, "volume": volume });
        manifests += &format!("---\n{manifest}\n");
    }
    let file = restored.with_extension("yaml");
    std::fs::write(&file, manifests)?;
    let file = file.to_str().context("the path is not UTF-8")?;
    Up::start(quorate, &restored, &["-f", file])
}
