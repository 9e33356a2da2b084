//! Kubernetes test: the operator reverts external changes to the objects that it owns.

use anyhow::{Result, ensure};
use quorate_testkit::Load;
use serde_json::json;

use crate::cluster::{Cluster, wait};
use crate::install::SYSTEM;
use crate::raft_fixture::{RaftFixture, lease_holder, metrics};

pub fn check_drift_is_reverted(demo: &RaftFixture, load: &Load) -> Result<()> {
    let cluster = &demo.cluster;
    demo.measure_fault(load, "owned objects edited and deleted", || {
        let old = cluster.get(&["service", "demo-rcl-client"])?;
        cluster.kubectl(&["delete", "service", "demo-rcl-client"])?;
        wait("the Service is back", || {
            let now = cluster.get(&["service", "demo-rcl-client"])?;
            Ok((now["metadata"]["uid"] != old["metadata"]["uid"]).then_some(()))
        })?;
        cluster.kubectl(&[
            "label",
            "configmap",
            "demo-rcl-config",
            "app.kubernetes.io/managed-by-",
        ])?;
        wait("the label is back", || {
            let now = cluster.get(&["configmap", "demo-rcl-config"])?;
            Ok(
                (now["metadata"]["labels"]["app.kubernetes.io/managed-by"] == "quorate")
                    .then_some(()),
            )
        })?;
        check_conflicting_edits_reverted(cluster)?;
        check_owner_reference_restored(cluster)?;
        drift_is_counted(cluster, &[("deleted", "Service", 1)])?;
        check_drift_during_outage(demo)?;
        cluster.kubectl(&["scale", "statefulset", "demo-rcl", "--replicas=2"])?;
        wait("the StatefulSet is back", || {
            let now = cluster.get(&["statefulset", "demo-rcl"])?;
            Ok((now["spec"]["replicas"] == 3 && now["status"]["readyReplicas"] == 3).then_some(()))
        })
    })?;
    let events = cluster.kubectl(&["get", "events"])?;
    for fragment in [
        "NetworkPolicy demo-rcl was deleted",
        "PodDisruptionBudget demo-rcl was deleted",
        "Service demo-rcl-peers was edited",
        "Service demo-rcl-client was deleted",
        "ConfigMap demo-rcl-config was edited",
        "Service demo-rcl-client was edited",
        "PodDisruptionBudget demo-rcl was edited",
        "ServiceAccount demo-rcl was edited",
        "NetworkPolicy demo-rcl was edited",
        "StatefulSet demo-rcl was edited",
        "StatefulSet demo-rcl was deleted",
    ] {
        ensure!(events.contains(fragment), "no event says: {fragment}");
    }
    drift_is_counted(
        cluster,
        &[
            ("deleted", "NetworkPolicy", 1),
            ("deleted", "PodDisruptionBudget", 1),
            ("deleted", "StatefulSet", 1),
            ("edited", "Service", 2),
            ("edited", "ServiceAccount", 1),
        ],
    )
}

/// Checks the drift counters of the leading operator.
fn drift_is_counted(cluster: &Cluster, counts: &[(&str, &str, u32)]) -> Result<()> {
    let metrics = wait("the leading operator is scraped", || {
        metrics(cluster, &lease_holder(cluster)?).map(Some)
    })?;
    for (drift, object, count) in counts {
        let labels = format!("drift=\"{drift}\",object=\"{object}\"");
        let line = format!("quorate_operator_drift_total{{{labels}}} {count}\n");
        ensure!(metrics.contains(&line), "{line}{metrics}");
    }
    Ok(())
}

