//! The fake cluster of a `quorate plan` dry run: initialized from the observed state, and advanced in simulated time.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::ControllerRevision;
use quorate_plan::fake::FakeMembers;
use quorate_plan::slo::Slo;
use quorate_plan::{AnyDesired, AnyKind, Env, ErrorBudget, INCARNATION, Observed, Platform};
use quorate_statefulset_model::{is_ready, is_synced, ordinal};
use quorate_wire::{CertificateProblem, MemberState, MemberStatus, Role};
use serde_json::Value;

use crate::api::{FakeApi, set_of};
use crate::changes::{RenderedObjects, render_objects};
use crate::planned_action::{ActionKind, PlannedAction};
use crate::pods::{pod_status, version};
use crate::server_defaults::match_revision;

/// The requests per second that each fake member serves during an analysis.
const REQUESTS: u64 = 100;

/// The observed state that a dry run starts from.
#[derive(Clone, Debug, Default)]
pub struct InitialState {
    /// The resource's objects and its members' status.
    pub observed: Observed,
    /// The revisions of its StatefulSets, by their names.
    pub revisions: BTreeMap<String, Vec<ControllerRevision>>,
}

pub(crate) struct FakeCluster {
    pub env: Env,
    pub api: FakeApi,
    pub members: FakeMembers,
    pub now: Timestamp,
    pub slo: Slo,
    pub secret: Option<CertificateProblem>,
    pub budget: Option<ErrorBudget>,
    rng: Rng,
    /// When each pod's process began, by the pod's UID.
    began: BTreeMap<String, Timestamp>,
    /// The UIDs of unreachable pods, which stay unreachable.
    silent: BTreeSet<String>,
    /// The disk and the status of each member that runs standalone, and is to found a group.
    standalone: BTreeMap<String, (String, MemberStatus)>,
    /// Terminating pods that will be recreated.
    restarting: BTreeSet<String>,
    pub actions: Vec<PlannedAction>,
    /// Counts state changes, to detect the steady state.
    pub changes: u64,
}

impl FakeCluster {
    pub fn new(
        kind: &'static dyn AnyKind,
        desired: &dyn AnyDesired,
        mut resource: Value,
        before: InitialState,
        env: Env,
        now: Timestamp,
    ) -> Self {
        // A member that is down gets a made-up disk, which must not look like a lost volume.
        if let Some(Value::Object(data)) = resource.pointer_mut("/status/data") {
            data.remove("volumes");
        }
        let text = |field: &str| resource["metadata"][field].as_str().unwrap_or_default();
        let (namespace, name, uid) = (text("namespace"), text("name"), text("uid"));
        let cluster_id = resource["status"]["adoptedClusterId"]
            .as_str()
            .unwrap_or(uid);
        let mut members = FakeMembers::new(kind, desired.voters(), namespace, name, cluster_id)
            .with_first_set(kind.set_names_of(&resource).swap_remove(0));
        members.group.is_idle = true;
        restore_disks(&mut members, &before.observed);
        let Observed {
            stateful_sets,
            pods,
            claims,
            objects,
            certificate_problem: secret,
            budget,
            members: responses,
            ..
        } = before.observed;
        let (mut silent, mut standalone) = (BTreeSet::new(), BTreeMap::new());
        let forms_group = desired.voters().is_some() && resource["status"]["group"].is_null();
        for (name, pod) in &pods {
            let pod_uid = pod.metadata.uid.clone().unwrap_or_default();
            let claim = claims.get(&format!("data-{name}"));
            let disk = claim.and_then(|claim| claim.metadata.uid.clone());
            let response = responses
                .get(name)
                .and_then(|response| response.status.as_ref().ok());
            match response {
                Some(status) => {
                    let disk = disk.unwrap_or(pod_uid);
                    members.restore_from(name, &disk, status);
                    if forms_group
                        && status.state == MemberState::Running
                        && status.groups.is_empty()
                    {
                        standalone.insert(name.clone(), (disk, status.clone()));
                    }
                }
                None => drop(silent.insert(pod_uid)),
            }
        }
        // New resourceVersions must exceed all observed ones.
        let versions = stateful_sets.values().map(|set| &set.metadata);
        let versions = versions.filter_map(|metadata| metadata.resource_version.as_deref());
        let versions = versions.chain([text("resourceVersion")]);
        let serial: Option<u64> = versions.filter_map(|version| version.parse().ok()).max();
        FakeCluster {
            env,
            members,
            now,
            slo: desired.slo(),
            secret,
            budget,
            rng: Rng::with_seed(1),
            began: BTreeMap::new(),
            silent,
            standalone,
            restarting: BTreeSet::new(),
            actions: Vec::new(),
            changes: 0,
            api: FakeApi {
                serial: serial.unwrap_or(0),
                resource,
                objects: objects
                    .into_iter()
                    .map(|object| ((object.kind(), object.name().to_owned()), object))
                    .collect(),
                sets: stateful_sets,
                revisions: before.revisions,
                pods,
                claims,
                ..FakeApi::default()
            },
        }
    }

