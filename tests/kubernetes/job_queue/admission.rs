//! Pods that the API server changes or refuses.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::image_jobs::check_exit_and_output;
use super::tenant::{ENDLESS, Tenant, image_job, pod_spec};
use crate::cluster::wait;

/// Waits until admission control refuses a Pod with this request.
fn wait_refused(tenant: &Tenant, cpu: &str) -> Result<()> {
    let spec = pod_spec("true", cpu, json!({}));
    let pod =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "x" }, "spec": spec });
    wait("the limit is in force", || {
        tenant.cluster.try_write("pod", None, true, &pod)
    })
    .map(drop)
}

pub fn check_limit_range(tenant: &Tenant) -> Result<()> {
    let limit = json!({
        "type": "Container",
        "default": { "cpu": "100m", "memory": "100Mi" },
        "min": { "cpu": "10m" },
        "max": { "cpu": "300m" },
    });
    tenant.create(
        "LimitRange",
        "range",
        json!({}),
        json!({ "limits": [limit] }),
    )?;
    wait_refused(tenant, "400m")?;
    let above_max = json!({ "resources": { "cpu": "400m" }, "retries": 3 });
    let job = tenant.run_failing("true", above_max, "maximum cpu usage")?;
    ensure!(job["attempt"] == 0, "{job}");
    tenant.run_failing("true", json!({ "replicas": 3 }), "memory=300Mi")?;

    let gang = tenant.submit(ENDLESS, json!({ "replicas": 2 }))?;
    tenant.wait_used("memory", json!("200Mi"))?;
    let next = tenant.submit("touch out", json!({ "outputs": ["out"] }))?;
    tenant.wait_api(&format!("jobs/{next}/explain"), |it| {
        it["blockedBy"] == "quota"
    })?;
    tenant.cancel(gang)?;
    let job = tenant.wait_job(next, "state", json!("Succeeded"))?;
    ensure!(job["attempt"] == 1, "{job}");
    tenant.delete(&["limitrange", "range"])
}

/// A job waits for a full ResourceQuota, and a placeholder makes way for it.
pub fn check_resource_quota(tenant: &Tenant) -> Result<()> {
    let quota = json!({ "hard": { "requests.cpu": "100m", "requests.memory": "1Gi" } });
    tenant.create("ResourceQuota", "quota", json!({}), quota)?;
    wait_refused(tenant, "200m")?;
    let memory = json!({ "memory": "32Mi" });
    let stuck = tenant.submit(
        "true",
        json!({ "resources": memory, "nodeSelector": { "no": "node" } }),
    )?;
    tenant.wait_object(&["resourcequota", "quota"], |it| {
        it["status"]["used"]["requests.cpu"] == "100m"
    })?;
    let first = tenant.submit(&format!("echo; {ENDLESS}"), json!({ "resources": memory }))?;
    tenant.wait_job(first, "logBytes", json!(1))?;
    let second = tenant.submit("true", json!({ "resources": memory }))?;
    tenant.wait_api(&format!("jobs/{second}/explain"), |it| {
        it["message"].to_string().contains("exceeded quota") && it["expectedStart"].is_null()
    })?;
    tenant.cancel(stuck)?;
    tenant.cancel(first)?;
    let job = tenant.wait_job(second, "state", json!("Succeeded"))?;
    ensure!(job["attempt"] == 1, "{job}");
    tenant.delete(&["resourcequota", "quota"])
}

pub fn check_resize(tenant: &Tenant) -> Result<()> {
    let ours = json!({ "schedulerName": "quorate" });
    let resize = |cpu: &str| {
        let container = json!({ "name": "main", "resources": { "requests": { "cpu": cpu } } });
        let patch = json!({ "spec": { "containers": [container] } }).to_string();
        tenant.cluster.kubectl(&[
            "patch",
            "pod",
            "resized",
            "--subresource=resize",
            "-p",
            &patch,
        ])
    };
    tenant.create(
        "Pod",
        "resized",
        json!({}),
        pod_spec(ENDLESS, "100m", ours.clone()),
    )?;
    tenant.wait_phase("resized", "Running")?;
    resize("600m")?;
    tenant.wait_used("cpu", json!("600m"))?;
    tenant.create("Pod", "next", json!({}), pod_spec("true", "300m", ours))?;
    tenant.wait_unscheduled("next", "WaitingForQuota")?;
    resize("200m")?;
    tenant.wait_phase("next", "Succeeded")?;
    tenant.delete(&["pod", "resized", "next"])?;
    tenant.wait_used("cpu", Value::Null)
}

/// Jobs, gangs and workflows need no optional right. Each other feature names its right.
pub fn check_basic_rights(tenant: &Tenant) -> Result<()> {
    check_exit_and_output(tenant)?;
    let tasks = [
        image_job("echo a >$QUORATE_OUTPUT_FILE", json!({ "name": "list" })),
        image_job(
            "grep a $QUORATE_INPUTS_DIR/list",
            json!({ "name": "each", "itemsFrom": "list" }),
        ),
    ];
    let id = tenant.post("workflows", &json!({ "name": "items", "tasks": tasks }))?;
    tenant.wait_api(&format!("workflows/{id}"), |it| it["state"] == "Succeeded")?;
    tenant.run_failing("true", json!({ "outputs": ["out"] }), "right to patch pods")?;
    let gated = json!({ "schedulingGates": [{ "name": "quorate.dev/queue" }] });
    tenant.create("Pod", "gated", json!({}), pod_spec("true", "10m", gated))?;
    tenant.wait_event("gated", "right to patch pods")?;
    tenant.wait_event(
        &tenant.cluster.namespace,
        "right to get, list, watch, patch jobs",
    )?;
    let audit = std::fs::read_to_string(tenant.cluster.audit_log()?)?;
    let is_denied =
        |line: &&str| line.contains("job-queue:demo-job") && line.contains(r#""forbid""#);
    let denied = audit.lines().find(is_denied);
    ensure!(denied.is_none(), "a scheduler was denied {denied:?}");
    Ok(())
}
