//! The faults that the operator simulation injects into a Raft group. Permanent ones are limited to what the group can survive,
//! except for the loss of the founder's disk.

use std::collections::BTreeSet;
use std::ops::Range;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PodStatus;
use quorate_plan::INCARNATION;
use quorate_plan::testing::group::{Id, format_id};
use quorate_statefulset_model::pod_name;
use quorate_wire::{MemberState, Suffrage};
use serde_json::Value;

use super::nodes::{Nodes, SET};
use super::state::Group;
use crate::operator::cluster::{Cluster, has_same_template, partition, set_image};
use crate::operator::faults::{block_restart, crash, evict, kill, silence, transient};
use crate::operator::marks::may_be_member;
use crate::operator::members::{Fault, Members};
use crate::operator::rollout::BROKEN;

/// A restart delay that outlasts the run.
const NEVER: i64 = 3_600_000;

pub(super) const FAULTS: &[(u32, Fault<Group>)] = &[
    (4, crash),
    (4, evict),
    (1, fail_pod),
    (3, lose_disk),
    (2, wipe_disk),
    (3, damage),
    (3, silence),
    (1, silence_all),
    (2, isolate),
    (3, slow_down),
    (2, block_restart),
    (1, lose_status),
    (2, lose_status_and_first_disk),
    (1, scale_externally),
    (1, add_learner_externally),
    (1, orphan_externally),
];

/// Interleaves events between two effects of the operator: a controller sync, the loss of a new group, or a transient fault.
pub(super) fn interfere(group: &mut Group, cluster: &mut Cluster) {
    if cluster.dirty && !cluster.controller.is_stalled(cluster.now) && cluster.chance(94) {
        cluster
            .counters
            .add("StatefulSet controller ran between two operator writes");
        group.sync(cluster);
    }
    if cluster.chance(20) {
        lose_new_group(group, cluster);
    }
    if cluster.chance(3) {
        crash(group, cluster);
    }
    if cluster.chance(3) {
        evict(group, cluster);
    }
}

/// Injects faults when `new` starts or advances a rollout: it stalls the controller before it sees a new template, or damages
/// the voter that is updated next.
pub(super) fn disturb_rollout(group: &mut Group, cluster: &mut Cluster, new: &StatefulSet) {
    let Some(old) = cluster.api.sets.get(&*SET) else {
        return;
    };
    let starts = !has_same_template(old, new);
    let advances = partition(new) < partition(old);
    if starts && cluster.chance(200) {
        let time = cluster.rng.i64(2000..6000);
        cluster.controller.stall(cluster.now + time);
        cluster.record("controller stalled", &format!("for {time} ms"));
    } else if group.disturbs_rollouts
        && (starts || advances)
        && partition(new) > 0
        && cluster.chance(400)
    {
        let pod = pod_name(&SET, partition(new) - 1);
        if let Some(claim) = expendable_disk(&group.nodes, cluster, &pod) {
            damage_disk(group, cluster, &pod, &claim);
        }
    } else if starts || advances {
        weaken(group, cluster);
    }
}

/// Often takes out one more member for a while, so that the operator's next step risks the quorum.
pub(super) fn weaken(group: &mut Group, cluster: &mut Cluster) {
    if cluster.chance(400) {
        let faults: [Fault<Group>; 3] = [crash, isolate, slow_down];
        faults[cluster.rng.usize(..faults.len())](group, cluster);
    }
}

fn fail_pod(group: &mut Group, cluster: &mut Cluster) {
    let Some(name) = cluster.any_pod() else {
        return;
    };
    kill(group, cluster, &name, NEVER);
    cluster.record("pod failed", &name);
    cluster.dirty = true;
    if let Some(pod) = cluster.api.pods.get_mut(&name) {
        pod.status = Some(PodStatus {
            phase: Some("Failed".into()),
            ..PodStatus::default()
        });
    }
}

fn slow_down(group: &mut Group, cluster: &mut Cluster) {
    group.nodes.slow.extend(transient(cluster, "member slow"));
}

fn isolate(group: &mut Group, cluster: &mut Cluster) {
    if let Some((pod, until)) = transient(cluster, "member cut off") {
        group.nodes.isolate(cluster, &pod, until);
    }
}

/// Sometimes isolates a learner as soon as it is added.
pub(super) fn isolate_learner(group: &mut Group, cluster: &mut Cluster, pod: &str) {
    // Most learners are added after the faults of a short run.
    if cluster.chance(200) || cluster.parameters.aimed_edits > 1 && cluster.rng.bool() {
        let until = cluster.now + cluster.rng.i64(1000..9000);
        group.nodes.isolate(cluster, pod, until);
        cluster.record("learner cut off when it was added", pod);
    }
}

fn silence_all(_: &mut Group, cluster: &mut Cluster) {
    silence_where(cluster, "all members unreachable", 1000..6000, |_| true);
}

