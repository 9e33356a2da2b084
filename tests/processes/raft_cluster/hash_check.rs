//! Tests the hash check on members whose data differs, although its checksums are valid.

use anyhow::{Result, ensure};
use serde_json::json;

use super::variant;
use crate::local_host::{DEADLINE, LocalHost};

fn start() -> Result<LocalHost> {
    let host = LocalHost::start("RaftCluster")?;
    host.create(json!({ "timing": { "hashCheckIntervalMs": 1000 } }))?;
    host.sh("quorate kv put key value")?;
    Ok(host)
}

/// Adds a different stray key to each of the first members.
fn diverge(host: &LocalHost, members: usize) -> Result<()> {
    let tool = variant("adds-key");
    host.up
        .while_killed(&host.up.members()?[..members], DEADLINE, || {
            (0..members).try_for_each(|at| {
                let store = format!("state/volumes/default/data-demo-rcl-{at}/state");
                host.sh(&format!("'{}' {store} stray-{at}", tool.display()))
                    .map(drop)
            })
        })
}

#[test]
#[ignore = "slow: make soak PART=processes/raft-cluster"]
fn a_member_that_differs_from_the_majority_is_repaired() -> Result<()> {
    let host = start()?;
    let keys = host.sh("quorate kv list")?;
    diverge(&host, 1)?;
    let list = format!("quorate kv list --at {}", host.endpoints()?[0]);
    host.up.wait("the stray key is gone", DEADLINE, || {
        Ok(host.sh(&list)? == keys)
    })?;
    host.up.wait_ready(host.kind, "demo", DEADLINE)?;
    let events = host.sh("quorate describe raftcluster/demo")?;
    ensure!(events.contains("differs from the majority"), "{events}");
    Ok(())
}

#[test]
#[ignore = "slow: make soak PART=processes/raft-cluster"]
fn without_a_majority_the_alarm_stops_writes() -> Result<()> {
    let host = start()?;
    diverge(&host, 2)?;
    let put = format!("curl -s -X PUT {}/kv/other", host.endpoints()?[2]);
    host.up.wait("writes are refused", DEADLINE, || {
        Ok(host.sh(&put)?.contains("no majority agrees"))
    })?;
    ensure!(host.sh("quorate kv get key")? == "value");
    Ok(())
}
