//! Follows a job or a workflow to its end, across failovers. Logs go to standard output, and progress to standard error.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result};
use http::Method;
use http_body_util::BodyExt;
use quorate_kind_clients::job_queue::client::{Client, is_workflow, path_of};
use quorate_kind_clients::job_queue::show::{cell, list};
use quorate_net_client::http::RETRY_DELAY;
use serde_json::Value;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(300);
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(2);

/// Prints a job's log, and resumes where an interrupted stream ended.
pub(super) async fn print_log(client: &Client, id: u64, follows: bool) -> Result<()> {
    let mut offset = 0;
    loop {
        let mut response = client
            .send(
                Method::GET,
                &format!("jobs/{id}/logs?follow={follows}&offset={offset}"),
                &Value::Null,
                None,
            )
            .await?;
        let start: u64 = response
            .headers()
            .get("quorate-log-offset")
            .context("the response has no offset")?
            .to_str()?
            .parse()?;
        if start > offset {
            eprintln!("[{} bytes of the log are no longer stored]", start - offset);
        }
        offset = start;
        let is_complete = loop {
            let bytes = match response.frame().await {
                Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
                end => break end.is_none(),
            };
            offset += bytes.len() as u64;
            match std::io::stdout()
                .write_all(&bytes)
                .and_then(|()| std::io::stdout().flush())
            {
                Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => return Ok(()),
                other => other?,
            }
        };
        let job = client.get(&format!("jobs/{id}")).await?;
        if is_complete && !follows
            || !job["finishedAt"].is_null() && job["logBytes"].as_u64() <= Some(offset)
        {
            return Ok(());
        }
        sleep(RETRY_DELAY).await;
    }
}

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
    if let Some(id) = document["id"]
        .as_u64()
        .filter(|_| prints_log && !is_workflow(document))
    {
        tokio::select! {
            printed = print_log(client, id, true) => printed?,
            never = report_blockers(client, id) => never,
        }
    }
    let mut states = BTreeMap::new();
    loop {
        let current = client.get(&path_of(document)).await?;
        if !current["finishedAt"].is_null() {
            return Ok(current);
        }
        for task in list(&current["tasks"])
            .iter()
            .filter(|task| task["state"] != "Waiting")
        {
            let [name, state] = ["name", "state"].map(|field| cell(&task[field]));
            if states.insert(name.clone(), state.clone()).as_ref() != Some(&state) {
                eprintln!("{name}: {state}");
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}
