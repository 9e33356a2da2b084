//! Kubernetes tests of an operator that watches a list of namespaces with Roles only.

use anyhow::{Context, Result, ensure};
use quorate_testkit::condition;
use serde_json::json;

use crate::cluster::{
    Cluster, RunningCluster, external_loader, load_image, lock_machine, run, wait,
};
use crate::install::{delete_with_data, install_crds, path};
use crate::resource::Resource;

/// The release and its namespace.
const RELEASE: &str = "listed";
const OPERATOR: &str = "system:serviceaccount:listed:quorate-operator";
/// A user with all rights in the three namespaces, and none outside them.
const INSTALLER: &str = "installer";

#[test]
#[ignore = "it starts its own cluster: make soak PART=kubernetes/operator"]
fn an_operator_with_roles_serves_a_list_of_namespaces() -> Result<()> {
    let _lock = lock_machine();
    // An external cluster must have the CRDs and the image, and no operator for all namespaces.
    if external_loader().is_some() {
        return check(&Cluster::external()?);
    }
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    load_image(&[])?;
    check(&cluster)
}

fn check(cluster: &Cluster) -> Result<()> {
    let system = cluster.create_namespace(RELEASE)?;
    let red = cluster.create_namespace("red")?;
    let blue = cluster.create_namespace("blue")?;
    for namespace in [&system, &red, &blue] {
        let role = "--clusterrole=cluster-admin";
        namespace.kubectl(&[
            "create",
            "rolebinding",
            INSTALLER,
            role,
            "--user",
            INSTALLER,
        ])?;
    }
    let values = "--set=namespaces={red,blue},namespacedInstall=true,replicas=1";
    upgrade(&system, &["--install", "--kube-as-user", INSTALLER, values])?;
    run(system.helm(&["test", RELEASE]))?;
    create(&red, "first")?;
    create(&blue, "first")?;
    check_secret_access(cluster)?;
    check_overlaps_are_refused(cluster)?;
    check_job_queue_names_its_missing_right(&red)?;

    cluster.kubectl(&["delete", "namespace", "blue"])?;
    wait_until_reported(&system, "blue", true)?;
    create(&red, "second")?;
    // A new operator can never fill its caches of the deleted namespace.
    system.kubectl(&["delete", "pods", "--all"])?;
    create(&red, "third")?;
    wait_until_reported(&system, "blue", true)?;

    // Neither change restarts the operator.
    cluster.create_namespace("blue")?;
    upgrade(&system, &["--set=namespacedInstall=false"])?;
    create(&blue, "first")?;
    wait_until_reported(&system, "blue", false)?;
    delete_with_data(&blue, "raftcluster", "first")?;

    run(system.helm(&["uninstall", RELEASE]))?;
    cluster
        .kubectl(&["delete", "namespace", RELEASE, "red", "blue"])
        .map(drop)
}

fn upgrade(system: &Cluster, options: &[&str]) -> Result<()> {
    let chart = path("charts/quorate");
    let upgrade = ["upgrade", RELEASE, &chart, "--reuse-values"];
    run(system.helm(&[&upgrade, options].concat())).map(drop)
}

/// Creates a resource that needs Secrets, and waits until it is Ready.
fn create(namespace: &Cluster, name: &'static str) -> Result<()> {
    let resource = Resource {
        cluster: namespace.clone(),
        kind: "raftcluster",
        name,
    };
    let spec = json!({
        "members": 1, "tls": { "issuer": "Operator" }, "resources": { "requests": { "cpu": "10m" } },
        "storage": { "retention": { "whenDeleted": "Delete" } },
    });
    resource
        .create_from_example("examples/raft-cluster.yaml", spec)
        .map(drop)
}

fn check_secret_access(cluster: &Cluster) -> Result<()> {
    for (namespace, expected) in [("red", "yes"), ("default", "no"), (RELEASE, "no")] {
        let question = ["auth", "can-i", "get", "secrets", "--as", OPERATOR];
        let output = cluster.within(namespace).command(&question).output()?;
        let answer = String::from_utf8(output.stdout)?;
        ensure!(answer.trim() == expected, "{namespace}: {answer}");
    }
    Ok(())
}

fn check_overlaps_are_refused(cluster: &Cluster) -> Result<()> {
    let chart = path("charts/quorate");
    for values in ["namespace=", "namespace=red", "namespaces={default,blue}"] {
        let install = [
            "install",
            "other",
            &chart,
            "--dry-run=server",
            "--set",
            values,
        ];
        let error = String::from_utf8(cluster.helm(&install).output()?.stderr)?;
        ensure!(
            error.contains("would manage the same resources"),
            "{values}: {error}"
        );
    }
    Ok(())
}

/// Scheduling Pods needs the nodes and pods of the whole cluster, which no Role can grant.
fn check_job_queue_names_its_missing_right(namespace: &Cluster) -> Result<()> {
    namespace.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "JobQueue", "metadata": { "name": "pods" },
        "spec": {
            "replicas": 1, "workerPools": [],
            "tenants": [{ "name": "team", "namespace": namespace.namespace }],
        },
    }))?;
    wait("the JobQueue names the missing right", || {
        let queue = namespace.get(&["jobqueue", "pods"])?;
        let (_, reason, message) = condition(&queue, "Degraded").context("no condition yet")?;
        ensure!(
            reason == "KubernetesBackendFailing" && message.contains("at the cluster scope"),
            "{reason}: {message}"
        );
        Ok(Some(()))
    })
}

fn wait_until_reported(system: &Cluster, namespace: &str, is_denied: bool) -> Result<()> {
    let series = format!(
        "quorate_operator_namespace_denied{{watched_namespace=\"{namespace}\"}} {}",
        u8::from(is_denied)
    );
    wait(&series, || {
        let lease = system.get(&["lease", "quorate-operator"])?;
        let leader = lease["spec"]["holderIdentity"]
            .as_str()
            .context("no leader")?;
        let url = format!("/api/v1/namespaces/{RELEASE}/pods/{leader}:8080/proxy/metrics");
        let metrics = system.kubectl(&["get", "--raw", &url])?;
        Ok(metrics.contains(&series).then_some(()))
    })
}
