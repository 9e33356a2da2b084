//! The benchmarked RaftCluster under `quorate up`.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use quorate_testkit::Up;
use quorate_testkit::raft_cluster::KIND;
use serde_json::{Value, json};

pub const NAME: &str = "demo";
pub const DEADLINE: Duration = Duration::from_secs(600);

/// Starts three members with this spec, and waits until they are Ready.
pub fn start(binaries: &Path, folder: &Path, spec: &Value) -> Result<Up> {
    let file = folder.join("resource.json");
    let resource = json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": NAME }, "spec": spec });
    std::fs::write(&file, resource.to_string())?;
    let up = Up::start(
        &binaries.join("quorate"),
        &folder.join("s"),
        &["-f", &file.to_string_lossy()],
    )?;
    up.wait_ready(KIND, NAME, DEADLINE)?;
    Ok(up)
}

pub fn pids(up: &Up) -> Result<Vec<i32>> {
    Ok(up.members()?.iter().map(|member| member.pid).collect())
}
