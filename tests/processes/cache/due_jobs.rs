//! Tests that a queue drains a large backlog of delayed jobs, which one script moves.

use anyhow::Result;
use serde_json::json;

use super::Cache;
use crate::test_lock::lock_machine;

#[test]
#[ignore = "slow: make soak PART=processes/cache"]
fn a_hundred_thousand_due_jobs_drain_in_every_mode() -> Result<()> {
    let _lock = lock_machine();
    for (mode, shards, replicas) in [
        ("Standalone", 1, 0),
        ("Replicated", 1, 2),
        ("Cluster", 3, 1),
    ] {
        let spec = json!({ "mode": mode, "shards": shards, "replicas": replicas, "memory": "2Gi" });
        Cache::of(&spec, tempfile::tempdir()?)?.run_python("due_jobs.py 100000 1000")?;
    }
    Ok(())
}
