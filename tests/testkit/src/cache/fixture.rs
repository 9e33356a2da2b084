//! The Cache resources in the upgrade tests' fixtures (data written by earlier releases). Keys are not stored; a cluster stores
//! which shard has which hash slots.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::Up;
use crate::fixture_case::Case;

pub(crate) fn cases() -> Vec<Case> {
    let standalone = Case {
        kind: "Cache",
        name: "single",
        binaries: &["quorate-cache"],
        spec: json!({ "memory": "64Mi" }),
        write: |_, _| Ok(()),
        read: |up, case| Ok(json!({ "ping": command(&case.endpoints(up)?[0], "PING")? })),
        read_restorable: None,
        may_gain_fields: false,
        open_work: None,
    };
    let cluster = Case {
        name: "demo",
        spec: json!({ "mode": "Cluster", "shards": 2, "replicas": 1, "memory": "64Mi" }),
        write: add_shard,
        read: read_slots,
        ..standalone
    };
    vec![standalone, cluster]
}

/// Migrates slots, so that the slot map differs from that of a new cluster with three shards.
fn add_shard(up: &Up, case: &Case) -> Result<()> {
    up.run(&["scale", &format!("cache/{}", case.name), "--replicas", "3"])?;
    case.wait_ready(up)
}

/// Each shard's slots and members. Which of them is the primary may change with a restart.
fn read_slots(up: &Up, case: &Case) -> Result<Value> {
    let url = case.endpoints(up)?.remove(0);
    let info = command(&url, "CLUSTER INFO")?;
    ensure!(info.contains("cluster_state:ok"), "{info}");
    let nodes = command(&url, "CLUSTER NODES")?;
    // ID ADDRESS FLAGS PRIMARY PING PONG EPOCH LINK SLOTS...
    let nodes: Vec<Vec<&str>> = nodes
        .lines()
        .map(|line| line.split(' ').collect())
        .collect();
    let mut shards = json!({});
    for primary in nodes.iter().filter(|node| node.len() > 8) {
        let id = Some(&primary[0]);
        let members = nodes
            .iter()
            .filter(|node| node.first() == id || node.get(3) == id);
        let ids: BTreeSet<_> = members.map(|node| node[0]).collect();
        shards[primary[8..].join(" ")] = json!(ids);
    }
    Ok(json!({ "shards": shards }))
}

/// The simple or bulk string that a member replies to an inline command.
fn command(url: &str, command: &str) -> Result<String> {
    let mut stream = TcpStream::connect(
        url.strip_prefix("redis://")
            .context("the endpoint is not a redis:// URL")?,
    )?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.write_all(format!("{command}\r\n").as_bytes())?;
    let (mut reader, mut line) = (BufReader::new(stream), String::new());
    reader.read_line(&mut line)?;
    let Some(length) = line.trim_end().strip_prefix('$') else {
        return Ok(line.trim_end().to_owned());
    };
    let mut bulk = String::new();
    reader.take(length.parse()?).read_to_string(&mut bulk)?;
    Ok(bulk)
}
