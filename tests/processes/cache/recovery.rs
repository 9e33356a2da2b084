//! Tests a shard whose in-sync members all restart without their keys, and ones whose primary dies ahead of its replicas or
//! during a resync.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Member, condition, signal};
use rustix::process::Signal;
use serde_json::json;

use super::primary::{primary, wait_failover};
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

#[test]
#[ignore = "it takes a minute: make soak PART=processes/cache"]
fn a_primary_that_dies_during_a_resync_loses_no_key() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS);
    let _lock = lock_machine();
    let spec = json!({ "mode": "Replicated" });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let old = primary(&cache, 0)?;
    let write = "(seq -f 'key%g value' 60000 | xargs -n 2000 echo mset; echo wait 2 0)";
    ensure!(cli(&cache, &old, write)? == "OK\n".repeat(60) + "2\n");
    let mut members = cache.up.members()?.into_iter();
    let replica = members.find(|it| it.name != old.name);
    let replica = replica.context("no replica")?;

    signal(replica.pid, Signal::STOP)?;
    // These 60 MB exceed the backlog, so the replica needs a resync.
    let write = r#"seq -f 'append large%g' 600 | sed "s/\$/ $(printf %0100000d 0)/""#;
    let written = cli(&cache, &old, write);
    let resumed = signal(replica.pid, Signal::CONT);
    ensure!(written? == "100000\n".repeat(600));
    resumed?;
    // A resync takes less time than a few polls of `Up::wait`.
    let info = format!("redis-cli -h {} -p 26379 info replication", replica.address);
    let is_syncing = format!("{info} | grep -q master_sync_in_progress:1");
    cache
        .run_shell(&[&format!(
            "timeout 60 sh -c 'until {is_syncing}; do :; done' && kill -9 {}",
            old.pid
        )])
        .context("no resync began")?;

    wait_failover(&cache, 0, &old.name)?;
    cache.up.wait_restarted(&[old], DEADLINE)?;
    cache.up.wait_ready(KIND, "demo", DEADLINE)?;
    for member in cache.up.members()? {
        cache.up.wait("a member has every key", DEADLINE, || {
            Ok(cli(&cache, &member, "echo dbsize")? == "60600\n")
        })?;
    }
    let resource = cache.up.get(KIND, "demo")?;
    let reset = condition(&resource, "DataReset");
    ensure!(reset.as_ref().is_none_or(|it| it.0 == "False"), "{reset:?}");
    Ok(())
}
