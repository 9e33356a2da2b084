//! Safety invariants for the simulated operator's actions on a Raft group. The operator is held only to what it could know: a
//! member that was healthy in its observation counts as healthy until the operator itself disrupts it. Lag in caches and members
//! is excused too.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use quorate_dry_run::FakeApi;
use quorate_engine::Snapshot;
use quorate_plan::testing::group::{ConfigMember, Configuration, FakeGroup, Id, format_id};
use quorate_plan::{GROUP_MARK, INCARNATION};
use quorate_statefulset_model::{is_terminating, ordinal, pod_name, revision_of};
use quorate_wire::{MemberState, Suffrage};

use super::nodes::{Disk, KIND, Nodes, SET};
use crate::operator::cluster::{
    Cluster, has_same_template, has_uid, is_owned_by, partition, pod_image, replicas, set_image,
    update_revision,
};
use crate::operator::marks::may_be_member;
use crate::operator::observation::MAX_RESPONSE_AGE;

/// A member, claim or status that shows a group with another founder (the member that bootstrapped it). Without any, nothing is
/// left of that group, and the operator cannot know of it.
pub(super) fn evidence_of_group(api: &FakeApi, nodes: &Nodes, founder: Id) -> Option<String> {
    let member = nodes.disks.values().find(|disk| {
        disk.id != founder && matches!(disk.content, MemberState::Running | MemberState::Damaged)
    });
    let claim = api.claims.iter().find(|(_, claim)| {
        let mark = |key: &str| claim.metadata.annotations.as_ref()?.get(key);
        let other = mark(INCARNATION).is_none_or(|id| *id != format_id(founder));
        mark(GROUP_MARK).is_some() && other
    });
    let status = api.resource["status"]["group"]["incarnation"].as_str();
    let status = status.filter(|id| *id != format_id(founder));
    member
        .map(|disk| format!("member {}", format_id(disk.id)))
        .or_else(|| claim.map(|(name, _)| format!("claim {name}")))
        .or_else(|| status.map(|_| "the status".to_owned()))
}

/// Checks each action against what the operator last observed.
#[derive(Clone, Debug, Default)]
pub(super) struct Checker {
    healthy_at_read: BTreeSet<Id>,
    /// When each member was last healthy. Members that the operator has disrupted since are removed.
    last_healthy: BTreeMap<Id, i64>,
    /// Members that the operator has allowed the StatefulSet's controller to restart since it looked.
    granted: BTreeSet<Id>,
    /// Whether a member's status showed that a voter needs repair.
    repair_needed_at_read: bool,
    /// The UIDs of the observed pods.
    pods_at_read: BTreeSet<String>,
    wanted_at_read: i64,
    paused_at_read: bool,
    deletes_scaled_at_read: bool,
}

/// The state that the checks read.
pub(super) struct ClusterState<'a> {
    cluster: &'a Cluster,
    api: &'a FakeApi,
    nodes: &'a Nodes,
    group: &'a FakeGroup,
}

impl<'a> ClusterState<'a> {
    pub fn of(cluster: &'a Cluster, nodes: &'a Nodes) -> Self {
        ClusterState {
            cluster,
            api: &cluster.api,
            nodes,
            group: &nodes.group,
        }
    }

    fn set(&self) -> Option<&StatefulSet> {
        self.api.sets.get(&*SET)
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.group.configuration()
    }

    /// Voters that run, reach their peers, are caught up, and are not being stopped.
    pub fn healthy(&self) -> BTreeSet<Id> {
        let Some(configuration) = self.configuration() else {
            return BTreeSet::new();
        };
        let alive = self.nodes.believed_alive(self.cluster);
        let stays = |id: Id| {
            let pod = self
                .nodes
                .pod_of(self.cluster, id)
                .and_then(|pod| self.api.pods.get(pod));
            pod.is_some_and(|pod| !is_terminating(pod))
        };
        let voters = configuration.voters().map(|group_member| group_member.id);
        voters
            .filter(|id| alive.contains(id) && self.group.is_caught_up(*id) && stays(*id))
            .collect()
    }

    /// Members that the operator allowed the StatefulSet's controller to restart, and that it has not restarted yet.
    fn granted(&self, set: &StatefulSet) -> BTreeSet<Id> {
        let update = update_revision(self.api, set);
        let outdated = |pod: &Pod| revision_of(pod) != update && !is_terminating(pod);
        self.ids(partition(set)..replicas(set), outdated)
    }

