//! Tests the replacement of members whose volume is damaged or empty.

use anyhow::{Result, ensure};
use quorate_testkit::Member;
use serde_json::{Value, json};

use super::client::{Client, fill, small_ranges, wait_status};
use crate::local_host::{DEADLINE, LocalHost};

#[test]
#[ignore = "replaces three members in turn: make soak PART=processes/kv-store"]
fn members_with_damaged_or_empty_volumes_are_replaced() -> Result<()> {
    let (host, mut spec) = (LocalHost::start("KvStore")?, small_ranges());
    // The fourth member is outside the metadata group.
    spec["replicas"] = json!(4);
    host.create(spec)?;
    let client = Client::all(&host)?.remove(2);
    let keys = fill(&host, &client)?;
    wait_status(&host, "the fourth member has a replica", |it| {
        it["members"][3]["ranges"].as_u64() > Some(0)
    })?;
    for (ordinal, damage) in [
        (3, "rm -r pending"),
        (1, "truncate -s 10 state/*.sst"),
        (0, "rm -r ./*"),
    ] {
        let member = host.up.members()?.remove(ordinal);
        let old_id = status(&member)?["incarnation"].take();
        let key = format!("before-{ordinal}");
        client.put(&format!("{key}?consistency=eventual&w=2"), damage)?;
        let command = format!("cd state/volumes/default/data-{} && {damage}", member.name);
        host.up
            .while_killed(std::slice::from_ref(&member), DEADLINE, || {
                host.sh(&command)
            })?;
        host.up
            .wait("the member has a new identity", DEADLINE, || {
                let status = status(&member)?;
                ensure!(
                    status["incarnation"] != old_id && status["ready"] == true,
                    "{damage}: {status}"
                );
                Ok(true)
            })?;
        // These reads succeed only once every range has three live replicas again.
        host.up
            .wait("the ranges are replicated again", DEADLINE, || {
                for key in &keys {
                    ensure!(
                        client.get(&format!("{key}?consistency=eventual&r=3"))? == key.repeat(60)
                    );
                }
                Ok(true)
            })?;
        host.up.wait_ready(host.kind, "demo", DEADLINE)?;
        ensure!(client.get(&key)? == damage);
    }
    Ok(())
}

fn status(member: &Member) -> Result<Value> {
    let health = Client(format!("http://{}:7073", member.address));
    Ok(serde_json::from_str(
        health.expect(200, "GET /status", &[], "")?.body(),
    )?)
}
