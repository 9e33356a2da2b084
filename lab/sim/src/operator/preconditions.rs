//! Checks the preconditions of each action when the operator takes it, even if the action is then
//! lost or refused. The member models check what it does to the quorum.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_dry_run::set_of;
use quorate_plan::testing::group::FakeGroup;
use quorate_plan::{Action, INCARNATION, LEFT, QUARANTINED, REMOVED};
use quorate_statefulset_model::{is_synced, pod_name};
use quorate_wire::{ConfiguredMember, GroupRequest, MemberState, Suffrage};

use super::cluster::{Cluster, has_same_template, partition, replicas};
use super::marks::{check_all_empty, check_claim};
use super::observation::Observation;

fn check_may_act(seen: &Observation) -> Result<()> {
    ensure!(
        seen.resource["spec"]["paused"] != true,
        "the resource is paused"
    );
    ensure!(
        seen.resource["metadata"]["deletionTimestamp"].is_null(),
        "the resource is being deleted"
    );
    ensure!(
        !seen.lacks_own_write,
        "the operator has not observed its own write"
    );
    Ok(())
}

pub(super) fn check_action(
    cluster: &Cluster,
    group: &FakeGroup,
    seen: &Observation,
    action: &Action,
) -> Result<()> {
    // An overlap also ends while the resource is paused.
    if matches!(action, Action::DeleteObject { name, .. } if name.ends_with("-overlap")) {
        return Ok(());
    }
    check_may_act(seen)?;
    let storage = &seen.resource["spec"]["storage"];
    match action {
        Action::MarkClaim {
            name,
            uid,
            annotations,
            owned,
        } => {
            let policy = storage["retention"]["whenDeleted"].as_str();
            ensure!(
                policy.is_none_or(|it| *owned == (it == "Delete")),
                "the retention policy is {policy:?}"
            );
            if cluster.has_claim(name, uid) {
                check_claim(
                    cluster,
                    group,
                    seen,
                    name.trim_start_matches("data-"),
                    annotations,
                )?;
            }
        }
        Action::GrowClaim { size, .. } => {
            ensure!(storage["size"] == *size, "the spec has another size")
        }
        Action::DeleteClaim { name, .. } => {
            let pod = name.trim_start_matches("data-");
            let state = seen.status(pod).map(|status| status.state);
            let is_useless = matches!(state, Some(MemberState::Damaged | MemberState::Empty));
            ensure!(
                is_useless || seen.is_rebuilding() || !seen.pods.contains_key(pod),
                "{pod} may still use its data"
            );
        }
        Action::DeletePod { name, .. } => check_restart(seen, name)?,
        Action::AdminRequest { pod, request, .. } => {
            if let Some(request) = GroupRequest::parse(&request.path, &request.body) {
                check_request(cluster, seen, pod, request)?;
            }
        }
        Action::LabelClaim { .. }
        | Action::OwnPod { .. }
        | Action::OrphanSet { .. }
        | Action::PatchRolloutStatus { .. }
        | Action::DeleteObject { .. } => {}
    }
    Ok(())
}

fn check_request(
    cluster: &Cluster,
    seen: &Observation,
    pod: &str,
    request: GroupRequest,
) -> Result<()> {
    let status = &seen.resource["status"];
    match request {
        GroupRequest::Bootstrap(founder) => {
            let is_recorded = status["group"]["asked"] == true
                && status["group"]["incarnation"] == founder.incarnation;
            ensure!(is_recorded, "the status does not record the request");
            check_marked(cluster, pod, INCARNATION, &founder.incarnation)?;
            ensure!(seen.groups().next().is_none(), "a member is in a group");
            check_all_empty(cluster, seen)?;
        }
        GroupRequest::Quarantine(target) => {
            seen.settled_leader()?;
            check_marked(cluster, pod, QUARANTINED, &target.incarnation)?;
        }
        GroupRequest::AddLearner(add) => {
            for member in members_to_change(seen, pod, add.configuration_index)? {
                ensure!(
                    member.name != add.name,
                    "the pod's old identity is still a member"
                );
                ensure!(
                    member.suffrage == Suffrage::Voter,
                    "{} is still joining",
                    member.name
                );
            }
            let state = seen.status_as(&add.name, &add.id).map(|it| it.state);
            ensure!(state == Some(MemberState::Empty), "its disk is not empty");
        }
        GroupRequest::Promote { id, change } => {
            let members = members_to_change(seen, pod, change.configuration_index)?;
            check_caught_up(seen, members, &id)?;
        }
        GroupRequest::Remove { id, change } => {
            let members = members_to_change(seen, pod, change.configuration_index)?;
            let member = members
                .iter()
                .find(|it| it.id == id)
                .context("it is no member")?;
            if let Some(own) = seen.status_as(&member.name, &id) {
                ensure!(member.name != pod, "it leads");
                ensure!(
                    member.suffrage == Suffrage::Learner || own.restart_blockers.is_empty(),
                    "it reports a restart blocker"
                );
                check_marked(cluster, &member.name, REMOVED, &id)?;
            }
        }
        GroupRequest::TransferLeader(transfer) => {
            let (_, group) = seen
                .groups()
                .find(|(name, _)| *name == pod)
                .context("the receiver is in no group")?;
            if let Some(to) = &transfer.to {
                check_caught_up(seen, &group.configuration.members, to)?;
            }
        }
        GroupRequest::RaiseLevel(raise) => {
            let set = set_of(pod);
            for name in (0..seen.replicas[set]).map(|ordinal| pod_name(set, ordinal)) {
                let supports = seen
                    .status(&name)
                    .is_some_and(|it| it.feature_level >= raise.level);
                ensure!(supports, "{name} may not support it");
                let stable = &status["stable"]["image"];
                ensure!(
                    stable.is_null() || *stable == seen.pods[&name].image,
                    "{name} may be rolled back to {stable}"
                );
            }
        }
    }
    Ok(())
}

