//! Checks the durable marks that the operator writes on claims and in the status. Later reconciles
//! trust them when no member responds, so a wrong one fails at its write, long before it does harm.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use quorate_dry_run::set_of;
use quorate_plan::testing::group::{FakeGroup, Id, parse_id};
use quorate_plan::{FOUNDER, INCARNATION, LEFT, QUARANTINED, REMOVED, ROLLOUT, Voters};
use quorate_statefulset_model::pod_name;
use quorate_wire::{MemberState, Suffrage};
use serde_json::Value;

use super::cluster::{Cluster, NAME, condition_of};
use super::observation::Observation;
use super::rollout::is_bad;

const PEER_ADDRESS: &str = "quorate.dev/peer-address";

/// Whether the identity is in the latest configuration, or in one that an election can restore.
pub(super) fn may_be_member(group: &FakeGroup, id: Id) -> bool {
    let configurations = [group.configuration(), group.configuration_at(group.commit)];
    configurations
        .into_iter()
        .flatten()
        .any(|it| it.member(id).is_some())
}

/// Checks the annotations that are about to be set on a pod's claim.
pub(super) fn check_claim(
    cluster: &Cluster,
    group: &FakeGroup,
    seen: &Observation,
    pod: &str,
    marks: &BTreeMap<String, String>,
) -> Result<()> {
    let is_configured = |id: &str| {
        let mut members = seen.groups().flat_map(|(_, it)| &it.configuration.members);
        members.any(|member| member.id == id && member.name == pod)
    };
    if let Some(id) = marks.get(INCARNATION) {
        ensure!(
            seen.status_as(pod, id).is_some(),
            "{id} is not on that disk"
        );
        if marks.contains_key(FOUNDER) {
            let founder = &seen.resource["status"]["group"]["incarnation"];
            ensure!(founder == id.as_str(), "the founder is {founder}");
        } else {
            ensure!(is_configured(id), "{id} is not in the group");
            let address = marks.get(PEER_ADDRESS);
            let mut members = seen.groups().flat_map(|(_, it)| &it.configuration.members);
            ensure!(
                members.any(|it| it.id == *id && Some(&it.address) == address),
                "the group does not know {id} at {address:?}"
            );
        }
    }
    if let Some(id) = marks.get(REMOVED) {
        ensure!(is_configured(id), "{id} is not that pod's member");
    }
    if let Some(id) = marks.get(LEFT) {
        ensure!(
            !may_be_member(group, parse_id(id)),
            "the removal of {id} is not committed"
        );
    }
    if let Some(id) = marks.get(QUARANTINED) {
        let state = seen.status_as(pod, id).map(|status| status.state);
        ensure!(state == Some(MemberState::Damaged), "{id} is not damaged");
        let earlier = cluster.mark(pod, QUARANTINED);
        ensure!(
            earlier.is_none_or(|it| it == id.as_str()),
            "the disk has damaged data before"
        );
    }
    Ok(())
}

/// Checks a status that is about to replace the observed one.
pub(super) fn check_status(
    cluster: &Cluster,
    group: &FakeGroup,
    seen: &Observation,
    new: &Value,
) -> Result<()> {
    let old = &seen.resource["status"];
    ensure!(
        new["observedGeneration"] == cluster.api.generation(),
        "the status has another generation than its spec"
    );
    check_members(seen, &new["members"]).context("status.members")?;
    check_bootstrap(group, &old["group"], &new["group"]).context("status.group")?;
    let founder = &new["group"];
    if founder["asked"] == false && *founder != old["group"] {
        check_all_empty(cluster, seen).context("status.group")?;
    }
    check_progress(&seen.resource, &new["rollout"]).context("status.rollout")?;
    if new["stable"] != old["stable"] {
        check_release(cluster, seen, &new["stable"]["image"]).context("status.stable")?;
        // A phase of a TLS change ends on the pods' readiness, which implies a caught-up voter.
        if old["tls"]["phase"].is_null() {
            check_voters(cluster, seen).context("status.stable")?;
        }
    }
    // A resource that is Ready stays so while the operator confirms a symptom.
    if condition_of(new, "Ready")["status"] == "True" && condition_of(new, "Unconfirmed").is_null()
    {
        check_release(cluster, seen, &seen.resource["spec"]["image"]).context("Ready")?;
        check_voters(cluster, seen).context("Ready")?;
    }
    Ok(())
}

