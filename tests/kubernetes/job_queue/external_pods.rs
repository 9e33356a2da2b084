//! Pods that join a queue by our scheduler name or our scheduling gate.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::tenant::{ENDLESS, NAMESPACE, Tenant, has_condition, pod_spec};

fn on_node(node: &str) -> Value {
    json!({ "schedulerName": "quorate", "nodeSelector": { "kubernetes.io/hostname": node } })
}

fn gang(name: &str) -> Value {
    json!({ "quorate.dev/gang": name, "quorate.dev/gang-size": "2" })
}

fn spread() -> Value {
    json!([{
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": { "matchLabels": { "app": "spread" } },
    }])
}

pub fn check_gang(tenant: &Tenant) -> Result<()> {
    let create = |node| {
        tenant.create(
            "Pod",
            node,
            gang("pair"),
            pod_spec("true", "10m", on_node(node)),
        )
    };
    create("node2")?;
    tenant.wait_event("node2", "fewer than its 2 Pods")?;
    tenant.wait_unscheduled("node2", "NotQueued")?;
    create("node3")?;
    for node in ["node2", "node3"] {
        let pod = tenant.wait_phase(node, "Succeeded")?;
        ensure!(pod["spec"]["nodeName"] == node, "{pod}");
    }
    Ok(())
}

/// A Pod of a node's full size does not fit, because another scheduler's Pod runs there.
pub fn check_pending(tenant: &Tenant) -> Result<()> {
    let spec = json!({ "schedulerName": "quorate", "topologySpreadConstraints": spread() });
    tenant.create("Pod", "spread", json!({}), pod_spec("true", "10m", spec))?;
    let scheduler = tenant
        .cluster
        .within(NAMESPACE)
        .get(&["pod", "demo-job-0"])?;
    let name = scheduler["spec"]["nodeName"].as_str().context("no node")?;
    let node = tenant.cluster.get(&["node", name])?;
    let cpu = node["status"]["allocatable"]["cpu"]
        .as_str()
        .context("no CPU")?;
    tenant.create(
        "Pod",
        "large",
        json!({}),
        pod_spec("true", cpu, on_node(name)),
    )?;
    tenant.wait_event("spread", "does not implement topologySpreadConstraints")?;
    tenant.wait_unscheduled("spread", "NotQueued")?;
    tenant.wait_event("large", "it waits in queue team/default")?;
    tenant.wait_unscheduled("large", "Unschedulable")?;
    tenant.delete(&["pod", "spread", "large"])
}

/// The third Pod has no partner.
pub fn check_last_completion(tenant: &Tenant) -> Result<()> {
    let spec = pod_spec("true", "10m", json!({ "schedulerName": "quorate" }));
    let template = json!({ "metadata": { "labels": gang("three") }, "spec": spec });
    let job = json!({ "completions": 3, "parallelism": 2, "template": template });
    tenant.create("Job", "three", json!({}), job)?;
    tenant
        .wait_object(&["job", "three"], |job| job["status"]["succeeded"] == 3)
        .map(drop)
}

/// The quota admits two of three Pods, and kube-scheduler spreads them.
pub fn check_gates(tenant: &Tenant) -> Result<()> {
    let spec = json!({
        "schedulingGates": [{ "name": "quorate.dev/queue" }], "topologySpreadConstraints": spread(),
    });
    for name in ["a", "b", "c"] {
        tenant.create(
            "Pod",
            name,
            json!({ "app": "spread" }),
            pod_spec(ENDLESS, "100m", spec.clone()),
        )?;
    }
    let mut nodes = Vec::new();
    for name in ["a", "b"] {
        let pod = tenant.wait_phase(name, "Running")?;
        let node = format!(
            "node/{}",
            pod["spec"]["nodeName"].as_str().context("no node")?
        );
        tenant.wait_api("jobs", |jobs| {
            let mut jobs = jobs["items"].as_array().into_iter().flatten();
            jobs.any(|job| job["name"] == name && job["nodes"][0] == node)
        })?;
        nodes.push(node);
    }
    ensure!(nodes[0] != nodes[1], "{nodes:?}");
    tenant.wait_event("c", "it waits in queue")?;
    tenant.wait_unscheduled("c", "SchedulingGated")?;
    tenant.delete(&["pod", "a"])?;
    tenant.wait_phase("c", "Running")?;
    tenant.delete(&["pod", "b", "c"])
}

/// The Job's `podFailurePolicy` sees the condition of its preempted Pod.
pub fn check_preemption(tenant: &Tenant) -> Result<()> {
    let rule = json!({ "action": "FailJob", "onPodConditions": [{ "type": "DisruptionTarget" }] });
    let spec = pod_spec(ENDLESS, "200m", json!({ "schedulerName": "quorate" }));
    let job = json!({ "podFailurePolicy": { "rules": [rule] }, "template": { "spec": spec } });
    tenant.create("Job", "victim", json!({}), job)?;
    tenant.wait_object(&["job", "victim"], |job| job["status"]["ready"] == 1)?;
    tenant.run("true", json!({ "priorityClass": "high" }))?;
    tenant
        .wait_object(&["job", "victim"], |job| {
            has_condition(job, "Failed", "PodFailurePolicy")
        })
        .map(drop)
}
