//! Disaster recovery at the end of a run: a recreated resource adopts the retained claims, or the
//! user rebuilds a group that has lost its quorum. Their marks are compared with the disks.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quorate_plan::testing::group::format_id;
use quorate_plan::{Action, REBUILD_FROM};

use super::faults::lose_node;
use super::state::{Group, Recovery, Survivor};
use crate::operator::cluster::{ADOPTED_BY, Cluster};

const CLUSTER_ID: &str = "quorate.dev/cluster-id";
const SUPERSEDED_BY: &str = "quorate.dev/superseded-by";

/// Begins the seed's recovery, if the converged cluster allows it.
pub(super) fn begin(group: &mut Group, cluster: &mut Cluster) -> bool {
    let recovery = group.planned_recovery.take();
    let user = &cluster.user;
    if user.is_bad() || user.clears_claims.is_some() {
        return false;
    }
    match recovery {
        Some(Recovery::Adoption) if user.storage.is_some_and(|it| !it.deletes.0) => {
            cluster.record("claims adopted", "the resource is deleted first");
            cluster.user.adopts_claims = true;
            cluster.delete_resource();
        }
        Some(Recovery::Rebuild) if user.members[0] > 1 => lose_quorum(group, cluster),
        _ => return false,
    }
    cluster.begin_recovery_faults();
    group.disturbs_rollouts = false;
    group.lost_good_revision = false;
    true
}

fn lose_quorum(group: &mut Group, cluster: &mut Cluster) {
    let mut pods = Vec::from_iter(cluster.processes.keys().cloned());
    cluster.rng.shuffle(&mut pods);
    let (lost, kept) = pods.split_at(pods.len() / 2 + 1);
    for pod in lost {
        let claim = cluster.processes[pod].disk.clone();
        lose_node(group, cluster, pod, &claim);
    }
    let disk = group
        .nodes
        .disk_of(cluster, &kept[0])
        .expect("a voter has a disk");
    group.survivor = Some(Survivor {
        pod: kept[0].clone(),
        id: disk.id,
        old_cluster: disk.cluster.clone(),
    });
    request_rebuild(cluster, &kept[0]);
}

fn request_rebuild(cluster: &mut Cluster, pod: &str) {
    let request = format!("{pod} accept-data-loss {}", cluster.timestamp());
    cluster.record("rebuild requested", &request);
    cluster.api.annotate(REBUILD_FROM, &request);
}

/// Checks the phase of a rebuild against the disks, and repeats a refused request.
pub(super) fn follow_rebuild(group: &mut Group, cluster: &mut Cluster) -> Result<()> {
    let Some(survivor) = &group.survivor else {
        return Ok(());
    };
    let resource = &cluster.api.resource;
    let record = &resource["status"]["rebuild"];
    let mut old_claims = cluster.api.claims.iter().filter_map(|(name, claim)| {
        let disk = group.nodes.disks.get(claim.metadata.uid.as_ref()?)?;
        (disk.cluster == survivor.old_cluster && claim.metadata.deletion_timestamp.is_none())
            .then(|| name.trim_start_matches("data-"))
    });
    match record["phase"].as_str() {
        Some("Refused")
            if record["request"] == resource["metadata"]["annotations"][REBUILD_FROM] =>
        {
            request_rebuild(cluster, &survivor.pod)
        }
        Some("Stopping") => ensure!(
            record["incarnation"] == format_id(survivor.id),
            "{record} names another survivor"
        ),
        Some("Starting") => {
            let id = cluster.mark(&survivor.pod, CLUSTER_ID);
            ensure!(
                id.is_some_and(|id| id != survivor.old_cluster),
                "the survivor starts without a new cluster ID"
            );
            for pod in old_claims.filter(|pod| *pod != survivor.pod) {
                ensure!(
                    cluster.mark(pod, SUPERSEDED_BY) == id,
                    "the old data of {pod} is not superseded"
                );
            }
        }
        Some("Completed") => {
            let left = old_claims.next();
            ensure!(left.is_none(), "{left:?} still has the old cluster's data");
            group.survivor = None;
            cluster.counters.add("group rebuilt");
        }
        _ => {}
    }
    Ok(())
}

/// Checks the marks of an adoption or a rebuild, and the claims that a rebuild deletes.
pub(super) fn check_action(group: &Group, cluster: &Cluster, action: &Action) -> Result<()> {
    match (action, &group.survivor) {
        (
            Action::MarkClaim {
                name,
                uid,
                annotations,
                ..
            },
            _,
        ) if cluster.has_claim(name, uid) => {
            check_marks(
                group,
                cluster,
                name.trim_start_matches("data-"),
                annotations,
            )?;
        }
        (Action::DeleteClaim { name, .. }, Some(survivor)) => {
            ensure!(
                name.trim_start_matches("data-") != survivor.pod,
                "it is the survivor's"
            );
            ensure!(
                cluster_id(group).is_some_and(|id| id != survivor.old_cluster),
                "the survivor has not started the new cluster"
            );
        }
        _ => {}
    }
    Ok(())
}

fn check_marks(
    group: &Group,
    cluster: &Cluster,
    pod: &str,
    marks: &BTreeMap<String, String>,
) -> Result<()> {
    let id = marks.get(CLUSTER_ID);
    if let Some(owner) = marks.get(ADOPTED_BY) {
        ensure!(
            cluster.user.adopts_claims && owner == cluster.resource_uid(),
            "{owner} has not asked to adopt it"
        );
        ensure!(id.is_some(), "it is adopted without its cluster ID");
    }
    if let Some(id) = id.filter(|id| cluster_id(group).is_some_and(|it| it != id.as_str())) {
        ensure!(
            group.survivor.is_some(),
            "the disks are not of cluster {id}"
        );
        ensure!(
            cluster.processes.is_empty(),
            "the cluster ID changes while an old member may run"
        );
    }
    if marks.contains_key(SUPERSEDED_BY) {
        ensure!(
            group.survivor.as_ref().is_some_and(|it| it.pod != pod),
            "no rebuild supersedes the data of {pod}"
        );
    }
    Ok(())
}

/// The cluster ID on the disks that hold the group's log.
fn cluster_id(group: &Group) -> Option<&str> {
    let mut disks = group.nodes.disks.values();
    let disk = disks.find(|disk| group.nodes.group.held.contains_key(&disk.id))?;
    Some(&disk.cluster)
}
