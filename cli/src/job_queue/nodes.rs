//! `quorate jobs cordon`, `uncordon` and `drain`.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use quorate_kind_clients::job_queue::client::Client;
use quorate_kind_clients::job_queue::show::{cell, list};
use quorate_net_client::http::{escape, status_of};
use serde_json::Value;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the node's document. `action` is a verb with its query.
pub(super) async fn change(client: &Client, node: &str, action: &str) -> Result<Value> {
    match client
        .post(&format!("nodes/{}/{action}", escape(node)), &Value::Null)
        .await
    {
        Err(error) if status_of(&error) == Some(403) => {
            Err(error.context("use --admin, or the administrator's token with --at"))
        }
        Err(error) if status_of(&error) == Some(404) => {
            bail!(
                "{error:#}; `{} jobs top` lists the workers",
                crate::invocation::command()
            )
        }
        other => other,
    }
}

/// Waits until no job runs on a draining node, and returns its last document.
pub(super) async fn wait_until_drained(client: &Client, mut node: Value) -> Result<Value> {
    let (name, mut reported) = (cell(&node["name"]), None);
    while let Some(running @ 1..) = node["runningJobs"].as_u64() {
        ensure!(
            !node["drainDeadline"].is_null(),
            "the drain of {name} was cancelled"
        );
        if reported.replace(running) != Some(running) {
            eprintln!(
                "{name}: {running} running, to be requeued at {}",
                cell(&node["drainDeadline"])
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let nodes = client.get("nodes").await?;
        match list(&nodes["items"]).iter().find(|it| it["name"] == name) {
            Some(current) => node = current.clone(),
            None => {
                return Ok(serde_json::json!({ "name": name, "message": "the worker has left" }));
            }
        }
    }
    Ok(node)
}
