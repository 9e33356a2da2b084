//! The summary at the end of a run: why its jobs failed, in the last lines that they wrote.

use anyhow::Result;
use quorate_kind_clients::job_queue::client::{Client, is_workflow};
use quorate_kind_clients::job_queue::show::{cell, list};
use quorate_kind_clients::table::printable;
use serde_json::Value;

use super::frames::{FrameReader, Stream};

const MAX_READ_LOGS: usize = 20;
const MAX_CAUSES: usize = 5;
const MAX_LINES: usize = 5;
const MAX_TAIL_BYTES: usize = 2000;

/// Shows the first causes of failure, each with its jobs, and the command that prints all output.
pub(super) async fn summary(client: &Client, run: &Value) -> String {
    let mut causes: Vec<(String, Vec<String>)> = Vec::new();
    for id in failed_jobs(run).into_iter().take(MAX_READ_LOGS) {
        // The run's exit code matters more than a log that cannot be read.
        let (job, cause) = describe(client, id).await.unwrap_or_else(|error| {
            (
                format!("job {id}"),
                format!("cannot read its log: {error:#}\n"),
            )
        });
        if let Some((_, jobs)) = causes.iter_mut().find(|(known, _)| *known == cause) {
            jobs.push(job);
        } else if causes.len() < MAX_CAUSES {
            causes.push((cause, vec![job]));
        }
    }
    let mut text = String::new();
    for (cause, jobs) in &causes {
        let others = match jobs.len() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        text += &format!("\n{}{others}: {cause}", jobs[0]);
    }
    let shown: u64 = causes.iter().map(|(_, jobs)| jobs.len() as u64).sum();
    if let Some(failed) = run["jobCounts"]["Failed"].as_u64().filter(|it| *it > shown) {
        text += &format!("\nThese are {shown} of {failed} failed jobs.");
    }
    let program = crate::invocation::command();
    printable(&format!(
        "{text}\nOutput: {program} jobs logs {}\n",
        run["id"]
    ))
}

fn failed_jobs(run: &Value) -> Vec<u64> {
    if !is_workflow(run) {
        return Vec::from_iter(run["id"].as_u64().filter(|_| run["state"] == "Failed"));
    }
    let mut ids = Vec::new();
    for task in list(&run["tasks"]) {
        match list(&task["jobs"]) {
            [job] if task["state"] == "Failed" => ids.extend(job.as_u64()),
            _ => {
                let items = list(&task["failedItems"]).iter();
                ids.extend(items.filter_map(|item| item["job"].as_u64()));
            }
        }
    }
    ids
}

/// The job's name, and its message with the end of its output.
async fn describe(client: &Client, id: u64) -> Result<(String, String)> {
    let job = client.get(&format!("jobs/{id}")).await?;
    let mut name = cell(&job["name"]);
    if job["item"].is_string() {
        name += &format!(", item {}", cell(&job["item"]));
    }
    let output = last_output(client, id, &job).await?;
    let lines: Vec<_> = output
        .split(['\n', '\r'])
        .filter(|line| !line.trim().is_empty())
        .collect();
    let mut cause = cell(&job["message"]) + "\n";
    for line in &lines[lines.len().saturating_sub(MAX_LINES)..] {
        cause += &format!("  | {line}\n");
    }
    Ok((format!("job {id} ({name})"), cause))
}

/// The end of the last attempt's stderr, or else of its stdout. A Pod has only stdout.
async fn last_output(client: &Client, id: u64, job: &Value) -> Result<String> {
    let mut stdout: Vec<u8> = Vec::new();
    let mut stderr: Vec<u8> = Vec::new();
    let mut reader = FrameReader::open(client, id, 0, false).await?;
    while let Some(frame) = reader.next().await? {
        if frame.source.is_merged() || job["attempt"] == frame.source.attempt {
            let tail = match frame.source.stream {
                Stream::Stdout => &mut stdout,
                Stream::Stderr => &mut stderr,
            };
            tail.extend(frame.data);
            tail.drain(..tail.len().saturating_sub(MAX_TAIL_BYTES));
        }
    }
    let tail = if stderr.is_empty() { stdout } else { stderr };
    Ok(String::from_utf8_lossy(&tail).into_owned())
}
