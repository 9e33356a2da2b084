//! `quorate jobs backfill`: submits a cron job's runs for a past period, and follows them.

use anyhow::{Context, Result};
use quorate_kind_clients::job_queue::client::Client;
use quorate_kind_clients::job_queue::show::{self, Columns, cell, list};
use quorate_net_client::http::escape;
use serde_json::{Value, json};

use super::args::BackfillArgs;
use super::failures;
use super::follow::follow;

pub(super) const RUNS: Columns = &[
    ("ID", "id"),
    ("PARAMETERS", "parameters"),
    ("STATE", "state"),
];

/// Returns the list of runs.
pub(super) async fn submit(client: &Client, args: &BackfillArgs) -> Result<Value> {
    let path = format!("crons/{}/backfill", escape(&args.cron.name));
    let body = json!({
        "from": args.from,
        "to": args.to,
        "parallelism": args.parallelism,
        "parameters": Value::from_iter(args.param.clone()),
    });
    client
        .post_once(&path, &body, args.idempotency_key.clone())
        .await
}

/// The ID of each run on a line.
pub(super) fn ids(runs: &Value) -> String {
    list(&runs["items"])
        .iter()
        .map(|run| cell(&run["id"]) + "\n")
        .collect()
}

/// Adds the final state to each run. Returns the IDs of those that did not succeed.
pub(super) async fn follow_runs(client: &Client, runs: &mut Value) -> Result<Vec<String>> {
    let runs = runs["items"]
        .as_array_mut()
        .context("the response has no runs")?;
    let count = runs.len();
    let mut failed = Vec::new();
    for (index, run) in runs.iter_mut().enumerate() {
        let id = run["id"].as_u64().context("a run has no ID")?;
        eprintln!("run {} of {count}: {}", index + 1, cell(&run["parameters"]));
        let finished = follow(client, &client.find(id).await?, false).await?;
        eprint!("{}", show::status(&finished));
        if finished["state"] != "Succeeded" {
            eprint!("{}", failures::summary(client, &finished).await);
            failed.push(id.to_string());
        }
        run["state"] = finished["state"].clone();
    }
    Ok(failed)
}
