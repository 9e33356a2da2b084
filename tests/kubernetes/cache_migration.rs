//! The migration guide on Kubernetes, with the scripts that also run it under `quorate up`.

use std::process::Command;

use anyhow::{Result, ensure};
use quorate_testkit::cache::migration_tools;

use crate::cluster::lock_machine;
use crate::install::{path, start_cluster};
use crate::service_load::NODE_NETWORK;

const NAMESPACE: &str = "migration";

#[test]
#[ignore = "it needs Debian's ruby-sidekiq: make soak PART=kubernetes/cache"]
fn sidekiq_and_celery_move_in_survive_crashes_and_move_back() -> Result<()> {
    let _lock = lock_machine();
    let tools = migration_tools()?;
    let cluster = start_cluster()?;
    cluster.create_namespace(NAMESPACE)?;
    let folder = tempfile::tempdir()?;
    let status = Command::new("python3")
        .args(["-B", &path("tests/processes/cache/migration/queues.py")])
        .current_dir(folder.path())
        .envs(cluster.environment())
        .env("SERVERS", &tools)
        .env("PYTHONPATH", tools.join("python"))
        .env("KUBERNETES_NAMESPACE", NAMESPACE)
        .env("IN_CLUSTER", format!("nsenter {NODE_NETWORK}"))
        .status()?;
    ensure!(status.success(), "queues.py: {status}");
    Ok(())
}
