//! Kubernetes test: the operator holds an edit that would delete data only through a default,
//! whichever way it reaches the API server.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cluster::{Cluster, wait};
use crate::raft_fixture::RaftFixture;
use crate::resource::Resource;

pub const NAMESPACE: &str = "defaults";
const DEFAULT_RETENTION_MS: u64 = 3_600_000;

pub fn check(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.create_namespace(NAMESPACE)?;
    check_apply(&cluster, "client", &["apply", "--server-side=false"])?;
    check_apply(&cluster, "server", &["apply", "--server-side=true"])?;
    // Helm 3 and `kubectl edit` also own the defaults that they cause.
    check_apply(&cluster, "replace", &["replace"])
}

fn check_apply(cluster: &Cluster, name: &'static str, command: &[&str]) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    let write = |command: &[&str], spec: Value| {
        let manifest = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": name }, "spec": spec,
        });
        std::fs::write(&file, manifest.to_string())?;
        cluster.kubectl(&[command, &["-f", &file.path().to_string_lossy()]].concat())
    };
    let apply = |spec| write(command, spec);
    let resource = Resource {
        cluster: cluster.clone(),
        kind: "raftcluster",
        name,
    };
    let expect_applied = |retention_ms: u64| {
        wait(&format!("{name} runs with {retention_ms} ms"), || {
            let status = resource.resource()?["status"].take();
            let applied = status["internal"]["appliedSpec"]
                .as_str()
                .or(status["internal"]["stableSpec"].as_str());
            let applied: Value = serde_json::from_str(applied.context("no spec is applied")?)?;
            ensure!(
                applied["history"]["retentionMs"] == retention_ms,
                "{applied}"
            );
            Ok(Some(()))
        })
    };
    let longer = 24 * DEFAULT_RETENTION_MS;
    let create = if command == ["replace"] {
        &["create"]
    } else {
        command
    };
    write(
        create,
        json!({ "members": 1, "history": { "retentionMs": longer } }),
    )?;
    resource.wait_ready()?;

    apply(json!({ "members": 1, "history": {} }))?;
    let fixture = RaftFixture::new(cluster.clone(), name);
    fixture.wait_degraded("ConsentRequired", "spec.history.retentionMs: is omitted")?;
    expect_applied(longer)?;

    apply(json!({ "members": 1, "history": { "retentionMs": DEFAULT_RETENTION_MS } }))?;
    expect_applied(DEFAULT_RETENTION_MS)?;
    resource.delete()
}
