//! The resource is deleted with `--cascade=orphan`, and applied again.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use quorate_plan::ADOPT_CLAIMS;
use serde_json::{Value, json};

use crate::contract::{Host, HostType, Kind, Resource, Row, Size, wait};

pub const ROW: Row = Row {
    name: "orphan",
    hosts: &[HostType::Kubernetes],
    sample: &["RateLimiter"],
    exempt: &[],
    run,
};

const NAME: &str = "orphaned";
const OWNED_TYPES: &str = "sts,deploy,svc,cm,secret,sa,netpol,pdb,pvc";

fn run(host: &mut Host, kind: &'static Kind) -> Result<()> {
    let resource = Resource::new(host, kind, NAME);
    let spec = json!({});
    resource.create(Size::Replicated, &spec)?;
    // It keeps the first CA and password.
    let client = resource.client()?;
    if kind.data.is_some() {
        client.write("kept")?;
    }
    let before = snapshot(resource)?;
    let check_adopted = || {
        resource.wait_settled()?;
        wait("it owns the same objects and containers", || {
            let now = snapshot(resource)?;
            let changed = Vec::from_iter(now.symmetric_difference(&before));
            ensure!(changed.is_empty(), "{changed:?}");
            resource.expect("Degraded", "False")
        })?;
        let drift = resource
            .events()?
            .into_iter()
            .find(|it| it["reason"] == "DriftRepaired");
        ensure!(drift.is_none(), "{drift:?}");
        client.ping()
    };

    orphan(resource)?;
    resource.apply(Size::Replicated, &spec)?;
    let message = resource.wait_reason("Degraded", "True", "ForeignObject")?;
    ensure!(message.contains(ADOPT_CLAIMS), "{message}");
    ensure!(
        owned(resource)?.is_disjoint(&before),
        "it adopted without consent"
    );
    resource.annotate(ADOPT_CLAIMS, "true")?;
    check_adopted()?;

    // The labels now hold the UID of neither the deleted resource nor the new one.
    orphan(resource)?;
    let mut manifest = resource.manifest(Size::Replicated, &spec);
    manifest["metadata"]["annotations"][ADOPT_CLAIMS] = json!("true");
    host.apply(&manifest)?;
    check_adopted()?;

    if kind.data.is_some() {
        replace_volume(resource)?;
        wait("the key is read", || client.has("kept"))?
            .then_some(())
            .context("the key is lost")?;
        client.write("new")?;
    }
    Ok(())
}

fn orphan(resource: Resource<'_>) -> Result<()> {
    let delete = [
        "delete",
        resource.kind.name,
        NAME,
        "--cascade=orphan",
        "--timeout=300s",
    ];
    resource.host.kubectl(&delete).map(drop)
}

/// A new claim gets the earlier UID from the claim template, and must not count as foreign.
fn replace_volume(resource: Resource<'_>) -> Result<()> {
    let pod = resource.members()?.pop().context("no member")?.name;
    let targets = [format!("pvc/data-{pod}"), format!("pod/{pod}")];
    resource
        .host
        .kubectl(&["delete", &targets[0], &targets[1], "--timeout=300s"])?;
    resource.wait_settled()
}

fn owned(resource: Resource<'_>) -> Result<BTreeSet<String>> {
    let owner = resource.get()?["metadata"]["uid"].take();
    let list: Value =
        serde_json::from_str(&resource.host.kubectl(&["get", OWNED_TYPES, "-ojson"])?)?;
    let objects = list["items"].as_array().context("no items")?.iter();
    Ok(objects
        .filter(|it| it["metadata"]["ownerReferences"][0]["uid"] == owner)
        .map(|it| {
            format!(
                "{} {} {}",
                it["kind"], it["metadata"]["name"], it["metadata"]["uid"]
            )
        })
        .collect())
}

fn snapshot(resource: Resource<'_>) -> Result<BTreeSet<String>> {
    let mut found = owned(resource)?;
    for pod in resource.pods()? {
        let container = &pod["status"]["containerStatuses"][0]["containerID"];
        found.insert(format!("{} {container}", pod["metadata"]["name"]));
    }
    Ok(found)
}
