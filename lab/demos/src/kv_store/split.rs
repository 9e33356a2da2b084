//! Demo: ranges split as data grows, move to new members, and merge after the data is deleted.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_kind_clients::kv::{decode, scan};
use quorate_net_client::http::Endpoints;
use serde_json::{Value, json};

use super::client::MemberClient;
use crate::harness::{Assertion, Harness, manifest};

const VALUE_BYTES: usize = 4 << 10;
const SPLIT_BYTES: usize = 128 << 10;
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn resource() -> Value {
    let ranges = json!({ "splitBytes": SPLIT_BYTES, "mergeBytes": SPLIT_BYTES / 4 });
    manifest(
        "KvStore",
        json!({ "ranges": ranges, "limits": { "requestTimeoutMs": 30_000 } }),
    )
}

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    let (members, is_done) = (MemberClient::all(harness).await?, Cell::new(false));
    let keys = if harness.brief { 100 } else { 300 };
    harness.say("a client writes and reads all over the keyspace, and never retries");
    let scenario = async {
        let result = reshard(harness, &members, keys).await;
        is_done.set(true);
        result
    };
    let (intact, served) = tokio::join!(scenario, probe(&members, keys, &is_done));
    Ok(vec![intact?, served])
}

async fn reshard(harness: &Harness, members: &[MemberClient], keys: usize) -> Result<Assertion> {
    let entries: Vec<_> = (0..keys)
        .map(|it| (format!("{it:03}"), format!("{it:0VALUE_BYTES$}")))
        .collect();
    harness.say(format!(
        "writing {} KiB; a range splits at {} KiB",
        (keys * VALUE_BYTES) >> 10,
        SPLIT_BYTES >> 10
    ));
    for (key, value) in &entries {
        members[0].send("PUT", key, value).await?;
    }
    let needed = (keys * VALUE_BYTES).div_ceil(SPLIT_BYTES) as u64;
    wait_for(harness, "the ranges have split", |ranges, _| {
        ranges >= needed
    })
    .await?;

    harness.say("scaling from 3 to 5 members");
    harness.scale(5).await?;
    let is_spread = |ranges: u64, replicas: &[u64]| {
        // A range has a fourth replica until its move ends.
        let has_no_move = replicas.iter().sum::<u64>() == 3 * ranges;
        has_no_move && replicas.len() == 5 && replicas.iter().all(|count| count * 3 >= ranges)
    };
    wait_for(harness, "replicas have moved", is_spread).await?;
    harness.wait_ready().await?;
    let (endpoints, mut found) = (Endpoints::at(&harness.endpoints().await?[4..])?, Vec::new());
    let collect = |entry: &Value| {
        let key = String::from_utf8(decode(&entry["key"])?)?;
        if !key.ends_with("probe") {
            found.push((key, String::from_utf8(decode(&entry["value"])?)?));
        }
        Ok(())
    };
    scan(&endpoints, "", collect).await?;

    harness.say("deleting the data");
    for (key, _) in &entries {
        members[0].send("DELETE", key, "").await?;
    }
    wait_for(harness, "the ranges have merged", |ranges, _| {
        (1..needed).contains(&ranges)
    })
    .await?;
    Ok(Assertion::new(
        found == entries,
        format!("a scan through a new member returned all {keys} values in order"),
    ))
}

/// Waits for a condition on the number of ranges and the replicas per member, and prints both.
async fn wait_for(
    harness: &Harness,
    what: &str,
    holds: impl Fn(u64, &[u64]) -> bool,
) -> Result<()> {
    let poll = async || {
        let status = harness.resource().await?["status"].take();
        let count = |of: &Value| of["ranges"].as_u64().unwrap_or(0);
        let members = status["members"].as_array().into_iter().flatten();
        let (ranges, replicas) = (count(&status), Vec::from_iter(members.map(count)));
        let text = format!("ranges: {ranges}; replicas per member: {replicas:?}");
        ensure!(holds(ranges, &replicas), text);
        Ok(Some(text))
    };
    harness.say(format!("{what}; {}", harness.wait(what, poll).await?));
    harness.pause(5).await;
    Ok(())
}

/// Writes through one member and reads through another, until `is_done` or the first failure.
async fn probe(members: &[MemberClient], keys: usize, is_done: &Cell<bool>) -> Assertion {
    let mut round = 0;
    while !is_done.get() {
        let (key, value) = (format!("{:03}/probe", round * 10 % keys), round.to_string());
        let checked = async {
            members[round % 3].send("PUT", &key, &value).await?;
            let read = members[(round + 1) % 3].send("GET", &key, "").await?;
            ensure!(read == value, "{key} holds {read} instead of {value}");
            Ok(())
        };
        if let Err(error) = checked.await {
            return Assertion::unless("every request succeeded", &[format!("{error:#}")]);
        }
        round += 1;
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
    Assertion::new(
        round > 0,
        format!("all {round} writes succeeded, and another member read each one"),
    )
}
