//! batch/v1 Jobs that join a queue by a label. The tenant has quota for two of their Pods.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::tenant::{ENDLESS, Tenant, pod_spec};

fn create(tenant: &Tenant, name: &str, script: &str, mut spec: Value) -> Result<()> {
    spec["template"]["spec"] = pod_spec(script, "100m", json!({}));
    tenant.create("Job", name, json!({ "quorate.dev/queue": "default" }), spec)
}

fn wait_ready(tenant: &Tenant, name: &str, pods: u32) -> Result<Value> {
    tenant.wait_object(&["job", name], |job| {
        job["status"]["ready"] == pods && job["spec"]["suspend"] == (pods == 0)
    })
}

pub fn check_queueing(tenant: &Tenant) -> Result<()> {
    create(tenant, "first", ENDLESS, json!({ "suspend": true }))?;
    wait_ready(tenant, "first", 1)?;
    create(
        tenant,
        "second",
        "true",
        json!({ "suspend": true, "parallelism": 2, "completions": 2 }),
    )?;
    tenant.wait_event("second", "it waits in queue batch/default")?;
    wait_ready(tenant, "second", 0)?;
    tenant.delete(&["job", "first"])?;
    tenant.wait_api("jobs", |jobs| {
        let mut jobs = jobs["items"].as_array().into_iter().flatten();
        jobs.any(|job| job["name"] == "second" && job["state"] == "Succeeded")
    })?;
    tenant.wait_used("cpu", Value::Null)
}

pub fn check_preemption(tenant: &Tenant) -> Result<()> {
    create(
        tenant,
        "low",
        ENDLESS,
        json!({ "backoffLimit": 0, "completions": 9 }),
    )?;
    wait_ready(tenant, "low", 1)?;
    tenant
        .cluster
        .kubectl(&["patch", "job", "low", "-p", r#"{"spec":{"parallelism":2}}"#])?;
    wait_ready(tenant, "low", 2)?;
    tenant.wait_used("cpu", json!("200m"))?;

    let high = tenant.submit(ENDLESS, json!({ "priorityClass": "high" }))?;
    tenant.wait_job(high, "state", json!("Running"))?;
    wait_ready(tenant, "low", 0)?;
    tenant.cancel(high)?;
    let job = wait_ready(tenant, "low", 2)?;
    ensure!(job["status"]["failed"].is_null(), "{job}");

    // A Job that was not created as suspended cannot jump the queue.
    create(tenant, "eager", ENDLESS, json!({}))?;
    wait_ready(tenant, "eager", 0)?;
    tenant.delete(&["job", "eager", "low"])?;
    tenant.wait_used("cpu", Value::Null)
}

pub fn check_hold(tenant: &Tenant) -> Result<()> {
    create(
        tenant,
        "held",
        ENDLESS,
        json!({ "suspend": true, "completions": 9 }),
    )?;
    wait_ready(tenant, "held", 1)?;
    let jobs = tenant.wait_api("jobs?name=held", |it| it["items"][0].is_object())?;
    let id = jobs["items"][0]["id"].as_u64().context("no ID")?;
    tenant.change(id, "suspend")?;
    tenant.wait_event("held", "it is held")?;
    let grow = [
        "patch",
        "job",
        "held",
        "-p",
        r#"{"spec":{"parallelism":2}}"#,
    ];
    tenant.cluster.kubectl(&grow)?;
    let job = tenant.wait_job(id, "replicas", json!(2))?;
    ensure!(job["state"] == "Suspended", "{job}");
    wait_ready(tenant, "held", 0)?;
    tenant.change(id, "resume")?;
    wait_ready(tenant, "held", 2)?;

    tenant.change(id, "suspend")?;
    tenant.wait_used("cpu", Value::Null)?;
    tenant.delete(&["job", "held"])?;
    tenant.wait_job(id, "state", json!("Cancelled")).map(drop)
}
