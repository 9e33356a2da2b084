//! Tests failover of a Cache cluster whose primaries are killed under load.

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Expect, Member, signal};
use rustix::process::Signal;

use super::{Cache, DEADLINE, KIND};
use crate::test_lock::lock_machine;

/// The number of keys that redis-cli writes and reads.
const KEYS: u32 = 3000;

#[test]
fn killed_primaries_fail_over_without_losing_acknowledged_writes() -> Result<()> {
    let _lock = lock_machine();
    let cache = Cache::of_shards(3)?;
    let endpoint = cache.up.endpoints(KIND, "demo")?.remove(0);
    redis_cli_finds_every_key(&cache, &endpoint)?;
    let load = cache.load()?;
    for shard in 0..2 {
        let Member { name, pid, .. } = primary(&cache, shard)?;
        load.measure_fault(&format!("primary {name} killed"), Expect::Service, || {
            signal(pid, Signal::KILL)?;
            wait_failover(&cache, shard, &name)?;
            cache.up.wait_ready(KIND, "demo", DEADLINE)
        })?;
    }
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

pub(super) fn wait_failover(cache: &Cache, shard: u32, name: &str) -> Result<()> {
    cache.up.wait("a replica is promoted", DEADLINE, || {
        Ok(primaries(cache, shard)?
            .iter()
            .any(|primary| primary != name))
    })
}

/// The members that claim to be a shard's primary. A partitioned one does not learn of the new primary.
fn primaries(cache: &Cache, shard: u32) -> Result<Vec<String>> {
    let resource = cache.up.get(KIND, "demo")?;
    let role = format!("Primary of {shard}");
    let members = resource["status"]["members"]
        .as_array()
        .context("no members")?;
    let found = members
        .iter()
        .filter(|member| member["role"] == role.as_str());
    Ok(found
        .filter_map(|member| member["name"].as_str().map(str::to_owned))
        .collect())
}

pub(super) fn primary(cache: &Cache, shard: u32) -> Result<Member> {
    let names = primaries(cache, shard)?;
    let mut members = cache.up.members()?.into_iter();
    members
        .find(|member| names.contains(&member.name))
        .context("no primary")
}