/// Drift during an operator outage is detected from the annotations and status that the last operator left. That includes
/// removed annotations, and a spec that changed in the meantime.
fn check_drift_during_outage(demo: &RaftFixture) -> Result<()> {
    let cluster = &demo.cluster;
    let system = cluster.within(SYSTEM);
    let scaled =
        |replicas: &str| system.kubectl(&["scale", "deployment", "quorate-operator", replicas]);
    let before = cluster.get(&["service", "demo-rcl-peers"])?["spec"].take();
    let managed = "app.kubernetes.io/managed-by";
    let unmarked = format!("{managed}-");
    scaled("--replicas=0")?;
    wait("no operator works", || {
        let pods = system.get(&["pods"])?;
        Ok((pods["items"] == json!([])).then_some(()))
    })?;
    cluster.kubectl(&["delete", "networkpolicy", "demo-rcl"])?;
    cluster.kubectl(&["delete", "poddisruptionbudget", "demo-rcl"])?;
    let edit = json!([{ "op": "replace", "path": "/spec/ports/0/port", "value": 80 }]).to_string();
    cluster.kubectl(&[
        "patch",
        "service",
        "demo-rcl-peers",
        "--type=json",
        "-p",
        &edit,
    ])?;
    cluster.kubectl(&["delete", "statefulset", "demo-rcl", "--cascade=orphan"])?;
    cluster.kubectl(&[
        "annotate",
        "serviceaccount",
        "demo-rcl",
        "quorate.dev/applied-",
    ])?;
    cluster.kubectl(&["label", "service", "demo-rcl-client", &unmarked])?;
    demo.patch(&json!({ "service": { "annotations": { "example.com/team": "a" } } }))?;
    scaled("--replicas=2")?;
    // The pods are still found without their StatefulSet, so the status must not report a lost leader.
    let reason = "--for=jsonpath={.status.conditions[?(@.type==\"Ready\")].reason}=Repairing";
    cluster.kubectl(&["wait", "raftcluster/demo", reason, "--timeout=300s"])?;
    wait("the drift is reverted", || {
        cluster.get(&["networkpolicy", "demo-rcl"])?;
        cluster.get(&["statefulset", "demo-rcl"])?;
        let now = cluster.get(&["service", "demo-rcl-peers"])?["spec"].take();
        let mut client = cluster.get(&["service", "demo-rcl-client"])?;
        let client = client["metadata"].take();
        let is_back = client["labels"][managed] == "quorate";
        let is_new = client["annotations"]["example.com/team"] == "a";
        let account = cluster.get(&["serviceaccount", "demo-rcl"])?;
        let is_marked = account["metadata"]["annotations"]["quorate.dev/applied"].is_string();
        Ok((now == before && is_back && is_new && is_marked).then_some(()))
    })
}

/// Without an owner reference, objects would outlive the resource.
fn check_owner_reference_restored(cluster: &Cluster) -> Result<()> {
    let orphaned = json!({ "metadata": { "ownerReferences": null } }).to_string();
    for kind in ["networkpolicy", "statefulset"] {
        cluster.kubectl(&["patch", kind, "demo-rcl", "--type=merge", "-p", &orphaned])?;
        wait(&format!("the {kind} has its owner again"), || {
            let now = cluster.get(&[kind, "demo-rcl"])?;
            let owner = &now["metadata"]["ownerReferences"][0]["kind"];
            Ok((*owner == "RaftCluster").then_some(()))
        })?;
    }
    Ok(())
}

/// Each of these edits makes the operator's apply invalid: two ports with one name, or two mutually exclusive fields.
fn check_conflicting_edits_reverted(cluster: &Cluster) -> Result<()> {
    let port = |path: &str| json!([{ "op": "replace", "path": path, "value": 80 }]);
    let container = "/spec/template/spec/containers/0/ports/0/containerPort";
    let budget = json!([
        { "op": "add", "path": "/spec/minAvailable", "value": 1 },
        { "op": "remove", "path": "/spec/maxUnavailable" },
    ]);
    for (kind, name, edit) in [
        ("service", "demo-rcl-client", port("/spec/ports/0/port")),
        ("poddisruptionbudget", "demo-rcl", budget),
        ("statefulset", "demo-rcl", port(container)),
    ] {
        let spec = || Ok::<_, anyhow::Error>(cluster.get(&[kind, name])?["spec"].take());
        let before = spec()?;
        let patch = ["patch", kind, name, "--type=json", "-p", &edit.to_string()];
        cluster.kubectl(&patch)?;
        wait(&format!("the {kind} is as it was"), || {
            Ok((spec()? == before).then_some(()))
        })?;
    }
    Ok(())
}
