//! The topics and the status of a demo's job.

use anyhow::{Context, Result};
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::client_of;
use quorate_kind_clients::commit_log::producer::Producer;
use quorate_kind_clients::stream_processor::read_committed;
use quorate_resource_client::Access;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use crate::harness::{Harness, manifest};
use crate::http::request;

/// A processor with this spec, on a CommitLog that the harness creates.
pub(super) fn resource(mut spec: Value) -> Value {
    spec["commitLog"] = json!({ "name": "events" });
    manifest("StreamProcessor", spec)
}

async fn client(harness: &Harness) -> Result<Client> {
    let connect = async || {
        Ok(Some(
            client_of(&Access::find(&harness.client, "commitlogs", None).await?).await?,
        ))
    };
    harness.wait("the broker serves", connect).await
}

/// Appends the same records to every partition, and returns their number.
pub(super) async fn broadcast(
    harness: &Harness,
    topic: &'static str,
    records: Vec<String>,
) -> Result<usize> {
    write(harness, topic, records, usize::MAX).await
}

/// Appends a record to the first partition.
pub(super) async fn produce(harness: &Harness, topic: &'static str, record: String) -> Result<()> {
    write(harness, topic, vec![record], 1).await.map(drop)
}

async fn write(
    harness: &Harness,
    topic: &'static str,
    records: Vec<String>,
    max_partitions: usize,
) -> Result<usize> {
    let mut client = client(harness).await?;
    spawn_blocking(move || {
        let mut producer = Producer::open(&mut client, topic)?;
        let entries: Vec<_> = records
            .iter()
            .map(|it| (None, Some(it.as_bytes())))
            .collect();
        let partitions = producer.partitions().min(max_partitions);
        for partition in 0..partitions {
            producer.write(partition, &entries)?;
        }
        Ok(partitions)
    })
    .await?
}

/// Waits until the committed rows of a topic satisfy a condition, and returns them.
pub(super) async fn await_rows(
    harness: &Harness,
    topic: &'static str,
    is_complete: &dyn Fn(&[Value]) -> bool,
) -> Result<Vec<Value>> {
    let read = async || {
        let mut client = client(harness).await?;
        let rows = spawn_blocking(move || read_committed(&mut client, topic)).await??;
        Ok(is_complete(&rows).then_some(rows))
    };
    harness.wait(&format!("{topic} is complete"), read).await
}

/// The coordinator's view of the job.
pub(super) async fn status(harness: &Harness) -> Result<Value> {
    let urls = harness.endpoints().await?;
    let status = request(
        urls.first().context("no member serves")?,
        "GET",
        "/v1/job",
        &Value::Null,
    )
    .await?;
    anyhow::ensure!(status["attempt"].is_number(), "no job status: {status}");
    Ok(status)
}
