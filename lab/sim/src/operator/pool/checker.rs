//! Safety checks of the simulated operator's actions on any workload, such as disrupting only one pod of a StatefulSet at a time.
//! The operator is held only to what it could know at its last observation.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_dry_run::{FakeApi, set_of};
use quorate_plan::Observed;
use quorate_plan::testing::FakeMembers;
use quorate_plan::testing::group::{Configuration, Id};
use quorate_statefulset_model::{is_terminating, ordinal, pod_name, revision_of};
use quorate_wire::Suffrage;
use serde_json::Value;

use crate::operator::cluster::{
    Cluster, NAME, has_same_template, has_uid, partition, replicas, set_image, update_revision,
};

/// Whether a member is ready, has its data and was not recently drained.
pub(super) fn is_ready(cluster: &Cluster, members: &FakeMembers, pod: &str) -> bool {
    let process = cluster.processes.get(pod);
    process.is_some_and(|it| it.drained_until <= cluster.now && !it.lacks_data)
        && members.is_ready(pod)
}

#[derive(Clone, Debug, Default)]
pub(super) struct Checker {
    /// The pods that were serving at the last observation.
    serving: BTreeSet<String>,
    /// The pods that reported no restart blockers (reasons to postpone a restart).
    idle: BTreeSet<String>,
    /// The pods that reported a blocker with `blocks_rollback`.
    needed: BTreeSet<String>,
    running: BTreeSet<String>,
    healthy: BTreeSet<Id>,
    has_leader: bool,
    configuration: Option<Configuration>,
    /// The desired replicas per StatefulSet.
    wanted: BTreeMap<String, i32>,
    /// The pods that the operator has deleted and that are not back yet, with their UIDs.
    disrupted: BTreeMap<String, String>,
    /// The image of the last rollback, with the spec generation that requested it.
    rejected: Option<(i64, String)>,
    drains: bool,
    leader_drains: bool,
    /// Set when a test edits objects behind the operator's back, so that violations are not the operator's fault.
    pub is_disabled: bool,
}

impl Checker {
    pub fn observe(&mut self, cluster: &Cluster, members: &FakeMembers, observed: &Observed) {
        let pods = &cluster.api.pods;
        let is_up = |pod: &&String| {
            // A Raft member counts only if it reports its own status.
            let is_silent = members.is_grouped(pod) && cluster.is_silent(pod);
            !is_terminating(&pods[*pod]) && !is_silent && is_ready(cluster, members, pod)
        };
        self.serving = pods.keys().filter(is_up).cloned().collect();
        self.running = members.running().cloned().collect();
        let own = observed.members.iter().filter_map(|(name, response)| {
            let is_its_own = cluster.has_pod(name, &response.pod_uid);
            let status = response.status.as_ref().ok().filter(|_| is_its_own)?;
            Some((name, &status.restart_blockers))
        });
        let idle = own.clone().filter(|(_, blockers)| blockers.is_empty());
        self.idle = idle.map(|(name, _)| name.clone()).collect();
        let needed = own.filter(|(_, blockers)| blockers.iter().any(|one| one.blocks_rollback));
        self.needed = needed.map(|(name, _)| name.clone()).collect();
        let sets = cluster.kind.set_names(NAME).into_iter();
        self.wanted = sets.zip(cluster.user.members.iter().copied()).collect();
        self.leader_drains = cluster.user.example.leader_drains;
        self.drains = cluster.kind.requests().contains(&"Drain");
        let up = self.serving.iter().filter(|pod| members.is_grouped(pod));
        self.healthy = up.filter_map(|pod| members.id_of(pod)).collect();
        self.has_leader = members.group.leader.is_some();
        self.configuration = members.group.configuration().cloned();
    }

    /// Records the rejected image from a status write.
    pub fn record_rollback(&mut self, rollout: &Value) {
        let progress = &rollout["progress"];
        if progress["phase"] == "RolledBack" {
            let image = rollout["target"]["image"].as_str().map(str::to_owned);
            self.rejected = progress["generation"].as_i64().zip(image);
        }
    }

    pub fn is_wanted(&self, pod: &str) -> bool {
        let wanted = self.wanted.get(set_of(pod)).copied().unwrap_or(0);
        ordinal(set_of(pod), pod).is_some_and(|ordinal| ordinal < wanted)
    }

    /// Drops disrupted pods that are back, or gone and unwanted. A scaled-in pod is missing only once its set grows again.
    pub fn update_disrupted(&mut self, cluster: &Cluster, members: &FakeMembers) {
        let api = &cluster.api;
        let mut disrupted = std::mem::take(&mut self.disrupted);
        disrupted.retain(|name, uid| {
            let pod = api.pods.get(name);
            let there = pod.is_some_and(|pod| has_uid(&pod.metadata, uid));
            let back = !there && is_ready(cluster, members, name);
            let set = api.sets.get(set_of(name)).map_or(0, replicas);
            let counts = ordinal(set_of(name), name).is_some_and(|ordinal| ordinal < set);
            !back && (there || counts && self.is_wanted(name))
        });
        self.disrupted = disrupted;
    }

