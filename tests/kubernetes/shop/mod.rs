//! Acceptance test of examples/shop, with real Argo CD, Argo Rollouts, Prometheus, metrics-server
//! and Chaos Mesh.

mod delivery;
pub mod images;

use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testkit::{Prometheus, condition};
use serde_json::{Value, json};

use crate::analyses::install_argo_rollouts;
use crate::cluster::{
    Cluster, RunningCluster, cluster as cluster_command, lock_machine, run, wait,
};
use crate::install::{COLLECTOR, PROMETHEUS, install_crds, install_operator_chart, path};
use crate::resource::Resource;
use crate::stages::{poll_during, stage};
use delivery::Delivery;

#[test]
#[ignore = "builds Argo CD, Argo Rollouts and metrics-server: make soak PART=gitops/shop"]
fn the_shop_is_deployed_scaled_rolled_back_and_promoted() -> Result<()> {
    let _lock = lock_machine();
    // The builds would starve a running cluster.
    for program in [
        "argocd",
        "rollouts-controller",
        "metrics-server",
        "chaos-controller-manager",
    ] {
        quorate_cluster::binary(path("").as_ref(), program)?;
    }
    images::rootfs("python")?;
    let cluster = RunningCluster::up_with(&["--node-grace", "120"])?;
    install_crds(&cluster)?;
    install_argo_rollouts()?;
    run(cluster_command(&["metrics-server"]))?;
    install_operator_chart(&cluster)?;
    images::load_python()?;

    let folder = tempfile::tempdir()?;
    let prometheus = Prometheus::start(
        folder.path(),
        PROMETHEUS,
        &json!([]),
        json!({ "groups": [] }),
    )?;
    let delivery = Delivery::start(&cluster, folder.path())?;
    let shop = &stage("a commit deploys the shop", || delivery.deploy("staging"))?;
    let url = &node_url(shop)?;
    // Every stage runs, so that one failure does not hide another.
    let results = poll_during(
        || prometheus.retarget(&scrape_targets(shop)?),
        || {
            [
                stage("nginx", || check_nginx(&cluster)),
                stage("a trace", || check_trace(url)),
                stage("autoscaling", || check_autoscaling(shop, url)),
                stage("a bad version", || delivery.check_rollback(shop)),
                stage("a good version", || delivery.check_promotion(shop)),
                stage("production", || delivery.check_production(shop)),
            ]
        },
    );
    results.into_iter().collect()
}

/// The URL of a WebApp's NodePort Service.
fn node_url(app: &Resource) -> Result<String> {
    let service = app
        .cluster
        .get(&["service", &format!("{}-web", app.name)])?;
    let port = service["spec"]["ports"][0]["nodePort"].as_u64();
    Ok(format!(
        "http://198.18.255.11:{}",
        port.context("no node port")?
    ))
}

/// Sends a GET for each URL of the pattern, each on a new connection. All must succeed.
fn curl(urls: &str) -> Result<String> {
    let mut curl = Command::new("curl");
    curl.args([
        "-fsS",
        "--fail-early",
        "-m",
        "30",
        "--noproxy",
        "*",
        "-H",
        "Connection: close",
        urls,
    ]);
    run(curl)
}

fn scrape_targets(shop: &Resource) -> Result<Value> {
    let pods = shop
        .members()?
        .into_values()
        .filter(|it| !it.address.is_empty());
    let targets = pods.map(|it| {
        json!({
            "targets": [format!("{}:8080", it.address)],
            "labels": { "namespace": shop.cluster.namespace, "pod": it.pod },
        })
    });
    Ok(targets.collect())
}

fn check_nginx(cluster: &Cluster) -> Result<()> {
    images::load_nginx()?;
    cluster.apply(&json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "WebApp", "metadata": { "name": "nginx" },
        "spec": {
            "image": images::NGINX, "port": 80, "replicas": 1, "service": { "type": "NodePort" },
        },
    }))?;
    let nginx = Resource {
        cluster: cluster.clone(),
        kind: "webapp",
        name: "nginx",
    };
    wait("the status says that nginx needs root", || {
        let resource = nginx.resource()?;
        let (_, reason, message) = condition(&resource, "Ready").context("no status")?;
        ensure!(
            reason == "PodNotStarting" && message.contains("podSecurityStandard: baseline"),
            "{message}"
        );
        Ok(Some(()))
    })?;
    nginx.patch(&json!({ "security": { "podSecurityStandard": "baseline" } }))?;
    nginx.wait_ready()?;
    let page = wait("nginx responds", || curl(&node_url(&nginx)?).map(Some))?;
    ensure!(page.contains("Welcome to nginx"), "{page}");
    nginx.delete()
}

fn check_trace(url: &str) -> Result<()> {
    let mut python = Command::new("/usr/bin/python3");
    python
        .args([
            &path("tests/kubernetes/shop/check_trace.py"),
            COLLECTOR,
            url,
        ])
        .env("PYTHONPATH", images::rootfs("python")?.join("packages"))
        .env("no_proxy", "*");
    println!("{}", run(python)?);
    Ok(())
}

fn check_autoscaling(shop: &Resource, url: &str) -> Result<()> {
    let ready = || Ok::<_, anyhow::Error>(shop.resource()?["status"]["readyReplicas"].as_u64());
    let before = ready()?;
    wait("load adds a pod", || {
        curl(&format!("{url}/?[1-1000]"))?;
        Ok((ready()? > before).then_some(()))
    })?;
    println!(
        "{before:?} pods before\n{}",
        shop.cluster.kubectl(&["get", "hpa"])?
    );
    Ok(())
}
