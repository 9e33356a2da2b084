//! Tests resharding of a Cache under load: a shard is added and then removed.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Expect;
use serde_json::{Value, json};

use super::{Cache, DEADLINE, KIND};
use crate::test_lock::lock_machine;

/// Keys written over HTTP, with redirects, before resharding and read afterwards.
const KEYS: usize = 1000;

#[test]
fn resharding_loses_no_acknowledged_write() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS, PIP);
    let _lock = lock_machine();
    let spec = json!({ "mode": "Cluster", "shards": 3, "replicas": 1 });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    redis_cli_finds_every_key(&cache, &endpoint)?;
    let http = endpoint
        .replace("redis://", "http://")
        .replace(":6379", ":7070");
    let keys = format!("'{http}/cache/key-[1-{KEYS}]'");
    cache.run_shell(&[&format!("curl -sSL --retry 5 -X PUT -d x {keys}")])?;
    let load = cache.load()?;
    let mut before = slots(&cache, &http)?;
    for shards in [4, 3] {
        let wanted = shards.to_string();
        load.measure_fault(&format!("{shards} shards"), Expect::Service, || {
            let scale = ["scale", "cache/demo", "--replicas", &wanted];
            cache.up.run(&scale)?;
            cache.up.wait_ready(KIND, "demo", DEADLINE)
        })?;
        let members = cache.up.members()?;
        cache.up.ensure_no_restarts()?;
        ensure!(
            members.len() == 2 * shards,
            "unexpected members: {members:?}\n{}",
            cache.up.run(&["describe", "cache", "demo"])?
        );
        let now = slots(&cache, &http)?;
        let sizes: Vec<usize> = now.iter().map(BTreeSet::len).collect();
        let (min, max) = (sizes.iter().min(), sizes.iter().max());
        ensure!(
            min.zip(max).is_some_and(|(min, max)| min + 1 >= *max),
            "{sizes:?}"
        );
        let stayed = now.iter().zip(&before);
        let stayed: usize = stayed
            .map(|(now, before)| now.intersection(before).count())
            .sum();
        let moved = 16384 - stayed;
        ensure!(
            moved <= 16384 / shards.max(before.len()) + 1,
            "{moved} slots moved"
        );
        println!("cache: {shards} shards: {moved} slots moved");
        before = now;
    }
    let read = cache.run_shell(&[&format!("curl -sSL --retry 5 {keys}")])?;
    ensure!(read == "x".repeat(KEYS), "{read}");
    cache.verify(load)
}

/// redis-cli follows redirects to every key, and `--cluster check` passes.
fn redis_cli_finds_every_key(cache: &Cache, endpoint: &str) -> Result<()> {
    let all = format!("redis-cli -c -u {endpoint} | grep -v '^-> Redirected'");
    let written = format!("seq {KEYS} | sed 's/.*/set key-& &/' | {all} | sort | uniq -c");
    let written = cache.run_shell(&[&written])?;
    ensure!(written.trim() == format!("{KEYS} OK"), "{written}");
    let read = format!("seq {KEYS} | sed 's/.*/get key-&/' | {all} | cksum; seq {KEYS} | cksum");
    let read = cache.run_shell(&[&read])?;
    let sums: Vec<&str> = read.lines().collect();
    ensure!(sums.len() == 2 && sums[0] == sums[1], "{read}");
    let address = endpoint.trim_start_matches("redis://");
    let checked = cache.run_shell(&[&format!("redis-cli --cluster check {address}")])?;
    for fragment in [
        "[OK] All nodes agree about slots configuration.",
        "[OK] All 16384 slots covered.",
    ] {
        ensure!(checked.contains(fragment), "{checked}");
    }
    Ok(())
}

/// The slots of each shard.
fn slots(cache: &Cache, http: &str) -> Result<Vec<BTreeSet<u64>>> {
    let topology = cache.run_shell(&[&format!("curl -s {http}/cluster")])?;
    let topology: Value = serde_json::from_str(&topology).context(topology)?;
    let shards = topology["shards"].as_array().context("no shards")?;
    let ranges = shards.iter().map(|shard| {
        let ranges = shard["slots"].as_array().into_iter().flatten();
        let range = |range: &Value| Some(range[0].as_u64()?..=range[1].as_u64()?);
        ranges.filter_map(range).flatten().collect()
    });
    Ok(ranges.collect())
}
