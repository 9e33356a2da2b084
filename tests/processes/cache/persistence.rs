//! Tests the persistence of a Cache on real processes: restarts, crashes, backups and disk errors.

use anyhow::Result;
use serde_json::json;

use super::Cache;
use crate::test_lock::lock_machine;

#[test]
fn a_planned_restart_keeps_the_keys_and_the_tier() -> Result<()> {
    quorate_requirements::require!(PIP);
    let _lock = lock_machine();
    let spec = json!({
        "memory": "64Mi", "persistence": { "appendOnly": false }, "tier": { "size": "256Mi" }, "eviction": "S3Fifo",
    });
    Cache::of(&spec, tempfile::tempdir()?)?.run_python("persistence.py restart")
}

#[test]
#[ignore = "it waits for many snapshots and restarts: make soak PART=processes/cache"]
fn crashes_and_restores_return_to_one_point_in_time() -> Result<()> {
    let _lock = lock_machine();
    let spec = json!({ "persistence": { "intervalSeconds": 1, "appendOnly": false }, "backup": { "volume": { "claimName": "backups" } } });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    // A member refuses to start from a corrupt snapshot.
    cache.up.expect_fatal_errors("a block fails its checksum");
    cache.run_python("persistence.py crashes")
}

#[test]
fn the_log_keeps_the_writes_after_the_last_snapshot() -> Result<()> {
    quorate_requirements::require!(PIP);
    let _lock = lock_machine();
    let spec = json!({ "memory": "64Mi" });
    Cache::of(&spec, tempfile::tempdir()?)?.run_python("durability.py standalone")
}

#[test]
#[ignore = "it restarts a cluster three times: make soak PART=processes/cache"]
fn a_cluster_gains_persistence_survives_all_its_processes_and_is_restored() -> Result<()> {
    let _lock = lock_machine();
    let spec = json!({
        "mode": "Cluster", "shards": 2, "replicas": 1, "memory": "64Mi",
        "persistence": { "enabled": false },
    });
    Cache::of(&spec, tempfile::tempdir()?)?.run_python("durability.py cluster")
}
