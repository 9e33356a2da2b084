//! Kubernetes tests of WebApp. The fast tier runs [`check`], and the soak runs all.

mod decisions;
mod fixture;
mod objects;
mod rollouts;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Credentials;
use serde_json::json;

use crate::analyses::{build_argo_rollouts, install_argo_rollouts};
use crate::cluster::{Cluster, RunningCluster, lock_machine, run};
use crate::install::{install_crds, install_operator_chart};
use crate::monitoring::install_prometheus_crds;
use crate::resource::Resource;
use crate::service_load::fails_no_request;
use crate::stages::{in_parallel, stage};
use fixture::{create, exec, load_server_image, wait_for_new_pods};

/// The namespace of [`check`].
pub const NAMESPACE: &str = "web-app";

/// A WebApp reaches its Cache with TLS and a password. A changed ConfigMap rolls its pods, and no
/// request fails meanwhile.
pub fn check(cluster: &Cluster) -> Result<()> {
    load_server_image()?;
    let cluster = cluster.create_namespace(NAMESPACE)?;
    let greet = |text: &str| {
        let metadata = json!({ "name": "settings" });
        cluster.apply(&json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "GREETING": text } }))
    };
    greet("hello")?;
    cluster.kubectl(&[
        "create",
        "secret",
        "generic",
        "auth",
        "--from-literal=password=p@ss/w:rd",
    ])?;
    let spec = json!({
        "replicas": 2,
        "uses": [{ "kind": "Cache", "name": "sessions" }],
        "envFrom": [{ "configMapRef": { "name": "settings" } }],
        "security": { "networkPolicy": "strict", "podSecurityStandard": "restricted" },
    });
    let app = create(&cluster, "shop", spec)?;
    let cache = Resource {
        cluster: cluster.clone(),
        kind: "cache",
        name: "sessions",
    };
    let spec = json!({
        "memory": "64Mi", "resources": { "requests": { "cpu": "10m" } },
        "auth": { "secretName": "auth" },
    });
    let cache = cache.create_from_example("examples/cache.yaml", spec)?;
    app.wait_ready()?;
    let visit = || exec(&app, "wget -qO- http://127.0.0.1:8080/cgi-bin/visit");
    assert_eq!(visit()?, "hello 1\n");
    assert_eq!(
        exec(&app, "cat $SERVICE_BINDING_ROOT/cache-sessions/type")?,
        "redis"
    );

    let published = cache.resource()?["status"]["binding"]["name"].take();
    let published = cluster.get(&["secret", published.as_str().context("no binding")?])?;
    ensure!(published["data"] == cluster.get(&["secret", "shop-web.sessions-che"])?["data"]);
    let status = run(cluster.quorate(&["status", "webapp/shop"]))?;
    ensure!(
        status.contains("2 of 2 pods are ready") && !status.contains("NOT REACHED"),
        "{status}"
    );

    fails_no_request(
        &cluster,
        "shop-web",
        &Credentials::default(),
        &[("/?[1-10]", &[])],
        || wait_for_new_pods(&app, || greet("welcome")),
    )?;
    assert_eq!(visit()?, "welcome 2\n");
    app.delete()?;
    cache.delete()
}

#[test]
#[ignore = "builds Argo Rollouts: make soak PART=gitops/web-app"]
fn objects_autoscaling_and_rollouts() -> Result<()> {
    let _lock = lock_machine();
    build_argo_rollouts()?;
    let cluster = RunningCluster::up()?;
    install_crds(&cluster)?;
    install_prometheus_crds(&cluster)?;
    objects::install_gateway_api(&cluster)?;
    install_argo_rollouts()?;
    install_operator_chart(&cluster)?;
    stage("a WebApp uses a Cache", || check(&cluster))?;
    let apps = &cluster.create_namespace("apps")?;
    in_parallel(vec![
        ("objects", Box::new(|| objects::check_objects(apps))),
        ("failures", Box::new(|| objects::check_failures(apps))),
        ("rollouts", Box::new(|| rollouts::check(apps))),
    ])
}
