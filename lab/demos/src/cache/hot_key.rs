//! Cache demo: one key among thousands becomes hot, and `HOTKEYS` finds it. `hot_reads` then shows the mitigation.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use anyhow::Context;
use quorate_net_client::redis::{Connection, Reply};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::load::members;
use crate::harness::{Assertion, Harness, manifest};

const CLIENTS: usize = 16;
const KEYS: usize = 10_000;
/// One in this many requests is for the hot key.
const SHARE: usize = 5;

pub(super) fn resource() -> Value {
    manifest(
        "Cache",
        json!({ "mode": "Cluster", "replicas": 2, "memory": "64Mi", "hotKeyRequests": 100 }),
    )
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let mut assertions = detect(harness).await?;
    assertions.extend(super::hot_reads::show(harness).await?);
    Ok(assertions)
}

async fn primary(harness: &Harness) -> anyhow::Result<Option<String>> {
    for address in members(harness).await? {
        let role = Connection::open(&address).await?.call(&["ROLE"]).await?;
        if role.items().first().map(Reply::text) == Some("master") {
            return Ok(Some(address));
        }
    }
    Ok(None)
}

async fn detect(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let address = primary(harness).await?.context("no primary")?;
    let hot = Arc::new(AtomicUsize::new(KEYS));
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let connection = Connection::open(&address).await?;
        clients.spawn(read(connection, Arc::clone(&hot)));
    }
    harness.say(format!("{CLIENTS} clients read {KEYS} keys uniformly"));
    let mut monitor = Connection::open(&address).await?;
    let (mut assertions, mut before) = (Vec::new(), String::new());
    for _ in 0..if harness.brief { 1 } else { 2 } {
        harness.pause(10).await;
        let key = fastrand::usize(..KEYS);
        hot.store(key, Relaxed);
        let name = name(key);
        harness.say(format!("one request in {SHARE} now reads {name}"));
        let started = Instant::now();
        let mut others = Vec::new();
        let seen = harness.wait("HOTKEYS reports the key", async || {
            let hottest = monitor.call(&["HOTKEYS", "1"]).await?;
            let first = hottest.items().first().map(Reply::items);
            let Some([found, reads, _]) = first else {
                return Ok(None);
            };
            let (found, reads) = (found.text(), reads.integer());
            let reads = reads.unwrap_or_default();
            if found != name && found != before {
                others.push((found.to_owned(), reads));
            }
            Ok((found == name).then_some(reads))
        });
        let reads = seen.await?;
        let after = started.elapsed().as_secs_f64();
        harness.say(format!(
            "HOTKEYS names it after {after:.1} s, with {reads} reads a second"
        ));
        harness.pause(4).await;
        let hottest = monitor.call(&["HOTKEYS", "3"]).await?;
        for key in hottest.items() {
            if let [key, reads, _] = key.items() {
                let (key, reads) = (key.text(), reads.integer());
                harness.say(format!(
                    "    {key:<10} {:>7} reads a second",
                    reads.unwrap_or_default()
                ));
            }
        }
        // Under uniform load some key ranks first too, but with few reads.
        others.retain(|(_, theirs)| theirs * 2 > reads);
        let others: Vec<_> = others.into_iter().map(|(other, _)| other).collect();
        let description = format!("{name} was found among {KEYS} keys, with no false positive");
        assertions.push(Assertion::unless(description, &others));
        before = name;
    }
    if let Some(ended) = clients.try_join_next() {
        ended??;
    }
    Ok(assertions)
}

fn name(key: usize) -> String {
    format!("key-{key}")
}

async fn read(mut cache: Connection, hot: Arc<AtomicUsize>) -> anyhow::Result<()> {
    loop {
        let hot = Some(hot.load(Relaxed)).filter(|key| *key < KEYS);
        let hot = hot.filter(|_| fastrand::usize(..SHARE) == 0);
        let key = hot.unwrap_or_else(|| fastrand::usize(..KEYS));
        cache.call(&["GET", &name(key)]).await?;
    }
}
