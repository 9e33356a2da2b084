//! What the simulation showed the operator in one reconcile. The checks read the members' reports
//! through this type, and share no code with the planner's views.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use quorate_engine::Snapshot;
use quorate_statefulset_model::{is_ready, is_terminating, revision_of};
use quorate_wire::{ConfigurationStatus, GroupStatus, MemberStatus, Role, Suffrage};
use serde_json::Value;

use super::cluster::{has_uid, pod_image, replicas};

/// The operator must ignore status responses that are older, in milliseconds.
pub(super) const MAX_RESPONSE_AGE: i64 = 5000;

pub(super) struct ObservedPod {
    pub image: String,
    pub revision: String,
    pub is_ready: bool,
    /// Absent unless it is recent, and from this pod before its deletion.
    pub status: Option<MemberStatus>,
}

#[derive(Default)]
pub(super) struct Observation {
    pub resource: Value,
    /// By StatefulSet.
    pub replicas: BTreeMap<String, i32>,
    pub pods: BTreeMap<String, ObservedPod>,
    /// The objects are from before a write of this operator process.
    pub lacks_own_write: bool,
}

impl Observation {
    pub fn of(seen: &Snapshot, now: i64, lacks_own_write: bool) -> Self {
        let pods = seen.observed.pods.iter().map(|(name, pod)| {
            let response = &seen.observed.members[name];
            let is_valid = has_uid(&pod.metadata, &response.pod_uid)
                && !is_terminating(pod)
                && now <= response.at.as_millisecond() + MAX_RESPONSE_AGE;
            let observed = ObservedPod {
                image: pod_image(pod).to_owned(),
                revision: revision_of(pod).to_owned(),
                is_ready: is_ready(pod),
                status: response.status.clone().ok().filter(|_| is_valid),
            };
            (name.clone(), observed)
        });
        let sets = seen.observed.stateful_sets.iter();
        Observation {
            resource: seen.resource.clone(),
            replicas: sets
                .map(|(name, set)| (name.clone(), replicas(set)))
                .collect(),
            pods: pods.collect(),
            lacks_own_write,
        }
    }

    /// Whether a rebuild is in progress. It stops all members and deletes data, on request.
    pub fn is_rebuilding(&self) -> bool {
        let phase = &self.resource["status"]["rebuild"]["phase"];
        phase == "Stopping" || phase == "Starting"
    }

    pub fn status(&self, pod: &str) -> Option<&MemberStatus> {
        self.pods.get(pod)?.status.as_ref()
    }

    /// The pod's status, if it reported this identity.
    pub fn status_as(&self, pod: &str, id: &str) -> Option<&MemberStatus> {
        self.status(pod).filter(|status| status.incarnation == id)
    }

    /// The pods that reported a Raft group.
    pub fn groups(&self) -> impl Iterator<Item = (&str, &GroupStatus)> {
        let pods = self.pods.iter();
        pods.filter_map(|(name, pod)| Some((name.as_str(), pod.status.as_ref()?.groups.first()?)))
    }

    /// The pod and the configuration of a leader that a majority follows, with no change in flight.
    pub fn settled_leader(&self) -> Result<(&str, &ConfigurationStatus)> {
        let leaders = self
            .groups()
            .filter(|(_, group)| group.role == Role::Leader);
        let (pod, group) = leaders
            .max_by_key(|(_, group)| group.term)
            .context("no member leads")?;
        let configuration = &group.configuration;
        ensure!(
            configuration.committed && !configuration.joint,
            "a membership change is in flight"
        );
        let voters = configuration
            .members
            .iter()
            .filter(|it| it.suffrage == Suffrage::Voter);
        let followers = voters.clone().filter(|voter| {
            let own = self
                .status_as(&voter.name, &voter.id)
                .and_then(|it| it.groups.first());
            own.is_some_and(|own| own.term == group.term && own.leader == group.leader)
        });
        ensure!(
            followers.count() * 2 > voters.count(),
            "no majority follows {pod}"
        );
        Ok((pod, configuration))
    }
}
