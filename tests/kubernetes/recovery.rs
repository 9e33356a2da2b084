//! Kubernetes tests of issued certificates, backup and restore, and the rebuild after a quorum loss.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Authority;
use serde_json::{Value, json};

use crate::cluster::{Cluster, RunningCluster, go_module, lock_machine, run, wait};
use crate::install::{install_crds, install_operator_chart};
use crate::network_policy;
use crate::resource::Resource;

pub const NAMESPACE: &str = "recovery";
const CERT_MANAGER: &str = "github.com/cert-manager/cert-manager@v1.22.0";

#[test]
#[ignore = "the fast tier lacks the CommitLog and the rebuild: make soak PART=recovery/restore"]
fn certificates_restore_and_rebuild() -> Result<()> {
    let _lock = lock_machine();
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    install_operator_chart(&cluster)?;
    check(&cluster)?;
    check_commit_log(&cluster.within(NAMESPACE))?;
    check_rebuild(&cluster.within(NAMESPACE))
}

pub fn check(cluster: &Cluster) -> Result<()> {
    let cluster = cluster.create_namespace(NAMESPACE)?;
    check_restore(&cluster)?;
    check_cert_manager(&cluster)
}

fn apply(cluster: &Cluster, name: &'static str, mut spec: Value) -> Result<Resource> {
    spec["resources"] = json!({ "requests": { "cpu": "10m" } });
    cluster.apply(&json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": name }, "spec": spec }))?;
    Ok(Resource {
        cluster: cluster.clone(),
        kind: "raftcluster",
        name,
    })
}

/// Runs the CLI with kubectl's environment.
fn quorate(cluster: &Cluster, arguments: &str) -> Result<String> {
    Ok(run(quorate_command(cluster, arguments))?.trim().into())
}

fn quorate_command(cluster: &Cluster, arguments: &str) -> Command {
    let mut command = Command::new("timeout");
    command
        .envs(cluster.environment())
        .args(["240", "quorate"])
        .args(arguments.split(' '));
    command
}

fn authority(resource: &Resource) -> Result<String> {
    let map = resource
        .cluster
        .get(&["configmap", &format!("{}-rcl-ca", resource.name)])?;
    Ok(map["data"]["ca.crt"].as_str().context("no CA")?.into())
}

/// Runs `quorate kv` with the CA from the ConfigMap and the binding's password, once the resource is Ready.
fn kv(resource: &Resource, arguments: &str) -> Result<String> {
    resource.wait_ready()?;
    let (file, urls) = (
        tempfile::NamedTempFile::new()?,
        resource.endpoints()?.join(","),
    );
    std::fs::write(&file, authority(resource)?)?;
    let mut command = quorate_command(
        &resource.cluster,
        &format!(
            "kv {arguments} --at {urls} --ca {} --server-name localhost",
            file.path().display()
        ),
    );
    let password = resource.credentials()?.password;
    command.env("QUORATE_KV_PASSWORD", password.context("no password")?);
    Ok(run(command)?.trim().into())
}

fn check_restore(cluster: &Cluster) -> Result<()> {
    let claim = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } });
    cluster.apply(&json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "backups" }, "spec": claim }))?;
    let volume = json!({ "claimName": "backups" });
    let source = apply(
        cluster,
        "source",
        json!({ "members": 1, "backup": { "volume": volume } }),
    )?;
    kv(&source, "put key value")?;
    let backup = |verb: &str| {
        quorate(
            cluster,
            &format!("backup {verb} raftcluster/source --kubernetes -n {NAMESPACE}"),
        )
    };
    let name = backup("create")?;
    ensure!(backup("list")?.contains(&name) && backup("verify")?.contains(&name));

    let secret = || anyhow::Ok(cluster.get(&["secret", "source-rcl-tls"])?["data"].take());
    let before = secret()?;
    source.patch(&json!({ "tls": { "altNames": ["store.example.com"] } }))?;
    wait("the certificate is issued again", || {
        Ok((secret()?["tls.crt"] != before["tls.crt"]).then_some(()))
    })?;
    ensure!(secret()?["ca.crt"] == before["ca.crt"]);
    source.delete()?;

    let spec = json!({ "members": 1, "backup": { "volume": volume }, "restoreFrom": { "name": name, "volume": volume } });
    let copy = apply(cluster, "copy", spec)?;
    ensure!(kv(&copy, "get key")? == "value");
    copy.delete()
}

