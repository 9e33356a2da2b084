//! Tests that a Cache with no storage or security field keeps its keys through ordinary operations.

use anyhow::{Result, ensure};
use quorate_testkit::signal;
use rustix::process::Signal;
use serde_json::json;

use super::volatile;
use crate::local_host::{DEADLINE, LocalHost};

fn redis_cli(host: &LocalHost, command: &str) -> Result<String> {
    host.sh(&format!(
        "quorate connect cache/demo -- redis-cli {command}"
    ))
}

/// Writes 1,000 more keys, runs an operation that restarts the member, and checks that it has `count` keys.
fn survive(host: &LocalHost, count: usize, operation: impl FnOnce() -> Result<()>) -> Result<()> {
    let keys = format!("mset $(seq -f 'key%g value' {} {count})", count - 999);
    ensure!(redis_cli(host, &keys)? == "OK");
    let old = host.up.members()?;
    operation()?;
    host.up.wait_restarted(&old, DEADLINE)?;
    host.up.wait_ready(host.kind, "demo", DEADLINE)?;
    let mut found = String::new();
    host.up.wait("the member serves", DEADLINE, || {
        found = redis_cli(host, "dbsize")?;
        Ok(found.parse::<usize>().is_ok())
    })?;
    ensure!(found == count.to_string(), "{found} of {count} keys");
    Ok(())
}

#[test]
fn the_shortest_manifest_keeps_its_keys() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let host = LocalHost::start_secure("Cache")?;
    host.create(json!({}))?;
    let restart = || host.sh("quorate rollout restart cache/demo").map(drop);
    survive(&host, 1000, restart)?;
    let larger = json!({ "memory": "1Gi" });
    survive(&host, 2000, || host.apply(larger.clone()))?;
    ensure!(host.resource()?["status"]["storageSize"] == "7Gi");
    survive(&host, 3000, || {
        signal(host.up.members()?[0].pid, Signal::KILL)
    })?;
    survive(&host, 4000, || {
        host.sh("quorate delete cache/demo")?;
        host.up.wait("the pod is gone", DEADLINE, || {
            Ok(host.sh("quorate get pods -o name")?.is_empty())
        })?;
        host.apply_document(json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache", "spec": larger,
            "metadata": { "name": "demo", "annotations": { "quorate.dev/adopt-claims": "true" } },
        }))
    })
}

#[test]
fn a_volatile_cache_with_a_password_hands_its_keys_to_a_volume() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    for clients in ["Tls", "Plaintext"] {
        let host = LocalHost::start_secure("Cache")?;
        let spec = json!({ "tls": { "clients": clients }, "persistence": { "enabled": true } });
        host.create(volatile(spec.clone()))?;
        survive(&host, 1000, || host.apply(spec))?;
    }
    Ok(())
}
