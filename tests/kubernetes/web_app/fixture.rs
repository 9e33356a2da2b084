//! A WebApp that runs `server.sh`.

use anyhow::{Context, Result, ensure};
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::cluster::{Cluster, load_image, wait};
use crate::resource::Resource;

pub const IMAGE: &str = "quorate.local/web-app:1";

pub fn load_server_image() -> Result<()> {
    load_image(&[
        "--tag",
        IMAGE,
        "--alone",
        "--bin",
        "quorate-cache=/usr/bin/redis-cli",
    ])
}

/// Applies it with these further fields.
pub fn create(cluster: &Cluster, name: &'static str, fields: Value) -> Result<Resource> {
    let mut spec = json!({
        "image": IMAGE, "command": ["sh", "-c", include_str!("server.sh")], "replicas": 1,
        "volumes": [{ "mountPath": "/site" }],
        "resources": { "requests": { "cpu": "10m" } },
        "pods": { "terminationGracePeriodSeconds": 1 },
    });
    for (field, value) in fields.as_object().into_iter().flatten() {
        spec[field] = value.clone();
    }
    let metadata = json!({ "name": name });
    cluster.apply(&json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "WebApp", "metadata": metadata, "spec": spec }))?;
    Ok(Resource {
        cluster: cluster.clone(),
        kind: "webapp",
        name,
    })
}

/// Runs a shell command in one of its pods.
pub fn exec(app: &Resource, script: &str) -> Result<String> {
    let (pod, _) = app.members()?.pop_first().context("no pod")?;
    app.cluster
        .kubectl(&["exec", &pod, "--", "sh", "-c", script])
}

/// Makes a change, and waits until it has replaced every pod.
pub fn wait_for_new_pods(app: &Resource, change: impl FnOnce() -> Result<()>) -> Result<()> {
    let old = app.members()?;
    change()?;
    wait(&format!("the old pods of {} are gone", app.name), || {
        let pods = app.cluster.items(&["pods"], &app.selector())?.to_string();
        ensure!(
            !old.keys().any(|pod| pods.contains(pod)),
            "{:?}",
            condition(&app.resource()?, "Ready")
        );
        Ok(Some(()))
    })?;
    app.wait_ready()
}

/// Waits until `Ready` has this reason, and this text in its message.
pub fn wait_for_reason(app: &Resource, reason: &str, text: &str) -> Result<()> {
    wait_for_condition(app, "Ready", reason, text)
}

/// Like [`wait_for_reason`], for `Degraded`.
pub fn wait_for_degraded(app: &Resource, reason: &str, text: &str) -> Result<()> {
    wait_for_condition(app, "Degraded", reason, text)
}

fn wait_for_condition(app: &Resource, type_: &str, reason: &str, text: &str) -> Result<()> {
    wait(&format!("{} reports {reason}", app.name), || {
        let resource = app.resource()?;
        let found = condition(&resource, type_).context("no condition")?;
        ensure!(found.1 == reason && found.2.contains(text), "{found:?}");
        println!("{}", found.2);
        Ok(Some(()))
    })
}

/// Fails if the operator has reverted another controller's change.
pub fn check_no_drift(app: &Resource) -> Result<()> {
    let fields = format!(
        "--field-selector=reason=DriftRepaired,involvedObject.name={}",
        app.name
    );
    let events = app
        .cluster
        .kubectl(&["get", "events", "--ignore-not-found", &fields])?;
    ensure!(events.is_empty(), "{events}");
    Ok(())
}
