//! Tests large collections on real processes: migration, failover, resync and the size limit.

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::memory::{Client, peak_megabytes};
use super::primary::primary;
use super::{Cache, DEADLINE, KIND, volatile};
use crate::test_lock::lock_machine;

const MEGABYTES: u64 = 128;
const FIELDS: usize = 8000;

#[test]
fn a_large_hash_is_migrated_and_resynced_within_the_memory_budget() -> Result<()> {
    let _lock = lock_machine();
    let spec = volatile(json!({
        "mode": "Cluster", "shards": 3, "replicas": 1, "memory": format!("{MEGABYTES}Mi"),
        "replication": { "acknowledge": "Primary" },
    }));
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let connect = || Client::open(&format!("{}:6379", primary(&cache, 2)?.address));
    // The slot of `a` belongs to the last shard.
    cache.up.wait("the shard takes writes", DEADLINE, || {
        Ok(connect()?.call("RPUSH {a}list x")?.starts_with(':'))
    })?;
    let mut client = connect()?;
    for start in (0..FIELDS).step_by(100) {
        client.sum((start..start + 100).map(|field| format!("HSET a {field} {field:08000}")))?;
    }
    cache.up.run(&["scale", "cache/demo", "--replicas", "2"])?;
    let pid = wait_two_copies(&cache, None)?;
    kill_process(Pid::from_raw(pid).context("no pid")?, Signal::KILL)?;
    wait_two_copies(&cache, Some(pid)).map(drop)
}

/// Waits until a primary and a replica serve the whole hash. Returns the primary's process id.
fn wait_two_copies(cache: &Cache, killed: Option<i32>) -> Result<i32> {
    cache.up.wait_ready(KIND, "demo", DEADLINE)?;
    let mut primary = None;
    cache.up.wait("two members have the hash", DEADLINE, || {
        let mut copies = 0;
        for member in cache.up.members()? {
            ensure!(Some(member.pid) != killed);
            let mut client = Client::open(&format!("{}:6379", member.address))?;
            if client.call("EXISTS a")? == ":1" {
                primary = Some(member.pid);
            }
            client.call("READONLY")?;
            copies += usize::from(client.call("HLEN a")? == format!(":{FIELDS}"));
            let peak = peak_megabytes(member.pid)?;
            ensure!(peak <= MEGABYTES * 11 / 10, "{}: {peak} MB", member.name);
        }
        Ok(copies == 2 && primary.is_some())
    })?;
    primary.context("no primary")
}

#[test]
fn max_collection_bytes_reaches_the_members() -> Result<()> {
    let _lock = lock_machine();
    let spec = json!({ "limits": { "maxCollectionBytes": 20 } });
    let cache = Cache::of(&spec, tempfile::tempdir()?)?;
    let mut client = Client::open(&format!("{}:6379", cache.up.members()?[0].address))?;
    ensure!(client.call("RPUSH a x")? == ":1");
    let refused = client.call("RPUSH a x")?;
    ensure!(refused.contains("limits.maxCollectionBytes"), "{refused}");
    Ok(())
}
