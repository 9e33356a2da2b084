//! Reads the run's jobs and usage records in the form that the `jobs` checker takes.

use serde_json::{Value, json};

use super::api::Api;
use super::submission::parse_name;
use crate::request::{Failure, Response};

fn select(document: &Value, fields: &[&str]) -> Value {
    fields
        .iter()
        .map(|&field| (field, document[field].clone()))
        .collect()
}

/// The jobs are read first, so every finished one has its usage records.
pub(super) async fn read(api: &mut Api<'_>, prefix: &str, max_processes: Option<u64>) -> Response {
    let listed = api.list("jobs", "before", "id").await?;
    let records = api.list("usage/records", "after", "sequence").await?;
    let tenant = api.tenant().await?;
    // A workflow may create jobs between two pages. They are newer than the first page.
    let newest = api.get("jobs?limit=1").await?;
    let is_ours = |document: &Value| parse_name(prefix, document).is_some();
    let newest = &newest["items"][0];
    if is_ours(newest) && listed.first().is_none_or(|job| job["id"] != newest["id"]) {
        return Err(Failure::fail("jobs were created during the read"));
    }
    let jobs = listed.iter().rev().filter_map(|listed| {
        let (submission, stage) = parse_name(prefix, listed)?;
        let mut job = select(
            listed,
            &[
                "id",
                "state",
                "message",
                "attempt",
                "replicas",
                "finishedAt",
            ],
        );
        (job["submission"], job["stage"]) = (submission.into(), stage.into());
        Some(job)
    });
    let attempts = records.iter().filter(|record| is_ours(record));
    let attempts = attempts.map(|it| select(it, &["job", "attempt", "startedAt", "finishedAt"]));
    Ok(json!({
        "jobs": jobs.collect::<Value>(),
        "attempts": attempts.collect::<Value>(),
        "maxProcesses": max_processes,
        // On an existing resource, the tenant's other jobs may hold resources.
        "used": (tenant["runningJobs"] == 0 || listed.iter().all(is_ours)).then_some(&tenant["used"]),
    }))
}

pub(super) fn is_finished(state: &Value) -> bool {
    state["jobs"]
        .as_array()
        .is_some_and(|jobs| jobs.iter().all(|job| job["finishedAt"].is_string()))
}
