//! The fake cluster of a dry run: seeded from the observed state, and advanced in simulated time.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::ControllerRevision;
use quorate_model::{is_ready, ordinal};
use quorate_plan::imagined::Members;
use quorate_plan::slo::Slo;
use quorate_plan::{AnyDesired, AnyKind, Budget, Env, Observed};
use quorate_wire::CertificateFault;
use serde_json::Value;

use crate::act::{Act, Doing};
use crate::api::{Api, set_of};
use crate::changes::{Shown, shown};
use crate::pods::{pod_status, version};

/// The requests per second that each fake member serves during an analysis.
const REQUESTS: u64 = 100;

/// The observed state that a dry run starts from.
#[derive(Clone, Debug, Default)]
pub struct Before {
    /// The resource's objects and its members' status.
    pub observed: Observed,
    /// The revisions of its StatefulSets, by their names.
    pub revisions: BTreeMap<String, Vec<ControllerRevision>>,
}

pub(crate) struct World {
    pub env: Env,
    pub api: Api,
    pub members: Members,
    pub now: Timestamp,
    pub slo: Slo,
    pub secret: Option<CertificateFault>,
    pub budget: Option<Budget>,
    rng: Rng,
    /// When each pod's process began, by the pod's UID.
    began: BTreeMap<String, Timestamp>,
    /// The UIDs of unreachable pods, which stay unreachable.
    silent: BTreeSet<String>,
    /// Terminating pods that will be recreated.
    restarting: BTreeSet<String>,
    pub acts: Vec<Act>,
    /// Counts state changes, to detect the steady state.
    pub moves: u64,
}

impl World {
    pub fn new(
        kind: &'static dyn AnyKind,
        desired: &dyn AnyDesired,
        resource: Value,
        before: Before,
        env: Env,
        now: Timestamp,
    ) -> Self {
        let text = |field: &str| resource["metadata"][field].as_str().unwrap_or_default();
        let (namespace, name, uid) = (text("namespace"), text("name"), text("uid"));
        let cluster_id = resource["status"]["adoptedClusterId"]
            .as_str()
            .unwrap_or(uid);
        let mut members = Members::new(kind, desired.voters(), namespace, name, cluster_id)
            .with_first_set(kind.sets_of(&resource).swap_remove(0));
        members.group.is_idle = true;
        let Observed {
            stateful_sets,
            pods,
            claims,
            objects,
            secret,
            budget,
            members: answers,
            ..
        } = before.observed;
        let mut silent = BTreeSet::new();
        for (name, pod) in &pods {
            let pod_uid = pod.metadata.uid.clone().unwrap_or_default();
            let claim = claims.get(&format!("data-{name}"));
            let disk = claim.and_then(|claim| claim.metadata.uid.clone());
            let answer = answers
                .get(name)
                .and_then(|answer| answer.status.as_ref().ok());
            match answer {
                Some(said) => members.find(name, &disk.unwrap_or(pod_uid), said),
                None => drop(silent.insert(pod_uid)),
            }
        }
        // New resourceVersions must exceed all observed ones.
        let versions = stateful_sets.values().map(|set| &set.metadata);
        let versions = versions.filter_map(|metadata| metadata.resource_version.as_deref());
        let versions = versions.chain([text("resourceVersion")]);
        let serial: Option<u64> = versions.filter_map(|version| version.parse().ok()).max();
        World {
            env,
            members,
            now,
            slo: desired.slo(),
            secret,
            budget,
            rng: Rng::with_seed(1),
            began: BTreeMap::new(),
            silent,
            restarting: BTreeSet::new(),
            acts: Vec::new(),
            moves: 0,
            api: Api {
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
                ..Api::default()
            },
        }
    }

    /// The objects to diff.
    pub fn objects(&self) -> Shown {
        let sets = self.api.sets.values().cloned();
        let sets = sets.map(quorate_plan::Object::StatefulSet);
        shown(self.api.objects.values().cloned().chain(sets))
    }