/// Makes the members on the matching disks unreachable for the operator.
fn silence_where(
    cluster: &mut Cluster,
    what: &'static str,
    time: Range<i64>,
    matches: impl Fn(&str) -> bool,
) {
    let time = cluster.rng.i64(time);
    for process in cluster.processes.values_mut() {
        if matches(&process.disk) {
            process.silent_until = cluster.now + time;
        }
    }
    cluster.record(what, &format!("for {time} ms"));
}

/// Whether enough healthy disks remain for a quorum without this identity, in both halves of a joint configuration. Before the
/// bootstrap only the disk of the founder (the member chosen to bootstrap the group) matters, because it may just have become the
/// group.
fn survives_without(nodes: &Nodes, cluster: &Cluster, id: Id) -> bool {
    if nodes.group.configuration().is_none() {
        return survives_without_founder(cluster, id);
    }
    !may_be_member(&nodes.group, id) || has_quorum_of_disks(nodes, Some(id))
}

/// Whether the intact disks can elect a leader by what each knows, and then commit by the newest
/// configuration.
pub(super) fn has_quorum_of_disks(nodes: &Nodes, without: Option<Id>) -> bool {
    let group = &nodes.group;
    let disks = nodes.disks.values();
    let intact: BTreeSet<Id> = disks
        .filter(|disk| disk.content == MemberState::Running && Some(disk.id) != without)
        .map(|disk| disk.id)
        .collect();
    let commits = group
        .configuration()
        .is_some_and(|it| it.is_quorum(|id| intact.contains(&id)));
    commits && !group.electable(&intact).is_empty()
}

/// False if this is a founder that may have got the bootstrap request. Without status, only its claim shows that.
fn survives_without_founder(cluster: &Cluster, id: Id) -> bool {
    match group_in_status(cluster) {
        Some(group) => group["incarnation"] != format_id(id) || group["asked"] != true,
        None => !marked_founders(cluster).any(|founder| *founder == format_id(id)),
    }
}

fn group_in_status(cluster: &Cluster) -> Option<&Value> {
    cluster.api.resource.pointer("/status/group")
}

/// The member IDs (incarnations) that claims are annotated with.
fn marked_founders(cluster: &Cluster) -> impl Iterator<Item = &String> {
    let claims = cluster.api.claims.values();
    claims.filter_map(|claim| claim.metadata.annotations.as_ref()?.get(INCARNATION))
}

/// Whether there is no group, and no disk with this founder's incarnation.
fn is_gone(nodes: &Nodes, founder: &str) -> bool {
    let mut disks = nodes.disks.values();
    nodes.group.configuration().is_none() && !disks.any(|disk| format_id(disk.id) == founder)
}

/// Whether a founder lost its disk after the bootstrap request. It may have been the only voter and accepted writes, so
/// the operator leaves recovery to the user.
pub(super) fn founder_is_gone(nodes: &Nodes, cluster: &Cluster) -> bool {
    let requested = group_in_status(cluster).filter(|group| group["asked"] == true);
    requested.is_some_and(|group| is_gone(nodes, group["incarnation"].as_str().unwrap_or_default()))
}

/// The claim of a voter's disk, if the group survives without it.
fn expendable_disk(nodes: &Nodes, cluster: &Cluster, pod: &str) -> Option<String> {
    let claim = &cluster.processes.get(pod)?.disk;
    let id = nodes.disks.get(claim)?.id;
    let is_voter = nodes.group.configuration()?.member(id)?.part == Suffrage::Voter;
    (is_voter && survives_without(nodes, cluster, id)).then(|| claim.clone())
}

/// A pod whose disk the group can do without, with the disk's claim.
fn victim(group: &Group, cluster: &mut Cluster) -> Option<(String, String)> {
    let pod = cluster.any_pod()?;
    let claim = cluster.processes.get(&pod)?.disk.clone();
    if !survives_without(&group.nodes, cluster, group.nodes.disks.get(&claim)?.id) {
        // Occasionally lose the founder's disk. No second group may be bootstrapped afterwards.
        let configuration = group.nodes.group.configuration();
        let is_founder = configuration.is_none_or(|current| current.members.len() == 1);
        if !(is_founder && cluster.user.members[0] > 1 && cluster.chance(40)) {
            return None;
        }
        cluster.counters.add("bootstrap member's disk lost");
    }
    Some((pod, claim))
}

/// Loses the founder's disk before status records the bootstrap. No second group may be bootstrapped afterwards.
fn lose_new_group(group: &mut Group, cluster: &mut Cluster) {
    if group_in_status(cluster).is_some_and(|group| group["formed"] == false)
        && let Some(current) = group.nodes.group.configuration()
        && let [founder] = &current.members[..]
        && let Some(process) = cluster.processes.get(&founder.name)
    {
        let (pod, claim, id) = (founder.name.clone(), process.disk.clone(), founder.id);
        cluster.counters.add("bootstrap member's disk lost");
        group.nodes.group.forget(id);
        lose_node(group, cluster, &pod, &claim);
    }
}

fn lose_disk(group: &mut Group, cluster: &mut Cluster) {
    if let Some((pod, claim)) = victim(group, cluster) {
        lose_node(group, cluster, &pod, &claim);
    }
}

