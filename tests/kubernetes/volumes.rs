//! Kubernetes tests: the volumes of a running Raft group are expanded, or lost.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use quorate_testkit::Load;
use serde_json::{Value, json};

use crate::cluster::wait;
use crate::install::Tier;
use crate::raft_fixture::{RaftFixture, kill_operators};

/// The cluster's default storage class.
const CLASS: &str = "quorate";

/// If the class does not allow expansion, the status shows the API server's error. Otherwise the claims grow, and then the
/// StatefulSet is recreated without restarting pods. The leading operator is killed meanwhile.
pub fn volumes_grow(demo: &RaftFixture, load: &Load, tier: Tier) -> Result<()> {
    let before = demo.members()?;
    let first = before.keys().next().context("no member")?.clone();
    let set = demo
        .cluster
        .get(&["statefulset", &demo.stateful_set_name()])?;
    demo.measure_fault(
        load,
        &format!("volumes grown, {} operator kills", tier.kills()),
        || {
            allow_expansion(demo, false)?;
            demo.patch(&json!({ "storage": { "size": "12Gi" } }))?;
            println!(
                "{}",
                demo.wait_degraded("RequestDenied", &claim_of(&first))?
            );
            let table = demo.cluster.kubectl(&["get", "raftcluster", demo.name])?;
            ensure!(table.contains("RequestDenied"), "{table}");
            allow_expansion(demo, true)?;
            kill_operators(demo, tier.kills())?;
            wait("the StatefulSet is recreated with the new size", || {
                let now = demo
                    .cluster
                    .get(&["statefulset", &demo.stateful_set_name()])?;
                let template = &now["spec"]["volumeClaimTemplates"][0]["spec"];
                ensure!(
                    template["resources"]["requests"]["storage"] == "12Gi",
                    "{template}"
                );
                Ok((now["metadata"]["uid"] != set["metadata"]["uid"]).then_some(()))
            })?;
            demo.wait_ready()
        },
    )?;
    let sizes = sizes(demo)?;
    let grown = before
        .keys()
        .all(|pod| sizes.get(&claim_of(pod)).is_some_and(|size| size == "12Gi"));
    ensure!(grown, "{sizes:?}");
    let after = demo.members()?;
    ensure!(before == after, "pods were touched: {before:?} {after:?}");
    wait("the pods belong to the new StatefulSet alone", || {
        let pods = demo.cluster.get(&["pods", "-l", &demo.selector()])?;
        let mut pods = pods["items"].as_array().context("no items")?.iter();
        let adopted = pods.all(|pod| {
            let owners = pod["metadata"]["ownerReferences"].as_array();
            let kinds = owners.into_iter().flatten().map(|owner| &owner["kind"]);
            kinds.eq(["StatefulSet"])
        });
        Ok(adopted.then_some(()))
    })
}

/// Sets whether the default class allows volume expansion.
fn allow_expansion(demo: &RaftFixture, allows: bool) -> Result<()> {
    let patch = json!({ "allowVolumeExpansion": allows }).to_string();
    let patched = ["patch", "storageclass", CLASS, "--type=merge", "-p", &patch];
    demo.cluster.kubectl(&patched).map(drop)
}

/// The capacity of each claim.
fn sizes(demo: &RaftFixture) -> Result<BTreeMap<String, String>> {
    let claims = demo.cluster.get(&["pvc", "-l", &demo.selector()])?;
    let claims = claims["items"].as_array().context("no items")?.iter();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Ok(claims
        .map(|claim| {
            (
                text(&claim["metadata"]["name"]),
                text(&claim["status"]["capacity"]["storage"]),
            )
        })
        .collect())
}

/// Deletes a claim and its volume. The member returns with a new identity.
pub fn lose_volume_while_killing_operators(
    demo: &RaftFixture,
    load: &Load,
    tier: Tier,
) -> Result<()> {
    let leader = demo.leader()?;
    let before = demo.identities()?;
    let victim = before
        .keys()
        .find(|name| **name != leader)
        .context("no follower")?;
    let fault = &format!("a follower's volume lost, {} operator kills", tier.kills());
    demo.measure_fault(load, fault, || {
        let claim = claim_of(victim);
        demo.cluster
            .kubectl(&["delete", "pvc", &claim, "--wait=false"])?;
        demo.cluster
            .kubectl(&["delete", "pod", victim, "--wait=false"])?;
        kill_operators(demo, tier.kills())?;
        wait("another identity", || {
            let now = demo.identities()?;
            Ok(now
                .get(victim)
                .is_some_and(|id| !id.is_empty() && *id != before[victim])
                .then_some(()))
        })?;
        demo.wait_ready()
    })?;
    Ok(())
}

fn claim_of(pod: &str) -> String {
    format!("data-{pod}")
}