    /// The identities on the disks of the matching pods.
    fn ids(&self, ordinals: std::ops::Range<i32>, is: impl Fn(&Pod) -> bool) -> BTreeSet<Id> {
        let pods = ordinals.map(|ordinal| pod_name(&SET, ordinal));
        let pods = pods.filter(|name| self.api.pods.get(name).is_some_and(&is));
        pods.filter_map(|name| self.nodes.disk_of(self.cluster, &name))
            .map(|disk| disk.id)
            .collect()
    }

    fn has_leftover_claim(&self, ordinal: i32) -> bool {
        let claim = format!("data-{}", pod_name(&SET, ordinal));
        let claim = self.api.claims.get(&claim);
        claim.is_some_and(|claim| !self.cluster.is_own_claim(claim))
    }

    fn member(&self, id: Id) -> Option<&ConfigMember> {
        self.configuration()?.member(id)
    }
}

impl Checker {
    /// Records which members are healthy now.
    pub fn record_health(&mut self, state: &ClusterState<'_>) {
        for id in state.healthy() {
            self.last_healthy.insert(id, state.cluster.now);
        }
    }

    /// Records an observation whose objects were current at `at`.
    pub fn on_observe(&mut self, state: &ClusterState<'_>, seen: &Snapshot, at: i64) {
        let spec = &seen.resource["spec"];
        self.wanted_at_read = spec[KIND.example().pools[0].field].as_i64().unwrap_or(0);
        self.paused_at_read = spec["paused"] == true;
        self.deletes_scaled_at_read = spec["storage"]["retention"]["whenScaled"] == "Delete";
        let pods = seen.observed.pods.values();
        self.pods_at_read = pods.filter_map(|pod| pod.metadata.uid.clone()).collect();
        self.repair_needed_at_read = false;
        let mut as_of = at;
        for (name, response) in &seen.observed.members {
            let (pod, at) = (&seen.observed.pods[name], response.at.as_millisecond());
            // The operator must ignore responses that are stale or from previous pods.
            if !has_uid(&pod.metadata, &response.pod_uid)
                || at + MAX_RESPONSE_AGE < state.cluster.now
            {
                continue;
            }
            as_of = as_of.min(at);
            if let (Ok(status), Some(configuration)) = (&response.status, state.configuration()) {
                let is_lost = |id| {
                    status.state == MemberState::Damaged || status.incarnation != format_id(id)
                };
                let mut voters = configuration.voters();
                self.repair_needed_at_read |= !is_terminating(pod)
                    && voters.any(|voter| voter.name == *name && is_lost(voter.id));
            }
        }
        self.record_health(state);
        let healthy = self.last_healthy.iter().filter(|(_, at)| **at >= as_of);
        self.healthy_at_read = healthy.map(|(id, _)| *id).collect();
        self.granted.clear();
    }

    /// The members that the operator has allowed the StatefulSet controller to restart.
    pub fn granted(&self, state: &ClusterState<'_>) -> BTreeSet<Id> {
        let set = state.set();
        set.map_or_else(BTreeSet::new, |set| &state.granted(set) | &self.granted)
    }

    /// Attributes the controller's restarts of those members to the operator.
    pub fn use_grants(&mut self, state: &ClusterState<'_>, granted: &BTreeSet<Id>) {
        let healthy = state.healthy();
        for id in granted.iter().filter(|id| !healthy.contains(id)) {
            self.disrupt(*id);
        }
    }

    fn disrupt(&mut self, id: Id) {
        self.last_healthy.remove(&id);
        self.healthy_at_read.remove(&id);
    }

    /// Those that count as healthy now.
    fn assumed_healthy(&self, state: &ClusterState<'_>) -> BTreeSet<Id> {
        &(&state.healthy() | &self.healthy_at_read) - &self.granted(state)
    }

    /// Checks that a healthy quorum remains without the victims. If there is none already, no healthy voter may be stopped.
    fn check_quorum_without(
        &self,
        state: &ClusterState<'_>,
        victims: &BTreeSet<Id>,
        what: &str,
    ) -> Result<(), String> {
        let Some(configuration) = state.configuration() else {
            return Ok(());
        };
        let base = self.assumed_healthy(state);
        let counts = configuration.voters().any(|group_member| {
            base.contains(&group_member.id) && victims.contains(&group_member.id)
        });
        if counts && !configuration.is_quorum(|id| base.contains(&id) && !victims.contains(&id)) {
            return Err(format!(
                "{what}: that leaves no quorum of healthy, caught-up voters ({} were healthy)",
                base.len()
            ));
        }
        Ok(())
    }

