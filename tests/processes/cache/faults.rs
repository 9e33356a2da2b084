//! Tests one Cache shard of three members under pauses, network partitions, upgrades, full disks and power loss.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Crash, CrashFs, Expect, Load, NetworkPartition, condition, signal};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::primary::{primary, wait_failover};
use super::{Cache, DEADLINE, KIND, manifest, volatile};
use crate::test_lock::lock_machine;

const CAPACITY_BYTES: u64 = 4 << 30;

fn spec(acknowledge: &str) -> Value {
    volatile(json!({ "mode": "Cluster", "replication": { "acknowledge": acknowledge } }))
}

#[test]
#[ignore = "it takes a minute: make soak PART=processes/cache"]
fn replica_acknowledged_writes_survive_a_pause_a_partition_and_an_upgrade() -> Result<()> {
    let _lock = lock_machine();
    let cache = Cache::of(&spec("Replica"), tempfile::tempdir()?)?;
    let load = cache.load()?;
    let stopped = primary(&cache, 0)?;
    load.measure_fault("primary stopped", Expect::Service, || {
        signal(stopped.pid, Signal::STOP)?;
        let served =
            wait_failover(&cache, 0, &stopped.name).and_then(|()| load.wait_served_during_fault());
        signal(stopped.pid, Signal::CONT)?;
        served?;
        cache.up.wait_ready(KIND, "demo", DEADLINE)
    })?;
    partition_primary(&cache, &load)?;
    upgrade(&cache, &load, spec("Replica"))?;
    cache.verify(load)
}

/// Also shows that the checker detects lost writes.
#[test]
#[ignore = "it takes a minute: make soak PART=processes/cache"]
fn primary_acknowledged_writes_survive_an_upgrade_but_not_a_partition() -> Result<()> {
    let _lock = lock_machine();
    let cache = Cache::of(&spec("Primary"), tempfile::tempdir()?)?;
    let load = cache.load()?;
    upgrade(&cache, &load, spec("Primary"))?;
    cache.verify(load)?;
    let is_reported = || Ok(condition(&cache.up.get(KIND, "demo")?, "LossyFailover").is_some());
    ensure!(!is_reported()?, "a planned failover loses nothing");

    ensure!(redis_cli(&cache, "flushall\nset kept 1\nwait 2 0")? == "OK\nOK\n2\n");
    let load = cache.load()?;
    partition_primary(&cache, &load)?;
    let verdict = cache.verify(load).err().context("nothing was lost")?;
    let verdict: Value = serde_json::from_str(&verdict.to_string()).context(verdict)?;
    let lost = verdict["lost"].as_array().map_or(0, Vec::len);
    ensure!(lost > 0 && verdict["invented"] == json!([]), "{verdict}");
    cache
        .up
        .wait("the loss is reported", DEADLINE, is_reported)?;
    println!("cache: {lost} keys lost writes that no replica had");
    ensure!(redis_cli(&cache, "get kept")? == "1\n");
    Ok(())
}

#[test]
#[ignore = "it takes a minute: make soak PART=processes/cache"]
fn a_volatile_cache_starts_empty_after_power_loss() -> Result<()> {
    let _lock = lock_machine();
    let folder = tempfile::tempdir()?;
    let disk = CrashFs::mount(&folder.path().join("state/volumes"), CAPACITY_BYTES)?;
    let cache = Cache::of(&spec("Replica"), folder)?;
    let load = cache.load()?;
    for crash in [Crash::Lose, Crash::Tear(7)] {
        cache.up.wait("a write", DEADLINE, || {
            Ok(redis_cli(&cache, "set before 1")? == "OK\n")
        })?;
        load.measure_fault(&format!("power lost ({crash:?})"), Expect::Outage, || {
            cache.up.lose_power(&disk, crash, DEADLINE)?;
            cache.up.wait_ready(KIND, "demo", DEADLINE)
        })?;
        cache.up.wait("it is gone", DEADLINE, || {
            Ok(redis_cli(&cache, "exists before")? == "0\n")
        })?;
    }
    Ok(())
}

/// Partitions the primary from the other members. Clients still reach it.
fn partition_primary(cache: &Cache, load: &Load) -> Result<()> {
    let old = primary(cache, 0)?;
    let all = cache.up.members()?.into_iter().map(|member| member.address);
    let others: Vec<_> = all.filter(|address| *address != old.address).collect();
    load.measure_fault("primary cut off", Expect::Service, || {
        let cut = NetworkPartition::between(old.address, &others)?;
        wait_failover(cache, 0, &old.name)?;
        load.wait_served_during_fault()?;
        cut.heal()?;
        cache.up.wait_ready(KIND, "demo", DEADLINE)
    })?;
    Ok(())
}

/// Upgrades to a revision with observably different behaviour.
fn upgrade(cache: &Cache, load: &Load, mut spec: Value) -> Result<()> {
    spec["ttlJitterPercent"] = json!(50);
    let old = cache.up.members()?;
    load.measure_fault("upgraded", Expect::Service, || {
        cache
            .up
            .run(&["apply", "-f", &manifest(&spec, &cache.folder)?])?;
        cache.up.wait_restarted(&old, DEADLINE)?;
        cache.up.wait_ready(KIND, "demo", DEADLINE)
    })?;
    cache.up.wait("the TTL jitter applies", DEADLINE, || {
        let printed = redis_cli(cache, "set life 1 ex 10000\nttl life")?;
        Ok((4900..9000).contains(&printed.trim_start_matches("OK").trim().parse::<u32>()?))
    })
}

/// Sends these commands to the primary, and returns the replies.
fn redis_cli(cache: &Cache, lines: &str) -> Result<String> {
    let host = primary(cache, 0)?.address;
    cache.run_shell(&[&format!("echo '{lines}' | timeout 60 redis-cli -h {host}")])
}