    /// The objects to diff.
    pub fn objects(&self) -> RenderedObjects {
        let sets = self.api.sets.values().cloned();
        let sets = sets.map(quorate_plan::Object::StatefulSet);
        render_objects(self.api.objects.values().cloned().chain(sets))
    }

    /// The reason and the message of the `Progressing` condition.
    pub fn progress(&self) -> (&str, &str) {
        let conditions = self.api.resource["status"]["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        let condition = conditions.find(|condition| condition["type"] == "Progressing");
        let text = |field: &str| condition.and_then(|condition| condition[field].as_str());
        (
            text("reason").unwrap_or_default(),
            text("message").unwrap_or_default(),
        )
    }

    pub fn record(&mut self, action_kind: ActionKind, to: Option<&str>, why: &str) {
        self.changes += 1;
        self.actions.push(PlannedAction {
            kind: action_kind,
            target: to.map(str::to_owned),
            reason: why.to_owned(),
        });
    }

    /// Gives actions without an event the `Progressing` message as their reason.
    pub fn fill_reasons(&mut self) {
        let why = match self.progress() {
            ("AsSpecified", _) => "sending the current spec to the members".to_owned(),
            (_, message) => message.to_owned(),
        };
        for action in self
            .actions
            .iter_mut()
            .filter(|action| action.reason.is_empty())
        {
            action.reason.clone_from(&why);
        }
    }

    /// Deletes a pod, and records a restart or a removal.
    pub fn delete_pod(&mut self, pod: &str, why: &str) {
        let is_terminating =
            |pod: &k8s_openapi::api::core::v1::Pod| pod.metadata.deletion_timestamp.is_some();
        if self.api.pods.get(pod).is_none_or(is_terminating) {
            return;
        }
        let set = set_of(pod);
        let replicas = self.api.sets.get(set);
        let replicas = replicas.and_then(|set| set.spec.as_ref()?.replicas);
        let stays = ordinal(set, pod) < replicas;
        let action_kind = if stays {
            ActionKind::Restart
        } else {
            ActionKind::Leave
        };
        if stays {
            self.restarting.insert(pod.to_owned());
        }
        self.record(action_kind, Some(pod), why);
        self.api.delete_pod(pod, self.now);
    }

    /// Advances time for controllers, kubelets and members.
    pub fn advance(&mut self, seconds: i64) -> Result<(), String> {
        self.now += jiff::SignedDuration::from_secs(seconds);
        self.stop_terminating();
        self.start();
        // Enough steps for the group to elect a leader and replicate.
        for _ in 0..50 {
            self.members.step(&mut self.rng)?;
        }
        self.report();
        let is_new = self.api.pods.is_empty() && self.api.resource["status"]["stable"].is_null();
        for set in self.api.sets.keys().cloned().collect::<Vec<_>>() {
            let before: BTreeSet<_> = self.api.pods.keys().cloned().collect();
            if self.env.platform != Platform::Local
                && !is_synced(&self.api.sets[&set])
                && let Some(revisions) = self.api.revisions.get_mut(&set)
            {
                match_revision(&self.api.sets[&set], revisions);
            }
            let deleted = self.api.run_controller(&set, self.now)?;
            let why = self.progress().1.to_owned();
            for pod in deleted {
                self.delete_pod(&pod, &why);
            }
            let after: Vec<_> = self.api.pods.keys().cloned().collect();
            // Before the first pods exist, the status only says what the operator waits for.
            let why = match is_new {
                true => "the resource is new",
                false => &why,
            };
            for pod in after.iter().filter(|pod| !before.contains(*pod)) {
                if !self.restarting.remove(pod) {
                    self.record(ActionKind::Start, Some(pod), why);
                }
            }
        }
        self.api.bind_claims();
        Ok(())
    }

    fn stop_terminating(&mut self) {
        let terminating = self.api.pods.iter();
        let terminating = terminating.filter(|(_, pod)| pod.metadata.deletion_timestamp.is_some());
        for pod in terminating.map(|(pod, _)| pod.clone()).collect::<Vec<_>>() {
            self.members.hand_over(&pod);
            // Its disk holds no Raft log, so it is empty once it restarts as a member of a group.
            if let Some((disk, mut status)) = self.standalone.remove(&pod) {
                status.state = MemberState::Empty;
                self.members.restore_from(&pod, &disk, &status);
            }
            self.members.stop(&pod);
            self.api.pods.remove(&pod);
            self.changes += 1;
        }
        for claim in self.api.release_claims() {
            self.members.lose_disk(&claim);
        }
    }

    fn start(&mut self) {
        for (name, pod) in &self.api.pods {
            let uid = pod.metadata.uid.clone().unwrap_or_default();
            if self.members.is_running(name) || self.silent.contains(&uid) {
                continue;
            }
            let claim = self.api.claims.get(&format!("data-{name}"));
            let disk = claim.and_then(|claim| claim.metadata.uid.clone());
            let disk = disk.unwrap_or_else(|| uid.clone());
            let fresh = self.rng.u64(1..);
            self.members.start(name, &disk, &version(pod), fresh);
            self.began.insert(uid, self.now);
        }
    }

    fn report(&mut self) {
        for (name, pod) in &mut self.api.pods {
            let ready = self.members.is_ready(name);
            let is_silent = !self.members.is_running(name);
            if !is_silent && (pod.status.is_none() || is_ready(pod) != ready) {
                pod.status = Some(pod_status(pod, ready, self.now));
                self.changes += 1;
            }
        }
    }

    /// A member's Prometheus metrics text.
    pub fn metrics(&self, pod: &str) -> Option<String> {
        let uid = self.api.pods.get(pod)?.metadata.uid.as_ref()?;
        let began = self
            .began
            .get(uid)
            .copied()
            .unwrap_or(Timestamp::UNIX_EPOCH);
        let seconds = self.now.duration_since(began).as_secs().unsigned_abs();
        let runs = self.members.is_running(pod);
        runs.then(|| self.slo.fake_metrics(seconds * REQUESTS, 0))
    }
}

/// Restores the disks that the leader and the claims agree on. A member that is down would
/// otherwise return with an empty disk, and the plan would replace it.
fn restore_disks(members: &mut FakeMembers, observed: &Observed) {
    let responses = observed.members.values();
    for leader in responses.filter_map(|response| response.status.as_ref().ok()) {
        let led = leader.groups.iter().filter(|it| it.role == Role::Leader);
        for member in led.flat_map(|group| &group.configuration.members) {
            if let Some(claim) = observed.claims.get(&format!("data-{}", member.name))
                && let (Some(disk), Some(marks)) =
                    (&claim.metadata.uid, &claim.metadata.annotations)
                && marks.get(INCARNATION) == Some(&member.id)
            {
                let status = MemberStatus {
                    incarnation: member.id.clone(),
                    groups: Vec::new(),
                    kind_status: None,
                    ..leader.clone()
                };
                members.restore_from(&member.name, disk, &status);
                members.stop(&member.name);
            }
        }
    }
}
