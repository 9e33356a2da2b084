//! A rebuild in place at the end of a run: most voters lose their volumes, and the user asks for a
//! quorum of the survivors. Some voters are only paused, and the rebuild must not go on without them.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use quorate_plan::testing::FakeMembers;
use quorate_plan::testing::group::{Id, parse_id};
use quorate_plan::{Action, REBUILD_FROM};
use quorate_wire::{ForceQuorum, MemberRequest};

use super::Pool;
use crate::operator::cluster::Cluster;
use crate::operator::faults::{kill, pause_for};

pub(super) const FORCE_QUORUM: &str = "ForceQuorum";

/// How long the user waits before repeating a refused request, in milliseconds.
const RETRY_DELAY: i64 = 4000;

#[derive(Clone, Debug)]
pub(super) struct Rebuild {
    /// The voters that keep their volumes. The user names the first.
    kept: Vec<String>,
    next_request: i64,
    /// The survivors that have received the operator's request.
    forced: BTreeSet<Id>,
}

/// Destroys the quorum, if the kind is rebuilt in place and all its members vote.
pub(super) fn begin(pool: &mut Pool, cluster: &mut Cluster) -> Option<Rebuild> {
    let voters = pool.members.group.configuration()?.voters();
    let mut pods = Vec::from_iter(voters.map(|it| it.name.clone()));
    let all_vote = i32::try_from(pods.len()) == Ok(cluster.user.members[0]);
    let is_supported = match cluster.kind.names().kind.as_str() {
        "RaftCluster" => false,
        // With more members than its replication factor, the operator refuses.
        "KvStore" => pods.len() == 3,
        _ => pods.len() > 1,
    };
    if !all_vote || !is_supported {
        return None;
    }
    cluster.rng.shuffle(&mut pods);
    let mut lost = pods.split_off(pods.len() / 2);
    if cluster.rng.u8(..3) == 0 {
        pods.extend(lost.pop());
    }
    for pod in &lost {
        cluster.record("volume lost", pod);
        kill(pool, cluster, pod, 0);
        let claim = cluster.processes[pod].disk.clone();
        cluster.delete_claim(&format!("data-{pod}"), &claim);
        cluster.delete_pod(pod);
    }
    if let [_, .., last] = &pods[..] {
        let time = cluster.rng.i64(5000..25_000);
        pause_for(cluster, last, time);
    }
    Some(Rebuild {
        kept: pods,
        next_request: cluster.now + cluster.rng.i64(1000..8000),
        forced: BTreeSet::new(),
    })
}

impl Rebuild {
    /// Requests the rebuild while the group has no leader, and repeats a refused request.
    pub fn step(&mut self, members: &FakeMembers, cluster: &mut Cluster) {
        let resource = &cluster.api.resource;
        let record = &resource["status"]["rebuild"];
        let is_answered = record["request"] == resource["metadata"]["annotations"][REBUILD_FROM];
        let is_due = is_answered && (record.is_null() || record["phase"] == "Refused");
        if is_due && members.group.leader.is_none() && self.next_request <= cluster.now {
            cluster
                .counters
                .add_if("rebuild refused", !record.is_null());
            self.next_request = cluster.now + RETRY_DELAY;
            let request = format!("{} accept-data-loss {}", self.kept[0], cluster.timestamp());
            cluster.record("rebuild requested", &request);
            cluster.api.annotate(REBUILD_FROM, &request);
        }
    }

    /// The survivors elect a leader once each of them has the request.
    pub fn force_quorum(
        &mut self,
        members: &mut FakeMembers,
        cluster: &mut Cluster,
        pod: &str,
        request: &MemberRequest,
    ) {
        self.forced.extend(members.id_of(pod));
        let survivors = survivors(request);
        if members.group.leader.is_none() && survivors.is_subset(&self.forced) {
            members.group.force_quorum(&survivors);
            cluster.record("quorum forced", pod);
        }
    }

    /// A forced quorum includes every voter that has its data, and no survivor restarts or loses its claim.
    pub fn check_action(&self, members: &FakeMembers, action: &Action) -> Result<()> {
        match action {
            Action::AdminRequest { request, .. } if request.name == FORCE_QUORUM => {
                let (group, survivors) = (&members.group, survivors(request));
                for voter in group.configuration().iter().flat_map(|it| it.voters()) {
                    ensure!(
                        survivors.contains(&voter.id) == group.held.contains_key(&voter.id),
                        "the forced quorum is wrong about the data of {}",
                        voter.name
                    );
                }
            }
            Action::DeletePod { name, .. } | Action::DeleteClaim { name, .. } => {
                let pod = name.trim_start_matches("data-");
                let is_kept = self.kept.iter().any(|it| it == pod);
                ensure!(!is_kept, "{name} is deleted, although it has survived");
            }
            _ => {}
        }
        Ok(())
    }

    pub fn divergence(&self, cluster: &Cluster) -> Option<String> {
        let phase = &cluster.api.resource["status"]["rebuild"]["phase"];
        (!self.forced.is_empty() && phase != "Completed").then(|| format!("the rebuild is {phase}"))
    }
}

fn survivors(request: &MemberRequest) -> BTreeSet<Id> {
    let body: ForceQuorum =
        serde_json::from_value(request.body.clone()).expect("the operator sends a valid body");
    body.survivors.iter().map(|it| parse_id(it)).collect()
}