pub(super) fn lose_node(group: &mut Group, cluster: &mut Cluster, pod: &str, claim: &str) {
    cluster.record("disk lost", pod);
    group.nodes.lose_disk(claim);
    kill(group, cluster, pod, NEVER);
    cluster.delete_claim(&format!("data-{pod}"), claim);
    cluster.delete_pod(pod);
}

fn wipe_disk(group: &mut Group, cluster: &mut Cluster) {
    if let Some((pod, claim)) = victim(group, cluster) {
        cluster.record("disk wiped under its claim", &pod);
        group.nodes.lose_disk(&claim);
        kill(group, cluster, &pod, 0);
        weaken(group, cluster);
    }
}

fn damage(group: &mut Group, cluster: &mut Cluster) {
    if let Some((pod, claim)) = victim(group, cluster) {
        damage_disk(group, cluster, &pod, &claim);
    }
}

fn damage_disk(group: &mut Group, cluster: &mut Cluster, pod: &str, claim: &str) {
    if let Some(disk) = group.nodes.disks.get_mut(claim)
        && disk.content == MemberState::Running
    {
        disk.content = MemberState::Damaged;
        disk.can_quarantine = cluster.rng.bool();
        group.nodes.group.forget(disk.id);
        cluster.record("disk damaged", pod);
        weaken(group, cluster);
    }
}

fn lose_status(group: &mut Group, cluster: &mut Cluster) {
    if cluster.api.resource.is_null() {
        return;
    }
    remove_status(group, cluster);
    if cluster.rng.bool() {
        let what = "status lost while the group is unreachable";
        silence_group(&group.nodes, cluster, what, 1000..6000);
    }
}

/// Loses both records of the founder while the group is silent. Only the other claims still show that a group exists.
fn lose_status_and_first_disk(group: &mut Group, cluster: &mut Cluster) {
    let pod = pod_name(&SET, 0);
    if !cluster.api.is_deleting()
        && let Some(claim) = expendable_disk(&group.nodes, cluster, &pod)
    {
        lose_node(group, cluster, &pod, &claim);
        remove_status(group, cluster);
        let what = "status lost with the first member's disk";
        silence_group(&group.nodes, cluster, what, 5000..10_000);
    }
}

/// Makes the group's members unreachable for the operator. Empty members still respond.
fn silence_group(nodes: &Nodes, cluster: &mut Cluster, what: &'static str, time: Range<i64>) {
    silence_where(cluster, what, time, |disk| {
        let disk = nodes.disks.get(disk);
        disk.is_some_and(|disk| disk.content == MemberState::Running)
    });
}

fn remove_status(group: &mut Group, cluster: &mut Cluster) {
    cluster.record("status lost", "the resource");
    // The rollback target is lost with the status.
    cluster.user.relies_on_rollback = false;
    group.status_lost = true;
    cluster.api.set_status(Value::Null);
    if let Some(resource) = cluster.api.resource.as_object_mut() {
        resource.remove("status");
    }
}

pub(super) fn is_broken(set: &StatefulSet) -> bool {
    set_image(set).ends_with(BROKEN)
}

fn scale_externally(group: &mut Group, cluster: &mut Cluster) {
    let Some(mut set) = cluster.api.sets.get(&*SET).cloned() else {
        return;
    };
    let replicas = cluster.rng.i32(0..8);
    cluster.record("StatefulSet scaled externally", &format!("to {replicas}"));
    // Without pods, the controller makes the newest revision current. If that is broken, no good one is left.
    group.lost_good_revision |= replicas == 0 && is_broken(&set);
    set.spec.get_or_insert_default().replicas = Some(replicas);
    let version = set.metadata.resource_version.clone();
    let applied = cluster
        .api
        .apply(set, version.as_deref(), cluster.timestamp());
    applied.expect("the resourceVersion is current");
    cluster.dirty = true;
}

/// Deletes the StatefulSet externally and orphans its pods.
fn orphan_externally(_: &mut Group, cluster: &mut Cluster) {
    if !cluster.api.sets.contains_key(&*SET) {
        return;
    }
    cluster.record("StatefulSet orphaned externally", &SET);
    cluster.api.orphan(&SET);
    let pods = cluster.api.pods.values().map(|pod| &pod.metadata);
    let orphans = pods.filter(|pod| pod.owner_references.as_ref().is_none_or(Vec::is_empty));
    cluster
        .orphans
        .extend(orphans.filter_map(|pod| pod.uid.clone()));
    cluster.dirty = true;
}

/// Adds a nonexistent learner externally, possibly under the name of a real member.
fn add_learner_externally(group: &mut Group, cluster: &mut Cluster) {
    let group = &mut group.nodes.group;
    let index = group.configuration().map(|current| current.index);
    let (Some(leader), Some(index)) = (group.leader, index) else {
        return;
    };
    let name = match cluster.rng.i32(0..9) {
        8 => "unknown".to_owned(),
        ordinal => format!("{}-{ordinal}", *SET),
    };
    let id = cluster.rng.u64(..);
    if group.add_learner(leader, index, id, &name).is_ok() {
        cluster.record("learner added externally", &name);
    }
}
