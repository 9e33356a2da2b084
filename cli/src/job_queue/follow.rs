//! Follows a job or a workflow to its end, and reports its progress on standard error.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_kind_clients::job_queue::client::{Client, is_workflow};
use quorate_kind_clients::job_queue::show::{cell, list};
use serde_json::Value;
use tokio::time::sleep;

use super::logs;

const POLL_INTERVAL: Duration = Duration::from_millis(300);
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(2);
const COUNTS_INTERVAL: Duration = Duration::from_secs(5);
/// A workflow's document lists every job. Above this size, only its summary is polled.
const MAX_DETAILED_JOBS: u64 = 200;

/// Says why a job waits, whenever the reason changes.
async fn report_blockers(client: &Client, id: u64) -> ! {
    let mut last = Value::Null;
    loop {
        sleep(EXPLAIN_INTERVAL).await;
        let Ok(explanation) = client.get(&format!("jobs/{id}/explain")).await else {
            continue;
        };
        let previous = std::mem::replace(&mut last, explanation["blockedBy"].clone());
        if previous != last && !last.is_null() {
            eprintln!(
                "job {id} waits ({}): {}",
                cell(&last),
                cell(&explanation["message"])
            );
        }
    }
}

/// Returns the final document.
pub(super) async fn follow(client: &Client, document: &Value, prints_log: bool) -> Result<Value> {
    let id = document["id"].as_u64().context("the response has no ID")?;
    if is_workflow(document) {
        return follow_workflow(client, id).await;
    }
    if prints_log {
        tokio::select! {
            printed = logs::attach(client, id, document) => printed?,
            never = report_blockers(client, id) => never,
        }
    }
    loop {
        let job = client.get(&format!("jobs/{id}")).await?;
        if !job["finishedAt"].is_null() {
            return Ok(job);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn follow_workflow(client: &Client, id: u64) -> Result<Value> {
    let (mut states, mut reported) = (BTreeMap::new(), (Value::Null, Instant::now()));
    loop {
        let page = client
            .get(&format!("workflows?before={}&limit=1", id + 1))
            .await?;
        let summary = &page["items"][0];
        let counts = &summary["jobCounts"];
        let jobs: u64 = counts
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(|(_, count)| count.as_u64())
            .sum();
        // With another ID, the workflow was deleted, and the next request reports that.
        if jobs <= MAX_DETAILED_JOBS || summary["id"] != id || !summary["finishedAt"].is_null() {
            let workflow = client.get(&format!("workflows/{id}")).await?;
            if !workflow["finishedAt"].is_null() {
                return Ok(workflow);
            }
            report_tasks(&workflow, &mut states);
        }
        if reported.0 != *counts && reported.1.elapsed() >= COUNTS_INTERVAL {
            eprintln!("workflow {id}: {}", cell(counts));
            reported = (counts.clone(), Instant::now());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Prints the tasks whose state differs from that in `states`.
fn report_tasks(workflow: &Value, states: &mut BTreeMap<String, String>) {
    for task in list(&workflow["tasks"])
        .iter()
        .filter(|task| task["state"] != "Waiting")
    {
        let [name, state] = ["name", "state"].map(|field| cell(&task[field]));
        if states.insert(name.clone(), state.clone()).as_ref() != Some(&state) {
            eprintln!("{name}: {state}");
        }
    }
}
