//! `quorate kv streams` and `trim-stream`.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_dynamodb_client::Stream;

use super::tables::connect;
use crate::kv::backend::Target;
use crate::kv::output::{emit, progress};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn list(target: Target, table: Option<&str>) -> Result<()> {
    let client = connect(target).await?;
    for Stream { table, arn } in client.streams(table).await? {
        let status = client.stream_status(&arn).await?;
        let bytes = client.stream_bytes(&arn).await?;
        emit(format!("{table}\t{status}\t{bytes}\t{arn}\n"))?;
    }
    Ok(())
}

/// `stream` is a table's name or a stream's ARN.
pub(super) async fn trim(target: Target, stream: &str, older_than_seconds: u64) -> Result<()> {
    let client = connect(target).await?;
    let arns = if stream.starts_with("arn:") {
        vec![stream.to_owned()]
    } else {
        let streams = client.streams(Some(stream)).await?;
        streams.into_iter().map(|it| it.arn).collect()
    };
    ensure!(
        !arns.is_empty(),
        "the table {stream} has no stream; `quorate kv streams` lists all"
    );
    let age = Duration::from_secs(older_than_seconds);
    let mut reported = Instant::now();
    for arn in arns {
        let report = |deleted| {
            if reported.elapsed() >= PROGRESS_INTERVAL {
                reported = Instant::now();
                progress(&format!("deleted {deleted} records"));
            }
        };
        let deleted = client.trim_stream(&arn, age, report).await?;
        emit(format!("{deleted}\t{arn}\n"))?;
    }
    Ok(())
}
