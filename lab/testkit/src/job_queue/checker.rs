//! Checks the jobs and usage records that the workload has left. Timestamps have a fixed width, so they compare as text.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::client::Client;
use crate::fixture_case::DEADLINE;

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn check(
    client: &Client,
    acknowledged: usize,
    max_processes: Option<u64>,
) -> Result<String> {
    let started = Instant::now();
    let jobs = loop {
        match client.all("jobs", "before", "id") {
            Ok(jobs)
                if started.elapsed() > DEADLINE
                    || jobs.iter().all(|job| job["finishedAt"].is_string()) =>
            {
                break jobs;
            }
            Err(error) if started.elapsed() > DEADLINE => return Err(error),
            _ => std::thread::sleep(Duration::from_millis(500)),
        }
    };
    let records = client.all("usage/records", "after", "sequence")?;
    check_jobs(&jobs, acknowledged)?;
    let peak = check_attempts(&jobs, &records)?;
    ensure!(
        max_processes.is_none_or(|quota| peak <= quota),
        "{peak} processes exceeded the quota"
    );
    let tenant = client.get("tenants")?["items"][0].take();
    ensure!(tenant["used"] == json!({}), "capacity has leaked: {tenant}");
    let repeated = records.len() - jobs.len();
    Ok(format!(
        "{} jobs succeeded once each, {repeated} attempts were repeated, at most {peak} processes ran",
        jobs.len()
    ))
}

fn check_jobs(jobs: &[Value], acknowledged: usize) -> Result<()> {
    let mut firsts = BTreeMap::new();
    for job in jobs.iter().rev() {
        ensure!(job["state"] == "Succeeded", "a job did not succeed: {job}");
        match text(&job["name"]).split_once('-') {
            Some(("second", number)) => ensure!(
                firsts
                    .get(number)
                    .is_some_and(|end| *end <= text(&job["startedAt"])),
                "a task ran before its dependency: {job}"
            ),
            Some((_, number)) => ensure!(
                firsts.insert(number, text(&job["finishedAt"])).is_none(),
                "submission {number} has two jobs"
            ),
            None => anyhow::bail!("the tenant has another job: {job}"),
        }
    }
    let lost = (0..acknowledged).find(|number| !firsts.contains_key(number.to_string().as_str()));
    ensure!(
        lost.is_none(),
        "submission {lost:?} was acknowledged and lost"
    );
    Ok(())
}

/// Returns the most processes that held leases at once.
fn check_attempts(jobs: &[Value], records: &[Value]) -> Result<u64> {
    let mut by_job: BTreeMap<_, Vec<&Value>> = BTreeMap::new();
    records.iter().for_each(|record| {
        by_job
            .entry(record["job"].as_u64())
            .or_default()
            .push(record)
    });
    let mut changes = Vec::new();
    for job in jobs {
        let attempts = by_job.remove(&job["id"].as_u64()).unwrap_or_default();
        let billed = attempts
            .iter()
            .filter_map(|record| record["attempt"].as_u64());
        ensure!(
            billed.eq(1..=job["attempt"].as_u64().unwrap_or(0)),
            "{job} is billed as {attempts:?}"
        );
        ensure!(
            attempts
                .windows(2)
                .all(|pair| text(&pair[0]["finishedAt"]) <= text(&pair[1]["startedAt"])),
            "leases overlap: {attempts:?}"
        );
        let processes = job["replicas"].as_i64().unwrap_or(1);
        changes.extend(attempts.iter().flat_map(|record| {
            [
                (text(&record["startedAt"]), processes),
                (text(&record["finishedAt"]), -processes),
            ]
        }));
    }
    ensure!(by_job.is_empty(), "unknown jobs are billed: {by_job:?}");
    changes.sort_unstable();
    Ok(changes
        .iter()
        .fold((0, 0), |(now, peak), (_, change)| {
            (now + change, peak.max(now + change))
        })
        .1
        .unsigned_abs())
}
