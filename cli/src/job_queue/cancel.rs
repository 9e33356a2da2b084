//! `quorate jobs cancel` for a set of jobs and workflows.
//!
//! Cancelling a job releases those that wait for it with `always`. So the set is cancelled in one
//! commit.

use anyhow::Result;
use quorate_kind_clients::job_queue::client::Client;
use quorate_net_client::http::escape;
use serde::Deserialize;
use serde_json::{Value, json};

/// The outcome for each ID.
#[derive(Deserialize)]
pub(super) struct Cancelled {
    pub items: Vec<Value>,
    pub errors: Vec<Failure>,
}

/// An ID that does not exist, or whose state does not allow a cancellation.
#[derive(Deserialize)]
pub(super) struct Failure {
    pub id: u64,
    pub message: String,
}

pub(super) async fn backfill(client: &Client, cron: &str) -> Result<Cancelled> {
    let path = format!("crons/{}/backfill/cancel", escape(cron));
    let response = client.post(&path, &Value::Null).await?;
    Ok(serde_json::from_value(response)?)
}

pub(super) async fn all(client: &Client, ids: &[u64]) -> Result<Cancelled> {
    let response = client.post("cancel", &json!({ "ids": ids })).await?;
    Ok(serde_json::from_value(response)?)
}
