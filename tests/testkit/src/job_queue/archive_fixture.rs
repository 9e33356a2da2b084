//! A JobQueue in the release fixtures whose oldest job has moved from memory to the archive.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::fixture::client;
use crate::Up;
use crate::command::curl;
use crate::fixture_case::{Case, DEADLINE, OpenWork};

const IDEMPOTENCY_KEY: &str = "first";
/// Together, these jobs exceed the 3.84 MiB of finished jobs that the scheduler keeps in memory.
const LATER_JOBS: usize = 160;
const SPEC_BYTES: usize = 30_000;

pub(crate) fn case() -> Case {
    let memory = |bytes: &str| json!({ "requests": { "memory": bytes } });
    Case {
        kind: "JobQueue",
        name: "archive",
        binaries: &["quorate-job-queue"],
        spec: json!({
            "replicas": 1, "resources": memory("96Mi"),
            "workerPools": [{ "name": "worker", "minReplicas": 1, "maxReplicas": 1, "resources": memory("256Mi") }],
        }),
        write,
        read,
        read_restorable: Some(read),
        may_gain_fields: true,
        open_work: Some(OpenWork {
            interrupt: None,
            finish: submit_again,
            finish_restored: submit_again,
        }),
    }
}

fn submit_first(up: &Up, case: &Case) -> Result<u64> {
    let job = json!({ "name": "oldest", "command": ["echo", "archived"] });
    client(up, case)?.post("jobs", &job, Some(IDEMPOTENCY_KEY))
}

fn write(up: &Up, case: &Case) -> Result<()> {
    let client = client(up, case)?;
    let first = submit_first(up, case)?;
    up.wait("the first job succeeds", DEADLINE, || {
        Ok(client.get(&format!("jobs/{first}"))?["state"] == "Succeeded")
    })?;
    let large = json!({ "command": ["sh", "-c", "sleep 1000", "x".repeat(SPEC_BYTES)] });
    for _ in 0..LATER_JOBS {
        let job = client.post("jobs", &large, None)?;
        client.post(&format!("jobs/{job}/cancel"), &json!({}), None)?;
    }
    up.wait("jobs are archived", DEADLINE, || {
        let running = client.get("jobs?state=Running")?;
        ensure!(running["items"][0].is_null(), "a job is still running");
        Ok(archived_jobs(up, case)? > 0.0)
    })
}

fn archived_jobs(up: &Up, case: &Case) -> Result<f64> {
    let scheduler = case.first_member(up)?.address;
    let metrics = curl(&[&format!("http://{scheduler}:7073/metrics")])?;
    let mut lines = metrics.lines();
    let line = lines.find(|it| it.starts_with("quorate_job_queue_archived_jobs_total"));
    let value = line.and_then(|it| it.rsplit(' ').next());
    Ok(value.context("the metric is missing")?.parse()?)
}

/// Reads the archived job by its ID, and through the indexes of states and names.
fn read(up: &Up, case: &Case) -> Result<Value> {
    let client = client(up, case)?;
    let cancelled = client.get("jobs?state=Cancelled&limit=1000")?;
    Ok(json!({
        "job": client.get("jobs/1")?,
        "log": client.text("jobs/1/logs")?,
        "succeeded": client.get("jobs?state=Succeeded")?["items"],
        "named": client.get("jobs?name=oldest")?["items"],
        "cancelled": cancelled["items"].as_array().context("the list has no items")?.len(),
    }))
}

fn submit_again(up: &Up, case: &Case) -> Result<()> {
    let id = submit_first(up, case)?;
    ensure!(id == 1, "the idempotency key is lost: got job {id}");
    Ok(())
}
