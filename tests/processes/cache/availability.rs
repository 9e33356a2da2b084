//! Tests that busy members and planned restarts refuse no write.

use anyhow::Result;
use serde_json::json;

use super::Cache;
use crate::test_lock::lock_machine;

fn run(scenario: &str, acknowledge: &str) -> Result<()> {
    let _lock = lock_machine();
    let spec =
        json!({ "mode": "Cluster", "replicas": 2, "replication": { "acknowledge": acknowledge } });
    Cache::of(&spec, tempfile::tempdir()?)?.run_python(&format!("availability.py {scenario}"))
}

#[test]
#[ignore = "slow: make soak PART=processes/cache"]
fn a_busy_primary_keeps_its_lease() -> Result<()> {
    run("busy-primary", "Replica")
}

#[test]
#[ignore = "it takes half a minute: make soak PART=processes/cache"]
fn a_busy_member_still_grants_leases() -> Result<()> {
    run("busy-members", "Primary")
}

#[test]
#[ignore = "it takes minutes: make soak PART=processes/cache"]
fn planned_restarts_refuse_no_write() -> Result<()> {
    run("restarts", "Replica")?;
    run("restarts", "Primary")
}
