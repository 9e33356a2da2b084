//! Demos of workflows and autoscaling.

use anyhow::Result;
use quorate_kind_clients::job_queue::client::path_of;
use quorate_kind_clients::job_queue::show::{JOBS, NODES, cell, details, list};
use serde_json::{Value, json};

use super::cluster::{FOREVER, Tenant};
use crate::harness::{Assertion, Harness};

pub(super) async fn workflow(harness: &Harness) -> Result<Vec<Assertion>> {
    let tenant = Tenant::new(harness, Some("default")).await?;
    let sh = |script: &str| json!(["sh", "-c", format!("({script}) >$QUORATE_OUTPUT_FILE")]);
    let tasks = json!([
        { "name": "list", "command": sh("seq 4") },
        { "name": "square", "itemsFrom": "list", "command": sh("test $QUORATE_ITEM/$QUORATE_ATTEMPT != 3/1 && echo $((QUORATE_ITEM * QUORATE_ITEM))") },
        { "name": "sum", "dependsOn": ["square"], "command": sh("for n in $QUORATE_INPUT_SQUARE; do sum=$((sum + n)); done; echo $sum") },
        { "name": "alert", "dependsOn": ["square"], "when": "failed", "command": ["true"] },
    ]);
    harness.say("a workflow sums the squares of 1 to 4; the job for 3 fails on its first attempt");
    let failed = tenant
        .wait_state(
            &tenant
                .client
                .submit(&json!({ "tasks": tasks }), None)
                .await?,
            "Failed",
        )
        .await?;
    tenant.print(&details(&failed, "quorate")).await;
    harness.say("the workflow is rerun");
    let rerun = tenant
        .wait_state(&tenant.change(&failed, "rerun").await?, "Succeeded")
        .await?;
    tenant.print(&details(&rerun, "quorate")).await;
    let sum = tenant
        .client
        .get(&format!("jobs/{}", rerun["tasks"][2]["jobs"][0]))
        .await?["output"]
        .take();
    let jobs = tenant.show("jobs", JOBS).await?;
    Ok(vec![
        Assertion::new(
            failed["tasks"][3]["state"] == "Succeeded" && rerun["tasks"][3]["state"] == "Skipped",
            "the alert ran only after the failure",
        ),
        Assertion::new(
            list(&jobs).iter().filter(|job| job["attempt"] != 1).count() == 1,
            "only the failed job ran twice",
        ),
        Assertion::new(sum == "30", format!("the sum is {}", cell(&sum))),
    ])
}

pub(super) async fn autoscaling(harness: &Harness) -> Result<Vec<Assertion>> {
    let tenant = Tenant::new(harness, Some("default")).await?;
    harness.say("six jobs arrive at a pool of one worker with two CPUs");
    tenant.submit_many(6, FOREVER).await?;
    tenant
        .wait("queues", "/items/0/runningJobs", json!(6))
        .await?;
    let grown = tenant.show("nodes", NODES).await?;
    harness.say("all jobs end, except those on worker-1");
    let jobs = tenant.client.get("jobs").await?["items"].take();
    let (kept, others): (Vec<&Value>, Vec<_>) = list(&jobs)
        .iter()
        .partition(|job| job["nodes"][0] == "worker-1");
    let end_and_shrink = async |jobs: &[&Value], workers: usize| {
        for job in jobs {
            tenant.change(job, "cancel").await?;
        }
        harness
            .wait("the pool has shrunk", async || {
                Ok((harness.pods().len() == 1 + workers).then_some(()))
            })
            .await?;
        tenant.show("nodes", NODES).await
    };
    end_and_shrink(&others, 2).await?;
    tenant
        .wait("nodes", "/items/1/state", json!("Draining"))
        .await?;
    let undisturbed = tenant.client.get(&path_of(kept[0])).await?;
    harness.say("the last jobs end");
    let shrunk = end_and_shrink(&kept, 1).await?;
    Ok(vec![
        Assertion::new(
            (list(&grown).len(), list(&shrunk).len()) == (3, 1),
            "the pool grew to three workers, and shrank to one",
        ),
        Assertion::new(
            undisturbed["state"] == "Running" && undisturbed["attempt"] == 1,
            "a draining worker kept its jobs",
        ),
    ])
}
