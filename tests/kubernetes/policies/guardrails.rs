//! The API server and Gatekeeper's own evaluator give the same verdicts on the chart's guardrails.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{install, stderr};
use crate::cluster::{Cluster, run, wait};
use crate::credentials::insecure;
use crate::install::path;

const RULES: [&str; 5] = [
    "authentication",
    "backups",
    "members",
    "pinnedImages",
    "tls",
];

/// A resource, and the rules that it violates.
type Case = (Value, Vec<String>);

pub fn check(cluster: &Cluster, gator: &Path) -> Result<()> {
    let cases = cases(cluster)?;
    cluster.kubectl(&[
        "label",
        "namespace",
        &cluster.namespace,
        "quorate.dev/environment=production",
    ])?;
    cluster.apply(&resource("RaftCluster", "older", &insecure(json!({}))))?;
    install(cluster, "guardrails.enabled=true")?;
    let scale = |count| {
        stderr(
            cluster,
            &[
                "scale",
                "raftcluster/older",
                "--dry-run=server",
                "--replicas",
                count,
            ],
        )
    };
    wait("the guardrails are enforced", || {
        Ok(
            (scale("1")?.contains("(members)") && !refusal(cluster, &cases[0].0)?.is_empty())
                .then_some(()),
        )
    })?;
    ensure!(scale("5")?.is_empty());
    cluster.kubectl(&["annotate", "raftcluster/older", "team=red"])?;

    let violations = gatekeeper_violations(cluster, gator, &cases)?;
    for (resource, expected) in &cases {
        let name = &resource["metadata"]["name"];
        let found = violations
            .iter()
            .find(|it| it["violatingObject"]["metadata"]["name"] == *name);
        let message = found.map(|it| it["msg"].to_string()).unwrap_or_default();
        for (engine, message) in [
            ("Gatekeeper", message),
            ("API server", refusal(cluster, resource)?),
        ] {
            let agrees =
                violated(&message) == *expected && message.is_empty() == expected.is_empty();
            ensure!(agrees, "{engine}: {resource}: {message}");
        }
    }
    println!("both engines agree on {} resources", cases.len());
    ensure!(refusal(&cluster.within("default"), &cases[0].0)?.is_empty());

    install(
        cluster,
        "guardrails.enabled=true,guardrails.action=Warn,guardrails.skip={backups,tls}",
    )?;
    let change = r#"{"spec":{"members":5}}"#;
    wait("the remaining guardrails only warn", || {
        let printed = stderr(
            cluster,
            &[
                "patch",
                "raftcluster/older",
                "--dry-run=server",
                "--type=merge",
                "-p",
                change,
            ],
        )?;
        ensure!(
            printed.starts_with("Warning")
                && violated(&printed) == ["authentication", "pinnedImages"],
            "{printed}"
        );
        Ok(Some(()))
    })
}

/// The table's cases, and the shop's production overlay, which must comply.
fn cases(cluster: &Cluster) -> Result<Vec<Case>> {
    let table: Vec<(String, Value, Vec<String>)> =
        serde_saphyr::from_str(include_str!("guardrails.yaml"))?;
    let table = table
        .into_iter()
        .enumerate()
        .map(|(index, (kind, spec, rules))| {
            (resource(&kind, &format!("case{index}"), &spec), rules)
        });
    let overlay = cluster.kubectl(&["kustomize", &path("examples/shop/deploy/production")])?;
    let mut overlay: Vec<Value> = serde_saphyr::from_multiple(&overlay)?;
    overlay.retain(|it| it["apiVersion"] != "v1");
    Ok(table
        .chain(overlay.into_iter().map(|it| (it, Vec::new())))
        .collect())
}

fn resource(kind: &str, name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// The API server's error; empty if it admits the resource.
fn refusal(cluster: &Cluster, resource: &Value) -> Result<String> {
    let kind = resource["kind"].as_str().context("no kind")?.to_lowercase();
    Ok(cluster
        .try_write(&kind, None, true, resource)?
        .unwrap_or_default())
}

fn violated(message: &str) -> Vec<&str> {
    RULES
        .into_iter()
        .filter(|rule| message.contains(&format!("({rule})")))
        .collect()
}

fn gatekeeper_violations(cluster: &Cluster, gator: &Path, cases: &[Case]) -> Result<Vec<Value>> {
    let mut documents = run(cluster.helm(&[
        "template",
        &path("charts/quorate"),
        "--kube-version=1.34",
        "--show-only=templates/guardrails.yaml",
        "--api-versions=constraints.gatekeeper.sh/v1beta1/QuorateGuardrails",
        "--set=guardrails.enabled=true,guardrails.engine=Gatekeeper",
    ]))?;
    documents += "\n---\n";
    documents += &cluster.kubectl(&["get", "namespace", &cluster.namespace, "-o=yaml"])?;
    for (mut resource, _) in cases.iter().cloned() {
        resource["metadata"]["namespace"] = json!(cluster.namespace);
        documents += &format!("---\n{resource}\n");
    }
    let file = tempfile::NamedTempFile::with_suffix(".yaml")?;
    std::fs::write(&file, documents)?;
    let output = Command::new(gator)
        .args(["test", "--output=json", "--filename"])
        .arg(file.path())
        .output()?;
    serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))
}
