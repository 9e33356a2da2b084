//! Demo: availability, latency and stale reads of each consistency level under one partition.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use quorate_faults::NetworkPartition;
use quorate_kind_clients::table::align;
use serde_json::{Value, json};

use super::client::MemberClient;
use crate::harness::{Assertion, Harness, manifest};
use crate::http::address;

/// Each level uses the key of the same name.
const LEVELS: [&str; 3] = ["strong", "eventual", "local"];
const SIDES: [&str; 2] = ["majority", "cut off"];

pub(super) fn resource() -> Value {
    manifest("KvStore", json!({ "limits": { "requestTimeoutMs": 1000 } }))
}

/// The requests of one level on one side of the partition.
#[derive(Default)]
struct Stats {
    /// Of the requests that were served.
    latencies: Vec<Duration>,
    failed: usize,
    stale_reads: usize,
}

impl Stats {
    async fn record(&mut self, request: impl Future<Output = Result<String>>) -> Option<String> {
        let started = Instant::now();
        let response = request.await.ok();
        match response {
            Some(_) => self.latencies.push(started.elapsed()),
            None => self.failed += 1,
        }
        response
    }

    fn served(&self) -> usize {
        self.latencies.len()
    }

    fn row(&self, level: &str, side: &str) -> Vec<String> {
        let mut latencies = self.latencies.clone();
        latencies.sort();
        let median = latencies.get(latencies.len() / 2);
        vec![
            level.into(),
            side.into(),
            format!("{} of {}", self.served(), self.served() + self.failed),
            median.map_or("-".into(), |it| format!("{:.1} ms", it.as_secs_f64() * 1e3)),
            self.stale_reads.to_string(),
        ]
    }
}

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    let members = MemberClient::all(harness).await?;
    for key in LEVELS {
        let path = format!("{key}?consistency=eventual&w=3");
        let write = async || members[0].send("PUT", &path, "0").await.map(Some);
        harness.wait("every replica has the key", write).await?;
    }
    let others = [address(&members[0].url)?, address(&members[1].url)?];
    let partition = NetworkPartition::between(address(&members[2].url)?, &others)?;
    harness.say("one of three members is cut off; clients still reach it");
    let read = async || members[0].send("GET", "strong", "").await.map(Some);
    harness.wait("the majority has a leader", read).await?;
    harness.say("at each level, a client writes on one side and then reads on the other");
    harness.say("`eventual` uses r=2 and w=2; `local` uses one replica");
    let sides = [&members[0], &members[2]];
    let results = try_join_all(LEVELS.map(|level| exercise(harness, level, sides))).await?;
    let header = ["LEVEL", "SIDE", "SERVED", "MEDIAN LATENCY", "STALE READS"];
    let mut rows = vec![header.map(String::from).to_vec()];
    for (level, stats) in LEVELS.iter().zip(&results) {
        rows.extend(
            stats
                .iter()
                .zip(SIDES)
                .map(|(it, side)| it.row(level, side)),
        );
    }
    for line in align(&rows) {
        harness.say(format!("    {line}"));
    }

    partition.heal()?;
    harness.say("the partition is healed");
    let mut assertions = Vec::new();
    for (level, [majority, minority]) in LEVELS.into_iter().zip(&results) {
        let stale = majority.stale_reads + minority.stale_reads;
        let (holds, sides) = if level == "local" {
            (minority.served() > 0 && stale > 0, "both sides")
        } else {
            (minority.served() == 0 && stale == 0, "only the majority")
        };
        let text = format!("{level}: {sides} served requests, with {stale} stale reads");
        assertions.push(Assertion::new(holds && majority.served() > 0, text));
    }
    let agreed = harness.wait("the replicas agree", async || {
        compare_replicas(&members).await.map(Some)
    });
    let errors = Vec::from_iter(agreed.await.err().map(|error| error.to_string()));
    assertions.push(Assertion::unless("all replicas agree again", &errors));
    Ok(assertions)
}

/// A read is stale if an acknowledged write had replaced its value before it began.
async fn exercise(harness: &Harness, level: &str, sides: [&MemberClient; 2]) -> Result<[Stats; 2]> {
    let path = format!("{level}?consistency={level}");
    let (mut stats, mut acknowledged) = (<[Stats; 2]>::default(), vec![0]);
    for value in 1..=if harness.brief { 4 } else { 20 } {
        let (writer, reader): (usize, usize) = (value % 2, 1 - value % 2);
        let text = value.to_string();
        if stats[writer]
            .record(sides[writer].send("PUT", &path, &text))
            .await
            .is_some()
        {
            acknowledged.push(value);
        }
        if let Some(read) = stats[reader]
            .record(sides[reader].send("GET", &path, ""))
            .await
        {
            let replaced = &acknowledged[..acknowledged.len() - 1];
            stats[reader].stale_reads += usize::from(replaced.contains(&read.parse()?));
        }
        harness.pause(1).await;
    }
    Ok(stats)
}

async fn compare_replicas(members: &[MemberClient]) -> Result<()> {
    for key in LEVELS {
        let path = format!("{key}?consistency=local");
        let values = try_join_all(members.iter().map(|it| it.send("GET", &path, ""))).await?;
        ensure!(
            values.iter().all(|it| *it == values[0]),
            "{key}: {values:?}"
        );
    }
    Ok(())
}
