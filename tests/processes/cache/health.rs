//! Tests a Cache cluster with a paused member: what clients see, and how an upgrade reacts.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Member, signal};
use rustix::process::Signal;
use serde_json::json;

use super::primary::primary;
use super::{Cache, DEADLINE, KIND, manifest, volatile};
use crate::test_lock::lock_machine;

fn cli(cache: &Cache, member: &Member, command: &str) -> Result<String> {
    cache.run_shell(&[&format!("redis-cli -h {} {command}", member.address)])
}

#[test]
#[ignore = "it takes half a minute: make soak PART=processes/cache"]
fn a_stopped_replica_is_reported_as_failed_and_blocks_the_restart_of_its_primary() -> Result<()> {
    let _lock = lock_machine();
    let mut spec = volatile(json!({ "mode": "Cluster", "shards": 3, "replicas": 1 }));
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    // An upgrade starts with the highest ordinal: make that member a primary.
    let find = |name_or_host: &str| {
        let mut members = cache.up.members()?.into_iter();
        members
            .find(|it| it.name == name_or_host || it.address.to_string() == name_or_host)
            .with_context(|| format!("no member {name_or_host:?}"))
    };
    let last = find("demo-che-5")?;
    let role = |member: &Member| cli(&cache, member, "role");
    if role(&last)?.starts_with("slave") {
        let old = [find(role(&last)?.lines().nth(1).context("no host")?)?];
        signal(old[0].pid, Signal::TERM)?;
        cache.up.wait_restarted(&old, DEADLINE)?;
        cache.up.wait_ready(KIND, "demo", DEADLINE)?;
    }
    cache.up.wait("it has a replica", DEADLINE, || {
        let printed = role(&last)?;
        Ok(printed.starts_with("master") && printed.lines().count() == 5)
    })?;
    let replica = find(role(&last)?.lines().nth(2).context("no replica")?)?;
    let mut primaries = (0..3).filter_map(|shard| primary(&cache, shard).ok());
    let observer = primaries.find(|it| it.name != last.name && it.name != replica.name);
    let observer = observer.context("no other primary")?;
    let info = || cli(&cache, &observer, "cluster info");
    ensure!(info()?.contains("cluster_slots_fail:0"), "{}", info()?);

    signal(replica.pid, Signal::STOP)?;
    let checked = (|| {
        cache.up.wait("the replica has failed", DEADLINE, || {
            Ok(cli(&cache, &observer, "cluster nodes")?.contains("slave,fail"))
        })?;
        let slots = cli(&cache, &observer, "cluster slots")?;
        let address = replica.address.to_string();
        ensure!(!slots.lines().any(|line| line == address), "{slots}");
        ensure!(cli(&cache, &observer, "cluster shards")?.contains("health\nfail"));
        ensure!(info()?.contains("cluster_state:ok"));

        spec["ttlJitterPercent"] = json!(50);
        let file = manifest(&spec, &cache.folder)?;
        cache.up.wait("the plan waits", DEADLINE, || {
            let plan = cache.up.run(&["plan", "-f", &file])?;
            ensure!(plan.contains("only reachable copy"), "{plan}");
            Ok(!plan.contains("demo-che-5 restarts"))
        })?;
        cache.up.run(&["apply", "-f", &file])?;
        cache.up.wait("the upgrade waits", DEADLINE, || {
            let status = cache.up.get(KIND, "demo")?["status"].to_string();
            Ok(status.contains("only reachable copy"))
        })?;
        ensure!(find(&last.name)?.pid == last.pid);

        signal(last.pid, Signal::STOP)?;
        cache.up.wait("the shard has failed", DEADLINE, || {
            Ok(info()?.contains("cluster_state:fail"))
        })
    })();
    // A liveness probe may have replaced either of them.
    let _ = signal(last.pid, Signal::CONT);
    let _ = signal(replica.pid, Signal::CONT);
    checked
}