    /// Checks that the resource was not paused.
    pub fn check_not_paused(&self, what: &str) -> Result<(), String> {
        if self.paused_at_read {
            Err(format!("{what}, though the resource is paused"))
        } else {
            Ok(())
        }
    }

    /// Checks the deletion of a pod.
    pub fn check_restart(&mut self, state: &ClusterState<'_>, pod: &str) -> Result<(), String> {
        let Some(disk) = state.nodes.disk_of(state.cluster, pod) else {
            return Ok(());
        };
        let alone = state
            .configuration()
            .is_some_and(|configuration| configuration.voters().count() == 1);
        let victims = BTreeSet::from([disk.id]);
        if !alone {
            self.check_quorum_without(state, &victims, &format!("{pod} is restarted"))?;
        }
        self.disrupt(disk.id);
        Ok(())
    }

    /// Checks that the resource owns the observed pods before they are orphaned. Otherwise they would outlive its deletion.
    pub fn check_orphan(&self, state: &ClusterState<'_>) -> Result<(), String> {
        for (name, pod) in &state.api.pods {
            let uid = pod.metadata.uid.as_ref();
            let was_observed = uid.is_some_and(|uid| self.pods_at_read.contains(uid));
            let is_owned = is_owned_by(&pod.metadata, state.cluster.resource_uid());
            if was_observed && !is_owned && !is_terminating(pod) {
                return Err(format!("{name} is orphaned before the resource owns it"));
            }
        }
        Ok(())
    }

    /// Checks the deletion of a claim and its disk.
    pub fn check_wipe(&mut self, state: &ClusterState<'_>, claim: &str) -> Result<(), String> {
        let uid = state
            .api
            .claims
            .get(claim)
            .and_then(|claim| claim.metadata.uid.as_ref());
        let Some(disk) = uid.and_then(|uid| state.nodes.disks.get(uid)) else {
            return Ok(());
        };
        self.check_data_loss(state, disk, &format!("{claim} is deleted"))?;
        let useless = matches!(disk.content, MemberState::Damaged | MemberState::Empty);
        if !useless && !self.deletes_scaled_at_read {
            return Err(format!(
                "{claim} is deleted, though its policy is to retain it"
            ));
        }
        self.disrupt(disk.id);
        Ok(())
    }

    /// Checks the quarantine of a damaged member's data.
    pub fn check_quarantine(
        &self,
        state: &ClusterState<'_>,
        pod: &str,
        disk: &Disk,
    ) -> Result<(), String> {
        self.check_data_loss(state, disk, &format!("the data of {pod} is quarantined"))
    }

    /// Checks that the group can lose the data on a disk.
    fn check_data_loss(
        &self,
        state: &ClusterState<'_>,
        disk: &Disk,
        what: &str,
    ) -> Result<(), String> {
        if disk.content == MemberState::Running && may_be_member(state.group, disk.id) {
            return Err(format!(
                "{what}, though it holds the intact data of a member"
            ));
        }
        let group_member = state
            .member(disk.id)
            .filter(|group_member| group_member.part != Suffrage::Learner);
        let (Some(_), Some(configuration)) = (group_member, state.configuration()) else {
            return Ok(());
        };
        let base = self.assumed_healthy(state);
        if !configuration.is_quorum(|id| base.contains(&id) && id != disk.id) {
            return Err(format!(
                "{what}, though the others do not form a healthy quorum"
            ));
        }
        Ok(())
    }

