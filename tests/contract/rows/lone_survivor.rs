//! The data of the last member is served again after `quorate rebuild`, and only with consent.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::full_disk::volumes::while_killed;
use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const QUORUM: Row = Row {
    name: "lone-survivor",
    hosts: &[HostType::Processes],
    sample: &["CommitLog"],
    exempt: &[
        ("GeoStore", "it has no quorum"),
        ("WebApp", "it has no volume"),
    ],
    run: lose_quorum,
};

pub const DAMAGED_LOG: Row = Row {
    name: "damaged-log",
    hosts: &[HostType::Processes],
    sample: &[],
    exempt: &[
        ("Cache", "a sole member has no Raft log"),
        ("CommitLog", "a sole broker has no Raft log"),
        ("GeoStore", "it has no Raft log"),
        ("WebApp", "it has no volume"),
    ],
    run: damage_log,
};

const QUORUM_LOST: &str = "is empty. Lost members";
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

fn lose_quorum(host: &mut Host, kind: &'static Kind) -> Result<()> {
    if kind.name == "RaftCluster" {
        // A member refuses to start on a volume of the old cluster.
        host.up
            .as_ref()
            .context("no local host")?
            .expect_fatal_errors("the data in this folder belongs to cluster");
    }
    let demo = Resource::new(host, kind, "demo");
    let second = Resource {
        name: "second",
        ..demo
    };
    match kind.name {
        "Cache" => {
            // The survivor has the keys only in memory.
            let volatile = json!({
                "mode": "Replicated", "shards": null, "persistence": { "enabled": false },
            });
            survive(demo, &volatile)?;
            // The fourth to sixth members do not vote, and keep their keys too.
            survive(second, &json!({ "shards": 2 }))
        }
        "StreamProcessor" => {
            survive(demo, &shared_checkpoints())?;
            lose_checkpoints(second)
        }
        _ => survive(demo, &json!({})),
    }
}

fn shared_checkpoints() -> Value {
    json!({ "checkpoints": { "volume": { "claimName": "checkpoints" } } })
}

/// On three members' volumes a checkpoint file has two copies, so the survivor lacks some.
fn lose_checkpoints(demo: Resource<'_>) -> Result<()> {
    let survivor = lose_majority(demo, &json!({}))?;
    rebuild_with_consent(demo, &survivor, QUORUM_LOST)?;
    demo.wait_reason("Degraded", "True", "CheckpointFailed")?;
    demo.patch(&json!({ "reset": "once" }))?;
    demo.wait_settled()?;
    expect_keys(demo, &[])
}

/// Creates the resource, writes the keys and empties two volumes. Returns the third member.
fn lose_majority(demo: Resource<'_>, patch: &Value) -> Result<String> {
    demo.create(Size::Replicated, patch)?;
    let client = demo.client()?;
    KEYS.iter().try_for_each(|key| client.write(key))?;
    demo.wait_settled()?;
    let survivor = demo.members()?.remove(2).name;
    expect_refusal(rebuild(demo, &survivor, true), "needs no rebuild")?;

    let lost = [volume(demo, 0)?, volume(demo, 1)?];
    while_killed(demo, 2, || {
        for path in &lost {
            fs::remove_dir_all(path)?;
            fs::create_dir(path)?;
        }
        Ok(())
    })?;
    Ok(survivor)
}

fn survive(demo: Resource<'_>, patch: &Value) -> Result<()> {
    let survivor = lose_majority(demo, patch)?;
    rebuild_with_consent(demo, &survivor, QUORUM_LOST)?;
    expect_reported_loss(demo)?;
    // A counter has at most two copies.
    let kept = if demo.kind.name == "RateLimiter" {
        &[][..]
    } else {
        &KEYS
    };
    expect_keys(demo, kept)?;

    // The new members have copied the data.
    demo.wait_settled()?;
    demo.host.delete("pvc", &format!("data-{survivor}"))?;
    demo.host.delete("pod", &survivor)?;
    expect_keys(demo, kept)
}

fn damage_log(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let demo = Resource::new(host, kind, "demo");
    demo.create(Size::Sole, &json!({}))?;
    let client = demo.client()?;
    KEYS.iter().try_for_each(|key| client.write(key))?;
    let member = demo.members()?.remove(0).name;
    let log = volume(demo, 0)?.join("log");
    while_killed(demo, 1, || {
        let files = fs::read_dir(&log)?.map(|it| Ok(it?.path()));
        let files = files.collect::<Result<Vec<_>>>()?.into_iter();
        let segment = files.max_by_key(|it| it.metadata().map_or(0, |it| it.len()));
        let segment = segment.context("the log is empty")?;
        let mut bytes = fs::read(&segment)?;
        let last = bytes.iter().rposition(|it| *it != 0);
        bytes[last.context("the segment is empty")?] ^= 1;
        Ok(fs::write(&segment, bytes)?)
    })?;
    rebuild_with_consent(demo, &member, "cut the log")?;
    expect_reported_loss(demo)?;
    // Counters reach the disk only periodically.
    let kept = if kind.name == "RateLimiter" {
        0
    } else {
        KEYS.len() - 1
    };
    expect_keys(demo, &KEYS[..kept])
}

/// Follows the advice of the status, once that has the `diagnosis`.
fn rebuild_with_consent(demo: Resource<'_>, survivor: &str, diagnosis: &str) -> Result<()> {
    wait("the status advises a rebuild", || {
        let (_, message) = demo.expect("Degraded", "True")?;
        let advice = format!("--from {survivor}");
        ensure!(
            message.contains(diagnosis) && message.contains(&advice),
            "{message}"
        );
        Ok(())
    })?;
    expect_refusal(rebuild(demo, survivor, false), "--accept-data-loss")?;
    demo.expect("Ready", "False")?;
    rebuild(demo, survivor, true).map(drop)
}

fn expect_reported_loss(demo: Resource<'_>) -> Result<()> {
    demo.wait_settled()?;
    let record = demo.get()?["status"]["rebuild"].take();
    let loss = record["message"].as_str().context("no status.rebuild")?;
    ensure!(loss.contains(" los"), "{loss}");
    if !["RaftCluster", "RateLimiter"].contains(&demo.kind.name) {
        let (_, message) = demo.expect("DataReset", "True")?;
        ensure!(message.contains(loss), "{message}");
    }
    Ok(())
}

fn rebuild(demo: Resource<'_>, survivor: &str, consents: bool) -> Result<String> {
    let target = format!("{}/{}", demo.kind.name.to_lowercase(), demo.name);
    let mut arguments = vec!["rebuild", &target, "--from", survivor];
    arguments.extend(consents.then_some("--accept-data-loss"));
    demo.host.quorate(&arguments)
}

fn expect_refusal(result: Result<String>, reason: &str) -> Result<()> {
    let error = result.err().context("the rebuild was not refused")?;
    ensure!(format!("{error:#}").contains(reason), "{error:#}");
    Ok(())
}

fn expect_keys(demo: Resource<'_>, keys: &[&str]) -> Result<()> {
    let client = demo.client()?;
    wait("it takes writes", || client.write("later"))?;
    for key in keys {
        ensure!(wait("it serves", || client.has(key))?, "{key} is lost");
    }
    Ok(())
}

fn volume(demo: Resource<'_>, ordinal: usize) -> Result<PathBuf> {
    let state = demo.host.api.state_dir().context("no state folder")?;
    let claim = format!("data-{}", demo.members()?[ordinal].name);
    Ok(state.volume(demo.host.namespace(), &claim))
}
