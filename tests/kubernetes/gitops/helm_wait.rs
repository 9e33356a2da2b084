//! `helm install --wait` passes only a resource that is Ready. Helm 4 uses kstatus, as Flux does.

use std::fs;

use anyhow::{Context, Result, ensure};
use quorate_plan::stateful_kinds;
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::cluster::{Cluster, run, wait};

const RELEASE: &str = "waited";
/// The timeout of an installation that must time out.
const SHORT: &str = "--timeout=2s";
const LONG: &str = "--timeout=180s";

/// Without an operator, Helm always sees the resources before their first status write.
pub fn check_unobserved(cluster: &Cluster) -> Result<()> {
    if !uses_kstatus(cluster)? {
        return Ok(());
    }
    let resources: Vec<_> = stateful_kinds()
        .iter()
        .map(|kind| resource(&kind.names().kind, json!({})))
        .collect();
    let error = deploy(cluster, "install", SHORT, &resources)?.context("Helm did not wait")?;
    ensure!(error.contains("deadline"), "{error}");
    for kind in stateful_kinds() {
        let stored = cluster.get(&[&kind.names().singular, RELEASE])?;
        ensure!(stored["status"]["observedGeneration"] == -1, "{stored}");
    }
    run(cluster.helm(&["uninstall", RELEASE])).map(drop)
}

/// Helm fails for a Cache that cannot start, is invalid or cannot be changed, and passes each correction.
pub fn check_observed(cluster: &Cluster) -> Result<()> {
    if !uses_kstatus(cluster)? {
        return Ok(());
    }
    let deploy_cache =
        |verb, timeout, spec| deploy(cluster, verb, timeout, &[resource("Cache", spec)]);
    let wait_for = |type_: &str, reason: &str| {
        wait(&format!("{type_} has the reason {reason}"), || {
            let cache = cluster.get(&["cache", RELEASE])?;
            let found = condition(&cache, type_).context("no such condition")?;
            ensure!(found.0 == "True" && found.1 == reason, "{found:?}");
            Ok(Some(()))
        })
    };
    let correct = || {
        let error = deploy_cache("upgrade", LONG, json!({ "paused": false }))?;
        ensure!(error.is_none(), "{error:?}");
        let cache = cluster.get(&["cache", RELEASE])?;
        ensure!(
            condition(&cache, "Ready").is_some_and(|ready| ready.0 == "True"),
            "{cache}"
        );
        Ok(())
    };

    let nowhere = json!({ "pods": { "nodeSelector": { "example.com/pool": "missing" } } });
    deploy_cache("install", SHORT, nowhere)?.context("Helm passed an unschedulable Cache")?;
    wait_for("Degraded", "PodUnschedulable")?;
    correct()?;

    let invalid = json!({ "podOverrides": { "spec": { "hostNetwork": true } } });
    let error = deploy_cache("upgrade", LONG, invalid)?.context("Helm passed an invalid Cache")?;
    ensure!(
        error.contains("Failed") && error.contains("hostNetwork"),
        "{error}"
    );
    correct()?;

    // The Cache stays Ready while the quota denies its new Service.
    cluster.kubectl(&["create", "quota", "ports", "--hard=services.nodeports=0"])?;
    wait("the quota is enforced", || {
        let used = cluster.kubectl(&["get", "quota", "ports", "-o=jsonpath={.status.used}"])?;
        Ok((!used.is_empty()).then_some(()))
    })?;
    let denied = json!({ "service": { "type": "NodePort" } });
    deploy_cache("upgrade", SHORT, denied)?.context("Helm passed a denied change")?;
    wait_for("Reconciling", "RequestDenied")?;
    correct()?;
    run(cluster.helm(&["uninstall", RELEASE])).map(drop)
}

fn uses_kstatus(cluster: &Cluster) -> Result<bool> {
    let is_helm_3 = run(cluster.helm(&["version", "--short"]))?.starts_with("v3");
    if is_helm_3 {
        println!("skipped: Helm 3 does not wait for custom resources");
    }
    Ok(!is_helm_3)
}

fn resource(kind: &str, spec: Value) -> Value {
    json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": RELEASE }, "spec": spec })
}

/// Installs or upgrades a chart of these resources with `--wait`. Returns Helm's error, if any.
fn deploy(
    cluster: &Cluster,
    verb: &str,
    timeout: &str,
    resources: &[Value],
) -> Result<Option<String>> {
    let chart = tempfile::tempdir()?;
    let metadata = json!({ "apiVersion": "v2", "name": RELEASE, "version": "1.0.0" });
    fs::write(chart.path().join("Chart.yaml"), metadata.to_string())?;
    let templates = chart.path().join("templates");
    fs::create_dir(&templates)?;
    for (index, resource) in resources.iter().enumerate() {
        fs::write(
            templates.join(format!("{index}.yaml")),
            serde_saphyr::to_string(resource)?,
        )?;
    }
    let output = cluster
        .helm(&[verb, "--wait", timeout, RELEASE])
        .arg(chart.path())
        .output()?;
    let error = String::from_utf8(output.stderr)?;
    Ok((!output.status.success()).then_some(error))
}
