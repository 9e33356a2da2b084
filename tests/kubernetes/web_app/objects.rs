//! The objects of a WebApp follow its spec, and its status explains failing pods.

use anyhow::{Result, ensure};
use serde_json::json;

use super::fixture::{
    IMAGE, check_no_drift, create, exec, wait_for_degraded, wait_for_new_pods, wait_for_reason,
};
use crate::cluster::{Cluster, go_module, run, wait};
use crate::resource::Resource;

const OPTIONAL: &str = "hpa,ingress,httproute,servicemonitor,networkpolicy";

pub fn install_gateway_api(cluster: &Cluster) -> Result<()> {
    let folder = go_module("sigs.k8s.io/gateway-api@v1.7.1")?;
    let file = format!("{folder}/config/crd/standard/gateway.networking.k8s.io_httproutes.yaml");
    cluster
        .kubectl(&["apply", "--server-side", "-f", &file])
        .map(drop)
}

pub fn check_objects(cluster: &Cluster) -> Result<()> {
    let spec = json!({
        "replicas": 2, "monitoring": {},
        "readinessProbe": { "httpGet": { "path": "/" }, "periodSeconds": 2 },
        "ingress": { "host": "shop.example.com", "tlsSecretName": "shop" },
        "httpRoute": { "parentRefs": [{ "name": "public" }] },
    });
    let app = create(cluster, "full", spec)?;
    app.wait_ready()?;
    check_refused_route(&app)?;
    let replicas =
        || anyhow::Ok(cluster.get(&["deployment", "full-web"])?["spec"]["replicas"].take());
    let wait_replicas = |count: i32| {
        wait(&format!("{count} replicas"), || {
            Ok((replicas()? == count).then_some(()))
        })
    };
    let wait_optional = |count: usize| {
        wait(&format!("{count} optional objects"), || {
            let names = cluster.kubectl(&["get", OPTIONAL, "-oname", "-l", &app.selector()])?;
            ensure!(names.lines().count() == count, "{names}");
            Ok(Some(()))
        })
    };

    let target = json!({ "type": "AverageValue", "averageValue": "100" });
    let metric =
        json!({ "type": "Pods", "pods": { "metric": { "name": "requests" }, "target": target } });
    app.patch(&json!({ "autoscaling": { "minReplicas": 1, "metrics": [metric] } }))?;
    app.wait_ready()?;
    wait_optional(5)?;
    assert_eq!(replicas()?, 2, "enabling the autoscaler keeps the count");
    // The autoscaler enforces its minimum without any metric.
    app.patch(&json!({ "autoscaling": { "minReplicas": 3 } }))?;
    wait_replicas(3)?;
    app.patch(&json!({ "autoscaling": { "minReplicas": 1 } }))?;
    wait_for_new_pods(&app, || {
        run(cluster.quorate(&["rollout", "restart", "webapp/full"])).map(drop)
    })?;
    assert_eq!(replicas()?, 3, "an update keeps the autoscaler's count");
    for (count, optional) in [(0, 4), (2, 5)] {
        cluster.kubectl(&["scale", "webapp/full", &format!("--replicas={count}")])?;
        wait_replicas(count)?;
        wait_optional(optional)?;
        app.wait_ready()?;
    }
    check_no_drift(&app)?;

    cluster.kubectl(&["delete", OPTIONAL, "--wait=false", "-l", &app.selector()])?;
    wait_optional(5)?;
    app.patch(&json!({
        "replicas": 1, "autoscaling": null, "monitoring": null, "ingress": null, "httpRoute": null,
        "security": { "networkPolicy": "none" },
    }))?;
    wait_optional(0)?;
    wait_replicas(1)?;
    for _ in 0..3 {
        cluster.kubectl(&["scale", "deployment/full-web", "--replicas=2"])?;
        wait_replicas(1)?;
    }
    wait_for_degraded(&app, "RepeatedDrift", "kubectl keeps changing Deployment")?;
    ensure!(check_no_drift(&app).is_err(), "drift was not reported");
    app.delete()?;
    app.wait_gone()
}

/// Writes the route's status as a gateway's controller would.
fn check_refused_route(app: &Resource) -> Result<()> {
    let set_accepted = |status: &str| {
        let condition = json!({
            "type": "Accepted", "status": status, "reason": "NotAllowedByListeners", "message": "",
            "lastTransitionTime": "2020-01-01T00:00:00Z",
        });
        let parent = json!({
            "parentRef": { "name": "public" }, "controllerName": "example.com/gateway",
            "conditions": [condition],
        });
        let patch = json!({ "status": { "parents": [parent] } }).to_string();
        let command = [
            "patch",
            "httproute/full-web",
            "--subresource=status",
            "--type=merge",
            "-p",
            &patch,
        ];
        app.cluster.kubectl(&command)
    };
    set_accepted("False")?;
    wait_for_degraded(app, "RouteRefused", "NotAllowedByListeners")?;
    set_accepted("True")?;
    wait_for_degraded(app, "Healthy", "")
}

pub fn check_failures(cluster: &Cluster) -> Result<()> {
    let store = |token: &str| {
        let metadata = json!({ "name": "token" });
        cluster.apply(&json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "TOKEN": token } }))
    };
    let spec = json!({
        "envFrom": [{ "secretRef": { "name": "token" } }],
        "security": { "podSecurityStandard": "baseline" },
    });
    let app = create(cluster, "broken", spec)?;
    wait_for_reason(&app, "DependencyUnavailable", "secrets/token")?;
    store("first")?;
    wait_for_reason(&app, "PodDenied", "violates PodSecurity")?;
    app.patch(&json!({ "security": null, "image": "quorate.local/missing:1" }))?;
    wait_for_reason(&app, "PodNotStarting", "ImagePull")?;
    app.patch(&json!({ "image": IMAGE }))?;
    app.wait_ready()?;
    wait_for_new_pods(&app, || store("second"))?;
    assert_eq!(exec(&app, "echo $TOKEN")?, "second\n");
    app.patch(&json!({ "command": ["sh", "-c", "echo no database; exit 3"] }))?;
    wait_for_reason(&app, "PodNotStarting", "(exit code 3): no database")?;
    run(cluster.quorate(&["rollout", "undo", "webapp/broken"]))?;
    run(cluster.quorate(&["rollout", "status", "webapp/broken", "--timeout=180s"]))?;
    app.delete()
}
