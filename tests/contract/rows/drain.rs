//! A drain leaves a majority of the members on one node.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "drain",
    hosts: &[HostType::Kubernetes],
    // A cordon would disturb parallel scenarios, so CI checks this in their common drain.
    sample: &[],
    exempt: &[("WebApp", "its replicas have no quorum")],
    run: members_are_spread_again,
};

pub const BOUND_VOLUMES: Row = Row {
    name: "drain-bound-volumes",
    run: members_that_cannot_move_restart_once,
    ..ROW
};

const NAME: &str = "drained";
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

fn members_are_spread_again(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let resource = Resource::new(host, kind, NAME);
    let before = drain(resource, |pods| check_annotations(resource, pods))?;
    wait_apart(resource)?;
    ensure!(
        replaced(&before, &pods(resource)?) == 1,
        "one move suffices"
    );
    ensure!(resource.client()?.has("kept")?, "the key is lost");
    Ok(())
}

fn members_that_cannot_move_restart_once(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let resource = Resource::new(host, kind, NAME);
    let before = drain(resource, |pods| {
        pods.iter()
            .try_for_each(|pod| bind_volume(resource.host, pod))
    })?;
    wait("the operator gives up", || {
        resource.expect("Ready", "True")?;
        let (_, message) = resource.expect("Colocated", "True")?;
        ensure!(message.contains("each was restarted once"), "{message}");
        Ok(())
    })?;
    resource.wait_settled()?;
    ensure!(replaced(&before, &pods(resource)?) == 2, "both were tried");
    // A further move would have to be recorded first, with the UID of a newer pod.
    let moves = resource.get()?["status"]["moves"].take();
    let is_first = |it: &Value| before.iter().any(|pod| pod["metadata"]["uid"] == it["uid"]);
    ensure!(
        moves.as_array().is_some_and(|all| all.iter().all(is_first)),
        "{moves}"
    );
    ensure!(resource.client()?.has("kept")?, "the key is lost");
    Ok(())
}

/// Creates the resource, drains a node and uncordons it. Returns the pods after the drain.
fn drain(
    resource: Resource<'_>,
    while_cordoned: impl Fn(&[Value]) -> Result<()>,
) -> Result<Vec<Value>> {
    resource.create(Size::Replicated, &json!({}))?;
    wait_apart(resource)?;
    resource.client()?.write("kept")?;
    let drained = node(&pods(resource)?[0]).to_owned();
    let selector = format!("--pod-selector=app.kubernetes.io/instance={NAME}");
    let drain = [
        "drain",
        &drained,
        &selector,
        "--delete-emptydir-data",
        "--timeout=300s",
    ];
    let result = resource.host.kubectl(&drain).and_then(|_| {
        let message = resource.wait_reason("Colocated", "True", "MajorityOnOneNode")?;
        resource.wait_settled()?;
        let pods = pods(resource)?;
        ensure!(
            message.contains(node(&pods[0])) && message.contains("uncordon"),
            "{message}"
        );
        while_cordoned(&pods)?;
        Ok(pods)
    });
    resource.host.kubectl(&["uncordon", &drained])?;
    result
}

fn check_annotations(resource: Resource<'_>, pods: &[Value]) -> Result<()> {
    let target = format!("{}/{NAME}", resource.kind.name);
    let screen = resource.host.quorate(&["status", &target])?;
    for pod in pods {
        let zone = node(pod).replace("node", "z");
        let line = screen.lines().find(|line| line.starts_with(name(pod)));
        ensure!(
            line.is_some_and(|it| it.contains(node(pod)) && it.contains(&zone)),
            "{screen}"
        );
        let safe = pod["metadata"]["annotations"][SAFE_TO_EVICT].as_str();
        let safe = safe.context("an autoscaler may not evict the pod")?;
        for volume in pod["spec"]["volumes"].as_array().context("no volumes")? {
            let is_listed = safe.split(',').any(|it| volume["name"] == it);
            ensure!(
                is_listed == volume["emptyDir"].is_object(),
                "{volume}: {safe}"
            );
        }
    }
    Ok(())
}

fn bind_volume(host: &Host, pod: &Value) -> Result<()> {
    let claim = host.get("persistentvolumeclaims", &format!("data-{}", name(pod)))?;
    let volume = claim["spec"]["volumeName"].as_str().context("no volume")?;
    let on_node =
        json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": [node(pod)] });
    let required = json!({ "nodeSelectorTerms": [{ "matchExpressions": [on_node] }] });
    let patch = json!({ "spec": { "nodeAffinity": { "required": required } } }).to_string();
    host.kubectl(&["patch", "pv", volume, "-p", &patch])
        .map(drop)
}

fn wait_apart(resource: Resource<'_>) -> Result<()> {
    wait("each member has its own node", || {
        let status = resource.get()?["status"].take();
        let pods = pods(resource)?;
        let nodes: BTreeSet<_> = pods.iter().map(node).collect();
        let is_over = status["moves"].is_null() && resource.expect("Colocated", "True").is_err();
        ensure!(
            nodes.len() == 3 && is_over,
            "{nodes:?} {}",
            status["conditions"]
        );
        Ok(())
    })?;
    resource.wait_settled()
}

fn pods(resource: Resource<'_>) -> Result<Vec<Value>> {
    let members = resource.members()?;
    members
        .iter()
        .map(|it| resource.host.get("pods", &it.name))
        .collect()
}

fn replaced(before: &[Value], after: &[Value]) -> usize {
    let pairs = before.iter().zip(after);
    pairs
        .filter(|(old, new)| old["metadata"]["uid"] != new["metadata"]["uid"])
        .count()
}

fn name(pod: &Value) -> &str {
    pod["metadata"]["name"].as_str().unwrap()
}

fn node(pod: &Value) -> &str {
    pod["spec"]["nodeName"].as_str().unwrap_or_default()
}