/// The members of the configuration that a request changes.
fn members_to_change<'o>(
    seen: &'o Observation,
    receiver: &str,
    index: u64,
) -> Result<&'o [ConfiguredMember]> {
    let (leader, configuration) = seen.settled_leader()?;
    ensure!(
        leader == receiver && configuration.index == index,
        "{leader} leads configuration {}",
        configuration.index
    );
    Ok(&configuration.members)
}

fn check_caught_up(seen: &Observation, members: &[ConfiguredMember], id: &str) -> Result<()> {
    let member = members
        .iter()
        .find(|it| it.id == id)
        .context("it is no member")?;
    let runs = seen
        .status_as(&member.name, id)
        .is_some_and(|it| it.state == MemberState::Running);
    ensure!(
        runs && member.caught_up == Some(true),
        "{} does not hold the log",
        member.name
    );
    Ok(())
}

/// A mark must be stored before the step that it records. A claim that was lost meanwhile needs none.
fn check_marked(cluster: &Cluster, pod: &str, key: &str, id: &str) -> Result<()> {
    let claim = cluster.api.claims.get(&format!("data-{pod}"));
    let is_lost = claim.is_none_or(|claim| claim.metadata.deletion_timestamp.is_some())
        || !cluster.processes.contains_key(pod);
    ensure!(
        is_lost || cluster.mark(pod, key) == Some(id),
        "the claim of {pod} lacks {key}"
    );
    Ok(())
}

/// A voter that serves restarts only as a follower of a settled group, unless it is the only one.
fn check_restart(seen: &Observation, pod: &str) -> Result<()> {
    let group = seen
        .status(pod)
        .filter(|it| it.ready)
        .and_then(|it| it.groups.first());
    let members = group.into_iter().flat_map(|it| &it.configuration.members);
    if members
        .filter(|it| it.suffrage != Suffrage::Learner)
        .count()
        > 1
    {
        ensure!(
            seen.settled_leader()?.0 != pod,
            "{pod} restarts while it leads"
        );
    }
    Ok(())
}

/// Checks a change of the spec of a StatefulSet, which the operator has observed as it is.
pub(super) fn check_apply(
    cluster: &Cluster,
    seen: &Observation,
    old: &StatefulSet,
    new: &StatefulSet,
) -> Result<()> {
    check_may_act(seen)?;
    ensure!(
        is_synced(old),
        "its controller has not observed the previous change"
    );
    if seen.is_rebuilding() {
        return Ok(());
    }
    let set = old.metadata.name.as_deref().context("it has no name")?;
    for pod in (replicas(new)..replicas(old)).map(|ordinal| pod_name(set, ordinal)) {
        if let Some(id) = cluster.mark(&pod, REMOVED)
            && cluster.mark(&pod, INCARNATION) == Some(id)
        {
            check_marked(cluster, &pod, LEFT, id)?;
        }
    }
    let Some(revisions) = old.status.as_ref().filter(|_| has_same_template(old, new)) else {
        return Ok(());
    };
    let is_upgrade = revisions.current_revision != revisions.update_revision
        && seen.resource["status"]["rollout"]["progress"]["phase"] != "RolledBack";
    for ordinal in partition(new)..partition(old).min(replicas(new)) {
        let name = pod_name(set, ordinal);
        let Some(pod) = seen.pods.get(&name) else {
            continue;
        };
        if Some(&pod.revision) == revisions.update_revision.as_ref() {
            continue;
        }
        check_restart(seen, &name)?;
        if let Some(status) = pod.status.as_ref().filter(|it| it.ready && is_upgrade) {
            ensure!(
                status.restart_blockers.is_empty(),
                "{name} reports a restart blocker"
            );
            check_canary_size(seen, replicas(old) - ordinal)?;
        }
    }
    Ok(())
}

fn check_canary_size(seen: &Observation, updated: i32) -> Result<()> {
    let status = &seen.resource["status"];
    let steps = &seen.resource["spec"]["rollout"]["steps"];
    if steps.is_null() || status["stable"].is_null() {
        return Ok(());
    }
    let progress = &status["rollout"]["progress"];
    ensure!(
        progress["phase"] == "Updating",
        "a member is updated during {progress}"
    );
    let step = &steps[progress["step"].as_u64().unwrap_or(0) as usize];
    let limit = step["members"].as_i64();
    ensure!(
        limit.is_none_or(|limit| i64::from(updated) <= limit),
        "{updated} members are updated in {step}"
    );
    Ok(())
}
