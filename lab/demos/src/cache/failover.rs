//! Cache demo: shard primaries are killed, paused and terminated under load.

use anyhow::Context;
use rustix::process::Signal;
use serde_json::Value;

use super::load::Load;
use crate::harness::{Assertion, Harness};

/// The shard, the signal sent to its primary, and the narration.
const FAULTS: [(u32, Signal, &str); 3] = [
    (0, Signal::KILL, "killed"),
    (1, Signal::STOP, "paused (SIGSTOP)"),
    (
        2,
        Signal::TERM,
        "terminated (SIGTERM), and fails over first",
    ),
];

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    harness.say(
        "three shards run, each a primary and a replica; a write is acknowledged when both have it",
    );
    let load = Load::start(harness).await?;
    harness.say("eight clients write continuously, each to 50 keys of one shard");
    for (shard, signal, description) in &FAULTS[..if harness.brief { 1 } else { 3 }] {
        harness.pause(5).await;
        let (name, address) = primary(harness, *shard).await?;
        let keys = load.keys_at(&address);
        load.take_longest_gaps(&keys);
        harness.say(format!(
            "{name}, the primary of shard {shard}, is {description}"
        ));
        harness.signal(&name, *signal)?;
        let successor = harness.wait("a replica is promoted", async || {
            let (now, _) = primary(harness, *shard).await?;
            Ok((now != name).then_some(now))
        });
        let successor = successor.await?;
        harness.say(format!("{successor} has taken over"));
        if *signal == Signal::STOP {
            harness.pause(5).await;
            // `quorate up` may have considered it dead and restarted it.
            let _ = harness.signal(&name, Signal::CONT);
            harness.say(format!(
                "{name} resumes, and must learn that it is no longer the primary"
            ));
        }
        load.wait_written(harness, &keys).await?;
        let (theirs, others) = load.take_longest_gaps(&keys);
        harness.say(format!(
            "its {} keys were unwritable for at most {:.1} s; the other keys for {:.1} s",
            keys.len(),
            theirs.as_secs_f64(),
            others.as_secs_f64()
        ));
        harness.wait_ready().await?;
        let follows = format!("Replica of {shard}");
        harness
            .wait("it is back as a replica", async || {
                let now = role(&harness.resource().await?, &name);
                Ok((now == follows).then_some(()))
            })
            .await?;
        harness.say(format!("{name} is back as a replica"));
    }
    harness.pause(5).await;
    Ok(load.verify(harness).await?.into())
}

/// The role that a member reports.
fn role(resource: &Value, name: &str) -> String {
    let members = resource["status"]["members"].as_array();
    let mut members = members.into_iter().flatten();
    let found = members.find(|member| member["name"] == name);
    let role = found.and_then(|member| member["role"].as_str());
    role.unwrap_or_default().to_owned()
}

/// The pod name and client address of a shard's primary.
async fn primary(harness: &Harness, shard: u32) -> anyhow::Result<(String, String)> {
    let resource = harness.resource().await?;
    let role = format!("Primary of {shard}");
    let members = resource["status"]["members"].as_array();
    let mut members = members.into_iter().flatten();
    let found = members.find(|member| member["role"] == *role);
    let name = found
        .and_then(|member| member["name"].as_str())
        .context(role)?;
    let pods = harness.pods();
    let pod = pods.iter().find(|pod| pod["metadata"]["name"] == name);
    let address = pod.and_then(|pod: &Value| pod["status"]["podIP"].as_str());
    let address = address.context("its address")?;
    Ok((name.to_owned(), format!("{address}:6379")))
}