    /// Checks a StatefulSet that is about to be applied.
    ///
    /// # Errors
    /// Describes the violation.
    pub fn check_apply(
        &self,
        api: &FakeApi,
        members: &FakeMembers,
        wanted: &StatefulSet,
    ) -> Result<(), String> {
        let set = wanted.metadata.name.clone().unwrap_or_default();
        let Some(live) = api.sets.get(&set).filter(|_| !self.is_disabled) else {
            return Ok(());
        };
        if let Some((generation, rejected)) = &self.rejected
            && *generation == api.generation()
            && set_image(wanted) == rejected
        {
            return Err(format!("{set} is to run {rejected}, which was rolled back"));
        }
        let grouped = members.is_set_of_group(&set);
        let leaving: Vec<_> = (replicas(wanted)..replicas(live))
            .map(|o| pod_name(&set, o))
            .collect();
        for pod in &leaving {
            let may_be_busy = self.drains && self.running.contains(pod) && !self.idle.contains(pod);
            if may_be_busy {
                return Err(format!("{pod} is scaled in without being drained"));
            }
            let group_members = self.configuration.iter().flat_map(|c| &c.members);
            let mut group_members =
                group_members.filter(|group_member| group_member.part != Suffrage::Learner);
            if grouped && group_members.any(|group_member| group_member.name == *pod) {
                return Err(format!("{pod} is scaled in while it votes"));
            }
        }
        let serve = |pods: &[String]| {
            pods.iter()
                .filter(|pod| self.serving.contains(*pod))
                .count()
        };
        if !grouped && !self.leader_drains && serve(&leaving) > 1 {
            return Err(format!("{leaving:?} are scaled in at once"));
        }
        let update = update_revision(api, live);
        let published = !has_same_template(live, wanted);
        let is_outdated = |pod: &String| {
            let pod = api.pods.get(pod);
            pod.is_some_and(|pod| published || revision_of(pod) != update)
        };
        let granted = (partition(wanted)..replicas(wanted)).map(|o| pod_name(&set, o));
        let granted: Vec<_> = granted.filter(is_outdated).collect();
        if serve(&granted) > 1 {
            return Err(format!("{granted:?} may be restarted at once"));
        }
        let fenced = partition(wanted)..partition(live);
        for pod in &granted {
            self.check_restart(members, pod)?;
            let is_new = ordinal(&set, pod).is_some_and(|ordinal| fenced.contains(&ordinal));
            if is_new && self.serving.contains(pod) && self.needed.contains(pod) {
                return Err(format!(
                    "{pod} may be restarted, although it reports that the others depend on it"
                ));
            }
        }
        let mut going = leaving.iter().chain(&granted);
        let Some(going) = going.find(|pod| !grouped && self.serving.contains(*pod)) else {
            return Ok(());
        };
        if members.has_group() && !self.has_leader {
            return Err(format!(
                "{set} loses a member while the group has no leader"
            ));
        }
        if self.leader_drains && serve(&granted) == 0 {
            return Ok(());
        }
        let mut others = (0..replicas(live)).map(|o| pod_name(&set, o));
        let is_missing = |pod: &String| self.is_wanted(pod) && !self.serving.contains(pod);
        match others.find(|other| other != going && is_missing(other)) {
            Some(other) => Err(format!(
                "{going} may be taken down while {other} is not serving"
            )),
            None => Ok(()),
        }
    }

    /// # Errors
    /// The group would lose its quorum without this pod.
    pub fn check_restart(&self, members: &FakeMembers, pod: &str) -> Result<(), String> {
        let (Some(configuration), Some(id)) = (&self.configuration, members.id_of(pod)) else {
            return Ok(());
        };
        let votes = configuration
            .member(id)
            .is_some_and(|group_member| group_member.part != Suffrage::Learner);
        let alone = configuration.voters().count() == 1;
        let counts = |other| other != id && self.healthy.contains(&other);
        if self.is_disabled
            || !self.serving.contains(pod)
            || !votes
            || alone
            || configuration.is_quorum(counts)
        {
            return Ok(());
        }
        Err(format!(
            "{pod} may be restarted, but the others do not form a quorum"
        ))
    }

    /// Records that the operator deletes a pod.
    ///
    /// # Errors
    /// Another pod of the same pool is still disrupted.
    pub fn check_disruption(
        &mut self,
        api: &FakeApi,
        members: &FakeMembers,
        pod: &str,
    ) -> Result<(), String> {
        let Some(uid) = api.pods.get(pod).and_then(|pod| pod.metadata.uid.clone()) else {
            return Ok(());
        };
        let beyond = api.sets.get(set_of(pod)).map_or(0, replicas);
        let leaves = ordinal(set_of(pod), pod).is_none_or(|ordinal| ordinal >= beyond);
        // Removing a surplus Raft member is no disruption. Other surplus pods must leave one at a time.
        let missed = if leaves {
            !members.is_grouped(pod) && !self.leader_drains
        } else {
            self.is_wanted(pod)
        };
        if !self.serving.contains(pod) || !missed || self.is_disabled {
            return Ok(());
        }
        // A group is upgraded from the highest ordinal down. A repair at a lower ordinal is covered by the quorum check.
        let number = |pod: &str| ordinal(set_of(pod), pod);
        let counts = |other: &&String| {
            let above = !members.is_grouped(pod) || number(other) > number(pod);
            set_of(other) == set_of(pod) && *other != pod && above
        };
        let other_disrupted = self.disrupted.keys().find(counts).cloned();
        self.disrupted.insert(pod.to_owned(), uid);
        match other_disrupted {
            Some(other) => Err(format!("{pod} is deleted before {other} has recovered")),
            None => Ok(()),
        }
    }
}
