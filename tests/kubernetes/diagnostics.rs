//! Kubernetes test of `status` and `report` with a Prometheus that runs in a pod.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cluster::{Cluster, RunningCluster, load_image, lock_machine, run, wait};
use crate::images::restricted;
use crate::install::{install_crds, install_default_operator_chart};

const IMAGE: &str = "quorate.local/prometheus:test";
/// `xtask image` packs only binaries with Quorate's names.
const BINARY: &str = "quorate-operator";

#[test]
#[ignore = "it loads an image of Prometheus: make soak PART=kubernetes/cli"]
fn an_in_cluster_prometheus_is_found() -> Result<()> {
    let _lock = lock_machine();
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    // An operator's own Prometheus would take precedence over the labels.
    install_default_operator_chart(&cluster)?;
    check_prometheus_discovery(&cluster.create_namespace("diagnostics")?)
}

fn check_prometheus_discovery(cluster: &Cluster) -> Result<()> {
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "seen" },
        "spec": { "members": 1, "resources": { "requests": { "cpu": "10m" } } },
    }))?;
    start_prometheus(cluster)?;
    let finds = |url: &str, flags: &[&str]| {
        wait(&format!("status reads {url}"), || {
            let arguments = [&["status", "raftcluster/seen", "-o=json"], flags].concat();
            let status: Value = serde_json::from_str(&run(cluster.quorate(&arguments))?)?;
            ensure!(
                status["prometheus"] == url && status["alerts"][0]["name"] == "Planted",
                "{status}"
            );
            Ok(Some(()))
        })
    };
    finds(&format!("http://metrics.{}.svc:80", cluster.namespace), &[])?;
    let url = format!("http://metrics.{}", cluster.namespace);
    finds(&url, &["--prometheus", &url])?;

    // A pod that never starts has an operator's settings, so the real operator keeps its own.
    let mut operator = pod("operator", "quorate-operator");
    operator["spec"]["schedulerName"] = "none".into();
    operator["spec"]["containers"][0]["env"] = json!([
        { "name": "QUORATE_NAMESPACE", "value": cluster.namespace },
        { "name": "QUORATE_PROMETHEUS", "value": "http://metrics" },
    ]);
    cluster.apply(&operator)?;
    finds("http://metrics", &[])?;
    cluster.kubectl(&["delete", "pod", "operator"])?;

    let folder = tempfile::tempdir()?;
    let output = format!("--output-dir={}", folder.path().display());
    let printed = run(cluster.quorate(&["report", "raftcluster/seen", "--timeout=60s", &output]))?;
    let draft = printed
        .lines()
        .find_map(|line| line.strip_prefix("Postmortem draft: "));
    let draft = std::fs::read_to_string(draft.context("no draft")?)?;
    ensure!(draft.contains("Planted (page) started firing"), "{draft}");
    Ok(())
}

fn pod(name: &str, app: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "labels": { "app.kubernetes.io/name": app } },
        "spec": {
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{
                "name": "main", "image": IMAGE, "imagePullPolicy": "Never",
                "command": [BINARY, "--config.file=/config/main", "--storage.tsdb.path=/data"],
                "ports": [{ "name": "web", "containerPort": 9090 }],
                "securityContext": restricted(),
                "volumeMounts": [
                    { "name": "config", "mountPath": "/config" },
                    { "name": "data", "mountPath": "/data" },
                ],
            }],
            "volumes": [
                { "name": "config", "configMap": { "name": "prometheus" } },
                { "name": "data", "emptyDir": {} },
            ],
        },
    })
}

fn start_prometheus(cluster: &Cluster) -> Result<()> {
    let path = std::env::var_os("PATH").context("no PATH")?;
    let program = std::env::split_paths(&path)
        .map(|dir| dir.join("prometheus"))
        .find(|it| it.is_file());
    let program = program.context("no prometheus: apt-get install prometheus")?;
    load_image(&[
        "--alone",
        "--tag",
        IMAGE,
        &format!("--bin={BINARY}={}", program.display()),
    ])?;
    let labels = json!({
        "kind": "RaftCluster", "namespace": cluster.namespace, "name": "seen", "severity": "page",
    });
    let rules = json!({ "groups": [{ "name": "all", "interval": "1s", "rules": [
        { "record": "quorate:slo_target:ratio", "labels": labels, "expr": "vector(0.999)" },
        { "alert": "Planted", "labels": labels, "expr": "vector(1)" },
    ] }] });
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "prometheus" },
        "data": { "main": "rule_files: [rules]", "rules": rules.to_string() },
    }))?;
    cluster.apply(&pod("prometheus", "prometheus"))?;
    let labels = json!({ "app.kubernetes.io/name": "prometheus" });
    cluster.apply(&json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "metrics", "labels": labels },
        "spec": { "selector": labels, "ports": [{ "port": 80, "targetPort": "web" }] },
    }))
}
