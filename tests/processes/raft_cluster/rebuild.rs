//! Tests the rebuild of a RaftCluster from one survivor.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::local_host::{DEADLINE, LocalHost};

const REBUILD: &str = "quorate rebuild raftcluster/demo --from demo-rcl-2";

#[test]
fn a_survivor_starts_a_new_cluster_that_refuses_the_old_members() -> Result<()> {
    let host = LocalHost::start("RaftCluster")?;
    // A member refuses to start on a volume of the old cluster.
    host.up
        .expect_fatal_errors("the data in this folder belongs to cluster");
    host.create(json!({}))?;
    let revision = host.sh("quorate kv put key before")?;
    ensure!(host.sh(&format!("quorate kv get key --at {}", host.endpoints()?[2]))? == "before");
    host.fails(REBUILD, "loses every acknowledged write")?;
    host.fails(&format!("{REBUILD} --accept-data-loss"), "needs no rebuild")?;

    // The survivor is killed too. It then has the write only in its log, and cannot know that it is committed.
    let data = "state/volumes/default/data-demo-rcl";
    host.up.while_killed(&host.up.members()?, DEADLINE, || {
        host.sh(&format!("cp -a {data}-0 old; rm -r {data}-0/* {data}-1/*"))
    })?;
    host.up.wait("the loss is reported", DEADLINE, || {
        Ok(host.resource()?["status"]["conditions"]
            .to_string()
            .contains("quorate rebuild"))
    })?;
    host.sh(&format!("timeout 120 {REBUILD} --accept-data-loss"))?;
    host.up.wait_ready(host.kind, "demo", DEADLINE)?;
    for url in host.endpoints()? {
        ensure!(host.sh(&format!("quorate kv get key --at {url}"))? == "before");
    }
    host.fails(
        &format!("quorate kv put key stale --if-revision {revision}"),
        "does not hold",
    )?;
    host.sh("quorate kv put key after")?;

    let first = &host.up.members()?[..1];
    host.sh(&format!(
        "kill -STOP {0}; mv {data}-0 new; mv old {data}-0; kill -9 {0}",
        first[0].pid
    ))?;
    host.up.wait("the old member is refused", DEADLINE, || {
        Ok(host
            .sh("quorate logs demo-rcl-0 --tail 3")?
            .contains("belongs to cluster"))
    })?;
    ensure!(host.sh("quorate kv get key")? == "after");
    Ok(())
}