/// A member is listed as ready only on a recent report of its current pod.
fn check_members(seen: &Observation, members: &Value) -> Result<()> {
    for member in members.as_array().into_iter().flatten() {
        let pod = member["name"].as_str().context("a member has no name")?;
        ensure!(
            member["ready"] != true || seen.status(pod).is_some_and(|it| it.ready),
            "{pod} has not reported that it is ready"
        );
    }
    Ok(())
}

fn check_bootstrap(group: &FakeGroup, old: &Value, new: &Value) -> Result<()> {
    if new["formed"] == true {
        ensure!(group.configuration().is_some(), "no group is formed");
    } else {
        ensure!(old["formed"] != true, "the group is forgotten");
    }
    if old["asked"] == true {
        let is_kept = new["asked"] == true && new["incarnation"] == old["incarnation"];
        ensure!(is_kept, "the bootstrap request to {old} is forgotten");
    }
    Ok(())
}

/// A founder is chosen and asked only while every future voter reports an empty disk.
pub(super) fn check_all_empty(cluster: &Cluster, seen: &Observation) -> Result<()> {
    let example = cluster.user.example;
    let size = seen.resource["spec"][example.pools[0].field].as_i64();
    let size = i32::try_from(size.context("the spec has no size")?)?;
    let size = size + i32::from(seen.resource["spec"]["mode"] == "Replicated");
    let voters = match example.voters {
        Some(Voters::First(voters)) => voters.min(size),
        _ => size,
    };
    let set = cluster.kind.set_names(NAME).swap_remove(0);
    for pod in (0..voters).map(|ordinal| pod_name(&set, ordinal)) {
        let state = seen.status(&pod).map(|status| status.state);
        ensure!(
            state == Some(MemberState::Empty),
            "the disk of {pod} may hold a group"
        );
    }
    Ok(())
}

/// The members must all run this image, and serve.
fn check_release(cluster: &Cluster, seen: &Observation, image: &Value) -> Result<()> {
    for (set, wanted) in cluster
        .kind
        .set_names(NAME)
        .iter()
        .zip(&cluster.user.members)
    {
        let ready = seen
            .pods
            .iter()
            .filter(|(name, pod)| set_of(name) == set && pod.is_ready);
        ensure!(
            ready.count() >= *wanted as usize,
            "fewer than {wanted} pods of {set} are ready"
        );
        for name in (0..*wanted).map(|ordinal| pod_name(set, ordinal)) {
            let pod = seen.pods.get(&name);
            ensure!(
                pod.is_none_or(|pod| *image == pod.image),
                "{name} does not run {image}"
            );
        }
    }
    Ok(())
}

/// All members of the group must be ready voters that are caught up.
fn check_voters(cluster: &Cluster, seen: &Observation) -> Result<()> {
    if cluster.user.example.voters.is_some() {
        for member in &seen.settled_leader()?.1.members {
            let is_ready = seen
                .status_as(&member.name, &member.id)
                .is_some_and(|it| it.ready);
            let votes = member.suffrage == Suffrage::Voter && member.caught_up == Some(true);
            ensure!(is_ready && votes, "{} is not a healthy voter", member.name);
        }
    }
    Ok(())
}

/// The first step of a canary ends only with its analysis, and with the approval that it needs.
fn check_progress(resource: &Value, rollout: &Value) -> Result<()> {
    let old = &resource["status"]["rollout"]["progress"];
    let new = &rollout["progress"];
    if new["step"].as_i64().is_none_or(|step| step == 0) || new["phase"] == "RolledBack" {
        return Ok(());
    }
    let image = rollout["target"]["image"]
        .as_str()
        .context("it has no target")?;
    let is_same = old["template"] == new["template"]
        && resource["status"]["rollout"]["target"] == rollout["target"];
    ensure!(is_same, "{image} inherits the progress of another revision");
    if old["step"].as_i64().is_some_and(|step| step > 0) {
        return Ok(());
    }
    ensure!(
        !is_bad(image.trim_start_matches("member:")),
        "{image} passes its analysis"
    );
    if old["phase"] == "Paused" {
        let approval = format!(
            "promote {}",
            old["since"].as_str().context("it has no time")?
        );
        ensure!(
            resource["metadata"]["annotations"][ROLLOUT] == approval,
            "a pause ends without its approval"
        );
    } else {
        ensure!(old["phase"] == "Analysing", "the analysis is skipped");
        ensure!(
            resource["spec"]["rollout"]["steps"][0]["pause"] != true,
            "the pause is skipped"
        );
    }
    Ok(())
}
