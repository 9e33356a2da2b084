//! Kubernetes tests of the operator's Helm chart: upgrading an older release, two releases side by side, and their settings.

use anyhow::{Result, ensure};
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::charts::check_charts_match_manifests;
use crate::cluster::{Cluster, RunningCluster, load_image, lock_machine, run, skipped, wait};
use crate::install::{PROMETHEUS, SYSTEM, install_crds, path};
use crate::monitoring::install_prometheus_crds;

const CHART: &str = "charts/quorate";
const OLDER_CHART: &str = "tests/kubernetes/older/quorate-0.1.0.tgz";
const SECOND_SYSTEM: &str = "quorate-second";

#[test]
#[ignore = "make soak PART=kubernetes/operator"]
fn two_releases_work_side_by_side_with_their_own_settings() -> Result<()> {
    if skipped("two releases") {
        return Ok(());
    }
    let _lock = lock_machine();
    let cluster = RunningCluster::up()?;
    check_charts_match_manifests(&cluster)?;
    install_crds(&cluster)?;
    install_prometheus_crds(&cluster)?;
    load_image(&[])?;
    let (red, blue) = (
        cluster.create_namespace("red")?,
        cluster.create_namespace("blue")?,
    );
    let (first, second) = (
        cluster.within(SYSTEM),
        cluster.create_namespace(SECOND_SYSTEM)?,
    );

    an_older_release_is_upgraded(&first)?;
    an_overlapping_release_is_refused(&second)?;
    // No Prometheus runs in this test.
    let values = format!(
        "namespace=blue,replicas=1,clusterDomain=corp.example,podSecurityContext.runAsUser=1000680000,\
         prometheus=http://{PROMETHEUS},prometheusTokenSecret=bearer,podMonitor.labels.release=kps,runbookUrl=https://wiki.example"
    );
    second.kubectl(&[
        "create",
        "secret",
        "generic",
        "bearer",
        "--from-literal=token=test",
    ])?;
    run(second.helm(&["install", "second", &path(CHART), "--set", &values]))?;
    run(second.helm(&["test", "second"]))?;

    for namespace in [&red, &blue] {
        namespace.apply(&json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "demo" }, "spec": { "members": 1 },
        }))?;
    }
    wait("the first release's resource is Ready", || {
        let resource = red.get(&["raftcluster", "demo"])?;
        Ok(condition(&resource, "Ready")
            .filter(|ready| ready.0 == "True")
            .map(drop))
    })?;
    the_settings_take_effect(&blue)?;

    run(second.helm(&["uninstall", "second"]))?;
    run(first.helm(&["test", "quorate"])).map(drop)
}

/// `--reuse-values` leaves out every value that the older chart did not have.
fn an_older_release_is_upgraded(system: &Cluster) -> Result<()> {
    let values = "namespace=red,replicas=1";
    run(system.helm(&["install", "quorate", &path(OLDER_CHART), "--set", values]))?;
    run(system.helm(&["upgrade", "quorate", &path(CHART), "--reuse-values"]))?;
    system.kubectl(&[
        "rollout",
        "status",
        "deployment/quorate-operator",
        "--timeout=120s",
    ])?;
    let deployment = system.kubectl(&["get", "deployment", "quorate-operator", "--output=json"])?;
    let deployment: Value = serde_json::from_str(&deployment)?;
    let context = &deployment["spec"]["template"]["spec"]["securityContext"];
    let expected = json!({ "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } });
    ensure!(*context == expected, "{context}");
    wait("the lease has the default duration", || {
        let lease = system.get(&["lease", "quorate-operator"])?;
        Ok((lease["spec"]["leaseDurationSeconds"] == 15).then_some(()))
    })
}

fn an_overlapping_release_is_refused(system: &Cluster) -> Result<()> {
    for values in ["namespace=", "namespace=red"] {
        let output = system
            .helm(&["install", "second", &path(CHART), "--set", values])
            .output()?;
        let error = String::from_utf8(output.stderr)?;
        let is_explained = error.contains("would manage the same resources");
        ensure!(
            !output.status.success() && is_explained,
            "{values}: {error}"
        );
    }
    Ok(())
}

fn the_settings_take_effect(namespace: &Cluster) -> Result<()> {
    let rules = wait("the second release has applied rules", || {
        namespace
            .get(&["prometheusrule", "demo-rcl-rules"])
            .map(Some)
    })?;
    ensure!(rules["metadata"]["labels"]["release"] == "kps", "{rules}");
    ensure!(
        rules["spec"]
            .to_string()
            .contains("https://wiki.example/QuorateNoLeader.md")
    );
    let set = namespace.get(&["statefulset", "demo-rcl"])?["spec"].to_string();
    ensure!(
        set.contains(".blue.svc.corp.example") && !set.contains("cluster.local"),
        "{set}"
    );
    wait("the gate is closed without Prometheus", || {
        let status = &namespace.get(&["raftcluster", "demo"])?["status"];
        Ok((status["chaosRefusedBy"] == "BudgetUnknown").then_some(()))
    })
}
