//! Demo: a keyed count is scaled out and in under load.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use super::job;
use crate::harness::{Assertion, Harness};

const PAGES: usize = 200;
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
const SQL: &str = "
CREATE TABLE clicks (page STRING)
WITH ('connector' = 'kafka', 'topic' = 'clicks', 'format' = 'raw', 'scan.startup.mode' = 'earliest-offset');
CREATE TABLE counts (page STRING, clicks BIGINT, PRIMARY KEY (page) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'counts', 'key.format' = 'json', 'value.format' = 'json');
INSERT INTO counts SELECT page, COUNT(*) FROM clicks GROUP BY page;";

pub(super) fn resource() -> Value {
    job::resource(json!({ "sql": SQL }))
}

pub(super) async fn show(harness: &Harness) -> Result<Vec<Assertion>> {
    let is_done = Cell::new(false);
    let load = async {
        let mut clicks = 0;
        while !is_done.get() {
            clicks += job::broadcast(
                harness,
                "clicks",
                (0..PAGES).map(|it| format!("/{it}")).collect(),
            )
            .await?;
            tokio::time::sleep(ROUND_INTERVAL).await;
        }
        anyhow::Ok(clicks as u64)
    };
    let scaling = async {
        job::await_rows(harness, "counts", &|rows| !rows.is_empty()).await?;
        let before = job::status(harness).await?;
        for replicas in [3, 5, 3] {
            scale(harness, replicas).await?;
            harness.pause(5).await;
        }
        is_done.set(true);
        Ok(job::status(harness).await?["attempt"] == before["attempt"])
    };
    let (clicks, is_same_attempt) = futures::future::try_join(load, scaling).await?;
    let has_caught_up =
        |rows: &[Value]| latest(rows).filter(|count| *count >= clicks).count() == PAGES;
    let rows = job::await_rows(harness, "counts", &has_caught_up).await?;
    Ok(vec![
        Assertion::new(is_same_attempt, "the job never went back to a checkpoint"),
        Assertion::new(
            latest(&rows).all(|count| count == clicks),
            format!("each of the {PAGES} pages has exactly its {clicks} clicks"),
        ),
    ])
}

/// Waits until the members' shares differ by at most one key group.
async fn scale(harness: &Harness, replicas: i64) -> Result<()> {
    harness.scale(replicas).await?;
    let balanced = async || {
        let resource = harness.wait_ready().await?;
        let members = resource["status"]["members"]
            .as_array()
            .into_iter()
            .flatten();
        let shares: Vec<_> = members.filter_map(|it| it["keyGroups"].as_u64()).collect();
        let is_even = shares
            .iter()
            .all(|a| shares.iter().all(|b| a.abs_diff(*b) <= 1));
        Ok((shares.len() as i64 == replicas && is_even).then_some(shares))
    };
    let shares = harness
        .wait("the key groups are balanced", balanced)
        .await?;
    let status = job::status(harness).await?;
    harness.say(format!(
        "{replicas} members run {shares:?} key groups, in attempt {} after checkpoint {}",
        status["attempt"], status["lastCheckpoint"]["epoch"]
    ));
    Ok(())
}

/// The last count of each page.
fn latest(rows: &[Value]) -> impl Iterator<Item = u64> {
    let counts: BTreeMap<_, _> = rows
        .iter()
        .map(|row| (row["page"].as_str(), row["clicks"].as_u64()))
        .collect();
    counts.into_values().flatten()
}