/// Uses the claim of [`check_restore`]. A single broker has an admin port only for backups.
fn check_commit_log(cluster: &Cluster) -> Result<()> {
    let start = |name, mut spec: Value| {
        spec["resources"] = json!({ "requests": { "cpu": "10m" } });
        cluster.apply(&json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog", "metadata": { "name": name }, "spec": spec }))?;
        let resource = Resource {
            cluster: cluster.clone(),
            kind: "commitlog",
            name,
        };
        resource.wait_ready().map(|_| resource)
    };
    let http = |log: &Resource, path: &str, options: &[&str]| {
        let (_, broker) = log.members()?.pop_first().context("no broker")?;
        let json = ["--fail", "-H", "content-type: application/json"];
        let url = format!("https://{}:7070/{path}", broker.address);
        log.curl(&url, &[&json[..], options].concat())
    };
    let volume = json!({ "claimName": "backups" });
    let source = start("source", json!({ "backup": { "volume": volume } }))?;
    http(&source, "topics", &["-d", r#"{"name": "t"}"#])?;
    http(
        &source,
        "topics/t/records",
        &["-d", r#"{"records": [{"value": "hello"}]}"#],
    )?;
    let name = quorate(
        cluster,
        &format!("backup create commitlog/source --kubernetes -n {NAMESPACE}"),
    )?;
    source.delete()?;
    let copy = start(
        "copy",
        json!({ "restoreFrom": { "name": name, "volume": volume } }),
    )?;
    ensure!(http(&copy, "topics/t/records", &[])?.contains("hello"));
    copy.delete()
}

/// The API server validates the Certificate against cert-manager's CRD. The test issues it, in place of the controller.
fn check_cert_manager(cluster: &Cluster) -> Result<()> {
    let definition = format!(
        "{}/deploy/crds/cert-manager.io_certificates.yaml",
        go_module(CERT_MANAGER)?
    );
    cluster.kubectl(&["apply", "--server-side", "-f", &definition])?;
    let resource = apply(
        cluster,
        "managed",
        json!({ "members": 1, "tls": { "certManager": { "issuerRef": { "name": "internal" } } } }),
    )?;
    let spec = wait("the Certificate exists", || {
        Ok(Some(
            cluster.get(&["certificate", "managed-rcl-tls"])?["spec"].take(),
        ))
    })?;
    ensure!(spec["issuerRef"]["name"] == "internal", "{spec}");
    let (issuer, names) = (
        Authority::new("internal")?,
        serde_json::from_value(spec["dnsNames"].clone())?,
    );
    let mut secret = issuer.secret_with_names(
        spec["secretName"].as_str().context("no Secret")?,
        names,
        &[&issuer],
    )?;
    secret["metadata"]["namespace"] = json!(NAMESPACE);
    cluster.apply(&secret)?;
    kv(&resource, "put key value")?;
    network_policy::check(&resource, "managed-rcl")?;
    check_reverted_issuer_change(&resource)?;

    let (expired, names) = (
        Authority::expired("expired")?,
        serde_json::from_value(spec["dnsNames"].clone())?,
    );
    secret["stringData"] = expired.secret_with_names("", names, &[&expired])?["stringData"].take();
    cluster.apply(&secret)?;
    wait("clients get both CAs", || {
        let bundle = authority(&resource)?;
        Ok((bundle.contains(&issuer.pem()) && bundle.contains(&expired.pem())).then_some(()))
    })?;
    wait("an early renewal is requested", || {
        let certificate = cluster.get(&["certificate", "managed-rcl-tls"])?;
        Ok(certificate["spec"]["renewBefore"].is_string().then_some(()))
    })?;
    resource.delete()
}

/// Reverting a change of issuer deletes the Certificate that was never issued.
fn check_reverted_issuer_change(resource: &Resource) -> Result<()> {
    for (issuer, count) in [("other", 2), ("internal", 1)] {
        let tls = json!({ "certManager": { "issuerRef": { "name": issuer } } });
        resource.patch(&json!({ "tls": tls }))?;
        wait(&format!("the number of Certificates is {count}"), || {
            let list = ["get", "certificates", "-oname"];
            let names = resource.cluster.kubectl(&list)?;
            ensure!(names.lines().count() == count, "{names}");
            Ok(Some(()))
        })?;
    }
    resource.wait_ready()
}

fn check_rebuild(cluster: &Cluster) -> Result<()> {
    // A member refuses to start on a volume of the old cluster.
    crate::crashes::expect_fatal_errors(
        &cluster.namespace,
        "the data in this folder belongs to cluster",
    );
    let resource = apply(cluster, "lost", json!({}))?;
    kv(&resource, "put key value")?;
    cluster.kubectl(&[
        "delete",
        "--wait=false",
        "pvc/data-lost-rcl-0",
        "pvc/data-lost-rcl-2",
        "pod/lost-rcl-0",
        "pod/lost-rcl-2",
    ])?;
    wait("the quorum is lost", || {
        Ok(resource.resource()?["status"]["conditions"]
            .to_string()
            .contains("NoLeader")
            .then_some(()))
    })?;
    quorate(
        cluster,
        &format!(
            "rebuild raftcluster/lost --from lost-rcl-1 --accept-data-loss --kubernetes -n {NAMESPACE}"
        ),
    )?;
    ensure!(kv(&resource, "get key")? == "value");
    resource.served_by(3).map(drop)
}
