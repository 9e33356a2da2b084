//! Cache demo: more data than memory. Evicted values move to the disk tier, and come back when they are read.

use anyhow::Context;
use quorate_net_client::redis::{Connection, Reply};
use serde_json::{Value, json};

use super::load::members;
use crate::harness::{Assertion, Harness, manifest};

const VALUE_BYTES: usize = 32 << 10;
const MEMORY_BYTES: usize = 64 << 20;

pub(super) fn resource() -> Value {
    manifest(
        "Cache",
        json!({
            "memory": "64Mi", "tier": { "size": "800Mi" },
            "eviction": "S3Fifo", "persistence": { "enabled": false },
        }),
    )
}

fn value(number: usize) -> String {
    format!("{number:08}").repeat(VALUE_BYTES / 8)
}

pub(super) async fn show(harness: &Harness) -> anyhow::Result<Vec<Assertion>> {
    let mut cache = Connection::open(members(harness).await?.first().context("a member")?).await?;
    let keys = MEMORY_BYTES / VALUE_BYTES * if harness.brief { 2 } else { 5 };
    harness.say(format!(
        "writing {} MiB into a member with 64 MiB of memory",
        (keys * VALUE_BYTES) >> 20
    ));
    for number in 0..keys {
        cache
            .call(&["SET", &number.to_string(), &value(number)])
            .await?;
    }
    report(harness, &mut cache).await?;

    harness.say("of every 20 keys, one is deleted, one is overwritten and one expires");
    for number in (0..keys).step_by(20) {
        cache.call(&["DEL", &number.to_string()]).await?;
        cache
            .call(&["SET", &(number + 1).to_string(), &value(0)])
            .await?;
        cache
            .call(&["PEXPIRE", &(number + 2).to_string(), "1"])
            .await?;
    }
    report(harness, &mut cache).await?;

    harness.say("reading every key");
    let (mut live, mut hits, mut wrong) = (0, 0, Vec::new());
    for number in 0..keys {
        let expected = match number % 20 {
            0 | 2 => None,
            1 => Some(value(0)),
            _ => Some(value(number)),
        };
        live += usize::from(expected.is_some());
        match cache.call(&["GET", &number.to_string()]).await? {
            Reply::Null => {}
            found if Some(found.text()) == expected.as_deref() => hits += 1,
            _ => wrong.push(number.to_string()),
        }
    }
    harness.say(format!(
        "    {hits} of {live} values were found; memory alone holds fewer than {}",
        MEMORY_BYTES / VALUE_BYTES
    ));
    report(harness, &mut cache).await?;
    Ok(vec![
        Assertion::new(
            hits * VALUE_BYTES > MEMORY_BYTES,
            "the member serves more data than fits in its memory",
        ),
        Assertion::unless(
            "no deleted, overwritten or expired value comes back",
            &wrong,
        ),
    ])
}

async fn report(harness: &Harness, cache: &mut Connection) -> anyhow::Result<()> {
    let info = cache.call(&["INFO"]).await?;
    let lines = info.text().lines();
    let figures: Vec<_> = lines
        .filter(|line| line.starts_with("tier_") || line.starts_with("used_memory_human"))
        .collect();
    harness.say(format!("    {}", figures.join("  ")));
    harness.pause(5).await;
    Ok(())
}
