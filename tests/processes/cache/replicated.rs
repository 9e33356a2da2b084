//! Tests mode Replicated on real processes, and changes of a running Cache's mode and persistence.

use anyhow::Result;
use serde_json::{Value, json};

use super::{Cache, FOLDER, volatile};
use crate::test_lock::lock_machine;

fn start(spec: &Value) -> Result<Cache> {
    Cache::of(spec, tempfile::tempdir()?)
}

fn durable() -> Value {
    json!({
        "mode": "Replicated", "replicas": 2, "replication": { "acknowledge": "Replica" },
        "persistence": { "appendFsync": "Always" }, "eviction": "NoEviction",
    })
}

#[test]
fn every_member_leads_to_one_keyspace_and_answers_sentinel() -> Result<()> {
    quorate_requirements::require!(PIP);
    let _lock = lock_machine();
    start(&durable())?.run_python("replicated.py keyspace")
}

#[test]
#[ignore = "it restarts every member several times: make soak PART=processes/cache"]
fn a_client_with_one_address_loses_no_write() -> Result<()> {
    let _lock = lock_machine();
    start(&durable())?.run_python("replicated.py faults")
}

#[test]
#[ignore = "ioredis and go-redis must be fetched: make soak PART=processes/cache"]
fn sentinel_clients_follow_a_failover() -> Result<()> {
    let _lock = lock_machine();
    let cache = start(&durable())?;
    cache.run_shell(&[&format!("sh {FOLDER}/sentinel/install.sh")])?;
    cache.run_python("replicated.py sentinel")
}

#[test]
#[ignore = "it starts a second Cache: make soak PART=processes/cache"]
fn sentinel_clients_find_the_primary_without_its_password() -> Result<()> {
    let _lock = lock_machine();
    start(&json!({}))?.run_python("replicated.py anonymous_sentinel")
}

#[test]
#[ignore = "it restarts every member several times: make soak PART=processes/cache"]
fn field_expiry_functions_and_swaps_outlast_restarts_and_a_restore() -> Result<()> {
    let _lock = lock_machine();
    start(&durable())?.run_python("replicated.py field_expiry_functions_and_swaps")
}

#[test]
fn volatile_eviction_keeps_the_logs_intact() -> Result<()> {
    quorate_requirements::require!(PIP);
    let _lock = lock_machine();
    let mut spec = durable();
    spec["eviction"] = json!("VolatileLru");
    start(&spec)?.run_python("replicated.py volatile_eviction")
}

#[test]
#[ignore = "it writes hundreds of megabytes: make soak PART=processes/cache"]
fn large_results_reach_the_replicas_and_the_log() -> Result<()> {
    let _lock = lock_machine();
    start(&durable())?.run_python("replicated.py large_results")
}

#[test]
fn a_member_that_pauses_and_is_killed_while_it_gets_persistence_keeps_its_keys() -> Result<()> {
    quorate_requirements::require!(PIP);
    let _lock = lock_machine();
    start(&volatile(json!({})))?.run_python("replicated.py silent_then_killed")
}

#[test]
#[ignore = "it replaces the StatefulSet twice: make soak PART=processes/cache"]
fn a_standalone_cache_gets_persistence_and_then_replicas() -> Result<()> {
    let _lock = lock_machine();
    start(&volatile(json!({})))?.run_python("replicated.py persistence_then_replicas")
}

#[test]
#[ignore = "it replaces the StatefulSet: make soak PART=processes/cache"]
fn a_standalone_cache_gets_replicas_without_persistence() -> Result<()> {
    let _lock = lock_machine();
    start(&volatile(json!({})))?.run_python("replicated.py replicas_alone")
}

#[test]
#[ignore = "it replaces the StatefulSet: make soak PART=processes/cache"]
fn standalone_shards_with_tls_and_a_tier_get_persistence() -> Result<()> {
    let _lock = lock_machine();
    let spec = volatile(json!({
        "shards": 2, "sharding": "Client", "tls": { "issuer": "Operator" },
        "tier": { "size": "64Mi" }, "eviction": "S3Fifo",
    }));
    start(&spec)?.run_python("replicated.py secured_shards")
}

#[test]
#[ignore = "it upgrades a cluster and starts another: make soak PART=processes/cache"]
fn a_running_cluster_gets_persistence_and_is_restored_from_its_backup() -> Result<()> {
    let _lock = lock_machine();
    let spec = volatile(json!({ "mode": "Cluster", "shards": 2, "replicas": 1 }));
    start(&spec)?.run_python("replicated.py sharded")
}
