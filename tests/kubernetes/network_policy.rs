//! Kubernetes test: the generated NetworkPolicy follows `spec.networkPolicy`. The module `network` sends packets.

use anyhow::{Result, ensure};
use quorate_testkit::condition;
use serde_json::{Value, json};

use crate::cluster::wait;
use crate::resource::Resource;

/// Narrows, omits, disables and enables the policy `name` of a Ready resource.
pub fn check(resource: &Resource, name: &str) -> Result<()> {
    let cluster = &resource.cluster;
    let policy = || {
        let policies = cluster.items(&["networkpolicies"], &resource.selector())?;
        anyhow::Ok(policies[0]["spec"].clone())
    };
    let change = |what: &str, settings: Value, is_done: &dyn Fn(&Value) -> bool| {
        resource.patch(&json!({ "networkPolicy": settings }))?;
        wait(what, || Ok(is_done(&policy()?).then_some(())))
    };
    let default = policy()?;
    ensure!(default["policyTypes"] == json!(["Ingress"]), "{default}");

    let app = json!({ "podSelector": { "matchLabels": { "app": "web" } } });
    let egress =
        json!({ "to": [{ "ipBlock": { "cidr": "192.0.2.0/24" } }], "ports": [{ "port": 443 }] });
    change(
        "the policy is narrowed",
        json!({ "clients": [app], "egress": [egress] }),
        &|spec| spec["ingress"][0]["from"][1] == app && spec["egress"][2]["to"] == egress["to"],
    )?;
    resource.patch(&json!({ "networkPolicy": null }))?;
    wait("the edit is held", || {
        let held = resource.resource()?;
        let is_held = condition(&held, "Stalled").is_some_and(|it| it.1 == "ConsentRequired");
        Ok(is_held.then_some(()))
    })?;
    ensure!(
        policy()?["ingress"][0]["from"][1] == app,
        "an omitted field opened the policy"
    );
    change(
        "the policy is deleted",
        json!({ "enabled": false }),
        &Value::is_null,
    )?;
    wait("the status records the spec", || {
        let stable = resource.resource()?["status"]["internal"]["stableSpec"].take();
        let stable: Value = serde_json::from_str(stable.as_str().unwrap_or_default())?;
        Ok((stable["networkPolicy"]["enabled"] == false).then_some(()))
    })?;
    change("the policy is back", Value::Null, &|spec| *spec == default)?;
    let events = cluster.kubectl(&["get", "events"])?;
    ensure!(
        !events.contains(&format!("NetworkPolicy {name} was")),
        "reported as drift: {events}"
    );
    Ok(())
}
