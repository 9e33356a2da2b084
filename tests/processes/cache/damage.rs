//! Tests a Cache whose append-only log is damaged.

use anyhow::Result;
use serde_json::json;

use super::Cache;
use crate::test_lock::lock_machine;

#[test]
fn a_sole_damaged_log_is_cut_only_with_consent() -> Result<()> {
    quorate_requirements::require!(PIP);
    let _lock = lock_machine();
    let spec = json!({ "memory": "64Mi", "persistence": { "appendFsync": "Always" } });
    Cache::of(&spec, tempfile::tempdir()?)?.run_python("damage.py sole")
}

#[test]
#[ignore = "it restarts a cluster twice: make soak PART=processes/cache"]
fn intact_copies_serve_and_replace_a_damaged_one() -> Result<()> {
    let _lock = lock_machine();
    let spec = json!({
        "mode": "Replicated", "replicas": 2, "memory": "64Mi",
        "replication": { "acknowledge": "Replica" }, "persistence": { "appendFsync": "Always" },
    });
    Cache::of(&spec, tempfile::tempdir()?)?.run_python("damage.py replicated")
}