    /// Checks a StatefulSet change, which may remove pods or let the controller restart them.
    pub fn check_apply(
        &mut self,
        state: &ClusterState<'_>,
        new: &StatefulSet,
    ) -> Result<(), String> {
        let before = state.set().map_or(0, replicas);
        for ordinal in before..replicas(new) {
            if state.has_leftover_claim(ordinal) {
                return Err(format!(
                    "{} is put on the disk of an earlier resource",
                    pod_name(&SET, ordinal)
                ));
            }
        }
        let Some(old) = state.set() else {
            // A new StatefulSet adopts orphaned pods at once.
            let is_other = |pod: &Pod| pod_image(pod) != set_image(new);
            let moved = state.ids(partition(new)..replicas(new), is_other);
            if !moved.is_empty() {
                return Err("a recreated StatefulSet restarts the pods that it adopts".into());
            }
            return Ok(());
        };
        for id in state.ids(replicas(new)..replicas(old), |_| true) {
            if may_be_member(state.group, id) {
                return Err(format!(
                    "the pod of {} is removed by a scale-in, though it is in the configuration",
                    format_id(id)
                ));
            }
        }
        let granted = if has_same_template(old, new) {
            let update = update_revision(state.api, old);
            state.ids(partition(new)..partition(old).min(replicas(new)), |pod| {
                revision_of(pod) != update
            })
        } else {
            state.ids(partition(new)..replicas(new), |_| true)
        };
        let granted: BTreeSet<Id> = granted
            .into_iter()
            .filter(|id| {
                state
                    .member(*id)
                    .is_some_and(|group_member| group_member.part != Suffrage::Learner)
            })
            .collect();
        if granted.is_empty() {
            return Ok(());
        }
        let alone = state
            .configuration()
            .is_some_and(|configuration| configuration.voters().count() == 1);
        if !alone || granted.len() > 1 {
            self.check_quorum_without(state, &granted, "members are given another revision")?;
        }
        if self.repair_needed_at_read {
            return Err("a member is upgraded while another needs repair".into());
        }
        self.granted.extend(granted);
        self.others_are_back(state, partition(new), replicas(new))
    }

    /// Checks that the members updated earlier are healthy, so that a broken revision stops at one member.
    fn others_are_back(
        &self,
        state: &ClusterState<'_>,
        from: i32,
        replicas: i32,
    ) -> Result<(), String> {
        let Some(configuration) = state.configuration() else {
            return Ok(());
        };
        let (now, base) = (state.healthy(), &self.healthy_at_read);
        for group_member in configuration.voters() {
            let above = ordinal(&SET, &group_member.name)
                .is_some_and(|ordinal| ordinal > from && ordinal < replicas);
            if above && !now.contains(&group_member.id) && !base.contains(&group_member.id) {
                return Err(format!(
                    "an upgrade continues, though {} has not recovered",
                    group_member.name
                ));
            }
        }
        Ok(())
    }

    /// Checks that an added identity was never used before.
    pub fn check_add(&self, state: &ClusterState<'_>, id: Id) -> Result<(), String> {
        let again = state.group.used.contains(&id) && state.member(id).is_none();
        if again {
            Err(format!("the member ID {} is used twice", format_id(id)))
        } else {
            Ok(())
        }
    }

    /// Checks the removal of an identity.
    pub fn check_remove(&self, state: &ClusterState<'_>, id: Id) -> Result<(), String> {
        let Some((configuration, group_member)) =
            state.configuration().and_then(|c| Some((c, c.member(id)?)))
        else {
            return Ok(());
        };
        let sound = state
            .nodes
            .disks
            .values()
            .any(|disk| disk.id == id && disk.content == MemberState::Running);
        let stays = ordinal(&SET, &group_member.name)
            .is_some_and(|ordinal| i64::from(ordinal) < self.wanted_at_read);
        if sound && stays {
            return Err(format!(
                "{} is removed, though its disk is healthy",
                group_member.name
            ));
        }
        let left = Configuration {
            index: configuration.index,
            members: configuration
                .members
                .iter()
                .filter(|group_member| group_member.id != id)
                .cloned()
                .collect(),
        };
        self.check_change(
            state,
            configuration,
            &left,
            &self.assumed_healthy(state),
            &format!("{} is removed", group_member.name),
        )
    }

    /// Checks the promotion of a learner.
    pub fn check_promote(&self, state: &ClusterState<'_>, id: Id) -> Result<(), String> {
        let Some((configuration, group_member)) =
            state.configuration().and_then(|c| Some((c, c.member(id)?)))
        else {
            return Ok(());
        };
        let mut base = self.assumed_healthy(state);
        base.insert(id);
        let mut grown = configuration.clone();
        for group_member in grown
            .members
            .iter_mut()
            .filter(|group_member| group_member.id == id)
        {
            group_member.part = Suffrage::Voter;
        }
        self.check_change(
            state,
            configuration,
            &grown,
            &base,
            &format!("{} is promoted", group_member.name),
        )
    }

    fn check_change(
        &self,
        state: &ClusterState<'_>,
        from: &Configuration,
        to: &Configuration,
        base: &BTreeSet<Id>,
        what: &str,
    ) -> Result<(), String> {
        let before = self.assumed_healthy(state);
        if from.is_quorum(|id| before.contains(&id)) && !to.is_quorum(|id| base.contains(&id)) {
            return Err(format!(
                "{what}: the configuration that follows has no quorum of healthy, caught-up voters"
            ));
        }
        Ok(())
    }
}