    /// The reason and the message of the `Progressing` condition.
    pub fn progress(&self) -> (&str, &str) {
        let conditions = self.api.resource["status"]["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        let told = conditions.find(|told| told["type"] == "Progressing");
        let text = |field: &str| told.and_then(|told| told[field].as_str());
        (
            text("reason").unwrap_or_default(),
            text("message").unwrap_or_default(),
        )
    }

    pub fn tell(&mut self, doing: Doing, to: Option<&str>, why: &str) {
        self.moves += 1;
        self.acts.push(Act {
            doing,
            to: to.map(str::to_owned),
            why: why.to_owned(),
        });
    }

    /// Gives actions without an event the `Progressing` message as their reason.
    pub fn explain(&mut self) {
        let why = self.progress().1.to_owned();
        for act in self.acts.iter_mut().filter(|act| act.why.is_empty()) {
            act.why.clone_from(&why);
        }
    }

    /// Deletes a pod, and records a restart or a removal.
    pub fn take(&mut self, pod: &str, why: &str) {
        let is_going =
            |pod: &k8s_openapi::api::core::v1::Pod| pod.metadata.deletion_timestamp.is_some();
        if self.api.pods.get(pod).is_none_or(is_going) {
            return;
        }
        let set = set_of(pod);
        let replicas = self.api.sets.get(set);
        let replicas = replicas.and_then(|set| set.spec.as_ref()?.replicas);
        let stays = ordinal(set, pod) < replicas;
        let doing = if stays { Doing::Restart } else { Doing::Leave };
        if stays {
            self.restarting.insert(pod.to_owned());
        }
        self.tell(doing, Some(pod), why);
        self.api.delete_pod(pod, self.now);
    }

    /// Advances time for controllers, kubelets and members.
    pub fn pass(&mut self, seconds: i64) -> Result<(), String> {
        self.now += jiff::SignedDuration::from_secs(seconds);
        self.end();
        self.start();
        // Enough steps for the group to elect a leader and replicate.
        for _ in 0..50 {
            self.members.step(&mut self.rng)?;
        }
        self.report();
        let is_new = self.api.pods.is_empty() && self.api.resource["status"]["stable"].is_null();
        for set in self.api.sets.keys().cloned().collect::<Vec<_>>() {
            let before: BTreeSet<_> = self.api.pods.keys().cloned().collect();
            let deleted = self.api.control(&set, self.now)?;
            let why = self.progress().1.to_owned();
            for pod in deleted {
                self.take(&pod, &why);
            }
            let after: Vec<_> = self.api.pods.keys().cloned().collect();
            // Before the first pods exist, the status only says what the operator waits for.
            let why = match is_new {
                true => "the resource is new",
                false => &why,
            };
            for pod in after.iter().filter(|pod| !before.contains(*pod)) {
                if !self.restarting.remove(pod) {
                    self.tell(Doing::Start, Some(pod), why);
                }
            }
        }
        self.bind();
        Ok(())
    }

    fn end(&mut self) {
        let going = self.api.pods.iter();
        let going = going.filter(|(_, pod)| pod.metadata.deletion_timestamp.is_some());
        for pod in going.map(|(pod, _)| pod.clone()).collect::<Vec<_>>() {
            self.members.hand_over(&pod);
            self.members.stop(&pod);
            self.api.pods.remove(&pod);
            self.moves += 1;
        }
        for claim in self.api.release_claims() {
            self.members.lose(&claim);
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
                self.moves += 1;
            }
        }
    }

    /// Binds and resizes all claims at once.
    fn bind(&mut self) {
        for claim in self.api.claims.values_mut() {
            let spec = claim.spec.as_ref();
            let requests = spec.and_then(|spec| spec.resources.as_ref()?.requests.clone());
            let status = claim.status.get_or_insert_default();
            status.phase = Some("Bound".to_owned());
            status.capacity = requests;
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
        runs.then(|| self.slo.shown(seconds * REQUESTS, 0))
    }
}
