//! Tests a shard whose in-sync members all restart without their keys, and one whose primary dies ahead of its replicas.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Member, condition, signal};
use rustix::process::Signal;
use serde_json::json;

use super::primary::primary;
use super::{Cache, DEADLINE, KIND, volatile};
use crate::test_lock::lock_machine;

/// Runs redis-cli on the member itself, without forwarding to its primary.
fn cli(cache: &Cache, member: &Member, commands: &str) -> Result<String> {
    let host = member.address;
    cache.run_shell(&[&format!(
        "{commands} | timeout 60 redis-cli -h {host} -p 26379"
    )])
}

#[test]
fn a_paused_replica_with_every_key_is_promoted_after_the_others_restart_empty() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let _lock = lock_machine();
    let spec =
        volatile(json!({ "mode": "Replicated", "replication": { "acknowledge": "Primary" } }));
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let old = primary(&cache, 0)?;
    let write = "(echo mset $(seq -f 'key%g value' 1000); echo wait 2 0)";
    ensure!(cli(&cache, &old, write)? == "OK\n2\n");
    let mut others = cache.up.members()?;
    let replica = others.iter().position(|it| it.name != old.name);
    let paused = others.remove(replica.context("no replica")?);

    signal(paused.pid, Signal::STOP)?;
    let waited = (|| {
        cache.up.wait("the replica is out of sync", DEADLINE, || {
            let info = cli(&cache, &old, "echo info replication")?;
            let host = format!("ip={},", paused.address);
            Ok(!info
                .lines()
                .any(|it| it.contains(&host) && it.contains("state=online")))
        })?;
        cache.up.while_killed(&others, DEADLINE, || Ok(()))?;
        cache.up.wait("the shard waits for it", DEADLINE, || {
            let resource = cache.up.get(KIND, "demo")?;
            let degraded = condition(&resource, "Degraded").context("no condition")?;
            ensure!(degraded.1 == "RecoveryBlocked", "{degraded:?}");
            Ok(degraded.2.contains(&format!("may be on {}", paused.name)))
        })
    })();
    // After a timeout, the liveness probe has replaced it.
    let resumed = signal(paused.pid, Signal::CONT);
    waited.and(resumed)?;

    cache.up.wait("the fallback is reported", DEADLINE, || {
        let resource = cache.up.get(KIND, "demo")?;
        let reset = condition(&resource, "DataReset").context("no condition")?;
        Ok(reset
            .2
            .contains(&format!("out-of-sync copy on {}", paused.name)))
    })?;
    cache.up.wait_ready(KIND, "demo", DEADLINE)?;
    cache
        .up
        .wait("nothing needs to be accepted", DEADLINE, || {
            let resource = cache.up.get(KIND, "demo")?;
            Ok(condition(&resource, "Degraded").is_some_and(|it| it.0 == "False"))
        })?;
    for member in cache.up.members()? {
        let keys = cli(&cache, &member, "echo dbsize")?;
        ensure!(keys == "1000\n", "{} has {keys}", member.name);
    }
    Ok(())
}

#[test]
fn a_failover_that_may_lose_writes_is_reported() -> Result<()> {
    let _lock = lock_machine();
    let spec = json!({ "mode": "Replicated", "replication": { "acknowledge": "Primary" } });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let old = primary(&cache, 0)?;
    signal(old.pid, Signal::KILL)?;
    cache.up.wait("the failover is reported", DEADLINE, || {
        let resource = cache.up.get(KIND, "demo")?;
        let reported = condition(&resource, "LossyFailover").context("no condition")?;
        Ok(reported.2.contains(&format!("replaced {}", old.name)))
    })?;
    cache.up.wait_ready(KIND, "demo", DEADLINE)
}
