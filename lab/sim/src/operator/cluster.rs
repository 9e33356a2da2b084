//! The simulated Kubernetes cluster in the operator simulation: the clock, the API server, the pods' processes and the results of
//! the run.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;

use fastrand::Rng;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use quorate_dry_run::FakeApi;
use quorate_plan::testing::group::{FakeGroup, Id};
use quorate_plan::{AnyKind, DependencyKey, Env, OWNER_UID, Platform};
use quorate_statefulset_model::is_synced;
use serde_json::{Value, json};

use super::controller::Controller;
use super::outage::Call;
use super::parameters::Parameters;
use super::rollout::{FAULTY_SUFFIX, RequestStats};
use super::secrets::Secrets;
use super::settings;
use super::user::User;
use crate::counters::Counters;

/// The resource's name.
pub(super) const NAME: &str = "a";

/// Annotation of a claim: the UID of the resource that has adopted it.
pub(super) const ADOPTED_BY: &str = "quorate.dev/adopted-by";

/// When a run begins. All times are in milliseconds.
pub(super) const START: i64 = 1_000_000;

/// How long the operator's faults accompany a recovery.
const RECOVERY_FAULT_TIME: i64 = 12_000;

/// A pod's container, whether it runs or not.
#[derive(Clone, Debug, Default)]
pub(super) struct Process {
    pub pod_uid: String,
    /// The claim's UID, or the pod's where there is none.
    pub disk: String,
    pub version: String,
    pub running: bool,
    /// When it starts or restarts.
    pub starts: i64,
    /// When it exits, if its pod is terminating.
    pub ends: Option<i64>,
    /// Until when the operator does not reach it.
    pub silent_until: i64,
    /// When it is paused or cut off: it keeps its memory, and does nothing.
    pub paused: Range<i64>,
    /// It has crashed, and has not restarted yet.
    pub has_exited: bool,
    /// It is unready until it has loaded or copied its data.
    pub lacks_data: bool,
    /// Until when it reports a restart blocker.
    pub busy_until: i64,
    /// Until when it is unready after a drain request.
    pub drained_until: i64,
    pub request_stats: RequestStats,
}

impl Process {
    /// Whether it runs a version that returns errors.
    pub fn is_faulty(&self) -> bool {
        self.running && self.version.ends_with(FAULTY_SUFFIX)
    }
}

#[derive(Clone)]
pub(super) struct Cluster {
    pub now: i64,
    pub rng: Rng,
    pub kind: &'static dyn AnyKind,
    pub user: User,
    pub api: FakeApi,
    pub secrets: Secrets,
    /// The UIDs of deleted StatefulSets, with the time at which their dependents are collected.
    pub deleted_sets: Vec<(i64, String)>,
    /// A call of the operator that fails, and until when. An empty second part matches all.
    pub failing_call: Option<(Call, i64)>,
    /// Something changed that the StatefulSet controller has not seen.
    pub dirty: bool,
    pub controller: Controller,
    /// By the pod's name.
    pub processes: BTreeMap<String, Process>,
    /// The UIDs of pods that an external change orphaned. The user deletes them with the resource.
    pub orphans: BTreeSet<String>,
    /// When the garbage collector begins to delete the resource's objects.
    pub collect_at: Option<i64>,
    /// When faults are injected and the user edits.
    pub faults: Range<i64>,
    pub parameters: Parameters,
    /// The pod that a fault hits in the next tick.
    pub target: Option<String>,
    pub counters: Counters,
    /// The first violated invariant.
    pub violation: Option<String>,
    pub print: bool,
    hasher: DefaultHasher,
}

impl Cluster {
    /// A cluster with a new resource, and no faults.
    pub fn new(kind: &'static dyn AnyKind, user: User, rng: Rng) -> Self {
        let mut cluster = Cluster {
            now: START,
            rng,
            kind,
            user,
            api: FakeApi::default(),
            secrets: settings::secrets(),
            deleted_sets: Vec::new(),
            failing_call: None,
            dirty: false,
            controller: Controller::default(),
            processes: BTreeMap::new(),
            orphans: BTreeSet::new(),
            collect_at: None,
            faults: START..START,
            parameters: Parameters::default(),
            target: None,
            counters: Counters::default(),
            violation: None,
            print: false,
            hasher: DefaultHasher::new(),
        };
        cluster.create_resource();
        cluster
    }

    pub fn timestamp(&self) -> Timestamp {
        Timestamp::from_millisecond(self.now).unwrap_or(Timestamp::UNIX_EPOCH)
    }

    pub fn faults_allowed(&self) -> bool {
        self.faults.contains(&self.now)
    }

    /// Whether a fault with this probability per 1,000 happens now.
    pub fn chance(&mut self, per_mille: u32) -> bool {
        self.faults_allowed() && self.rng.u32(..1000) < per_mille
    }

    /// Sometimes aims a fault at the operator's step, and then often at the pod that carries it
    /// out. This prolongs the faults, so that short runs also have some late in a rollout.
    pub fn aim(&mut self, pod: Option<&str>) {
        if self.parameters.aimed_faults > 0 && self.rng.u8(..4) == 0 {
            self.parameters.aimed_faults -= 1;
            self.faults.end = self.faults.end.max(self.now + 1000);
            let pod = pod.filter(|_| self.rng.bool()).map(str::to_owned);
            self.target = pod.or_else(|| self.any_pod());
        }
    }

    /// The operator is still killed and reads stale objects, but the members and the spec are left alone.
    pub fn begin_recovery_faults(&mut self) {
        self.faults.end = self.now + RECOVERY_FAULT_TIME;
        self.target = None;
        self.parameters.fault_rate = 0;
        self.parameters.aimed_faults = 0;
        self.parameters.aimed_edits = 0;
        self.parameters.edits.clear();
    }

    /// Whether a slow group leaves its configuration entry uncommitted for this tick.
    pub fn delays_commit(&mut self, group: &FakeGroup, alive: &BTreeSet<Id>) -> bool {
        let ticks = self.parameters.commit_ticks;
        let pending = group
            .configuration()
            .filter(|it| ticks > 1 && it.index > group.commit);
        let is_delayed = pending.is_some_and(|it| it.is_quorum(|id| alive.contains(&id)))
            && group.leader.is_some_and(|leader| alive.contains(&leader))
            && self.rng.u32(..ticks) > 0;
        self.counters.add_if("commit delayed", is_delayed);
        is_delayed
    }

    /// Adds a line to the trace.
    pub fn trace(&mut self, line: &str) {
        self.hasher.write_i64(self.now);
        self.hasher.write(line.as_bytes());
        if self.print {
            println!("{:>8.1} {line}", (self.now - START) as f64 / 1000.0);
        }
    }

    /// Counts an event and traces it.
    pub fn record(&mut self, what: &'static str, detail: &str) {
        self.counters.add(what);
        self.trace(&format!("{what}: {detail}"));
    }

    /// The fingerprint of the trace.
    pub fn hash(&self) -> u64 {
        self.hasher.finish()
    }

    /// Keeps the first violation, which ends the seed.
    pub fn check(&mut self, result: Result<(), String>) {
        self.violation = self.violation.take().or(result.err());
    }

    /// Creates the resource with a new UID.
    pub fn create_resource(&mut self) {
        let (names, uid) = (self.kind.names(), format!("resource-{}", self.api.serial));
        self.api.resource = json!({
            "apiVersion": names.api_version, "kind": names.kind,
            "metadata": { "name": NAME, "namespace": "default", "uid": uid, "creationTimestamp": Time(self.timestamp()) },
        });
        self.api.edit_spec(self.user.spec());
        self.collect_at = None;
    }

    /// Begins a foreground deletion of the resource.
    pub fn delete_resource(&mut self) {
        self.api.delete_resource(self.timestamp());
        self.collect_at = Some(self.now + 1000);
    }

    pub fn resource_uid(&self) -> &str {
        let uid = self.api.resource["metadata"]["uid"].as_str();
        uid.unwrap_or_default()
    }

    /// Whether a claim was created for the current resource, or adopted by it.
    pub fn is_own_claim(&self, claim: &PersistentVolumeClaim) -> bool {
        let labels = claim.metadata.labels.as_ref();
        let adopter = claim
            .metadata
            .annotations
            .as_ref()
            .and_then(|it| it.get(ADOPTED_BY));
        let owner = adopter.or_else(|| labels?.get(OWNER_UID));
        owner.is_some_and(|uid| uid == self.resource_uid())
    }

    /// Whether pods run without a StatefulSet.
    pub fn has_orphaned_pods(&self) -> bool {
        self.api.sets.is_empty() && !self.api.pods.is_empty()
    }

    pub fn has_pod(&self, name: &str, uid: &str) -> bool {
        let pod = self.api.pods.get(name);
        pod.is_some_and(|pod| has_uid(&pod.metadata, uid))
    }

    pub fn has_claim(&self, name: &str, uid: &str) -> bool {
        let claim = self.api.claims.get(name);
        claim.is_some_and(|claim| has_uid(&claim.metadata, uid))
    }

    /// An annotation of a pod's claim.
    pub fn mark(&self, pod: &str, key: &str) -> Option<&str> {
        let claim = self.api.claims.get(&format!("data-{pod}"))?;
        claim
            .metadata
            .annotations
            .as_ref()?
            .get(key)
            .map(String::as_str)
    }

    /// The victim of a fault.
    pub fn any_pod(&mut self) -> Option<String> {
        let target = self
            .target
            .take()
            .filter(|pod| self.api.pods.contains_key(pod));
        target.or_else(|| self.rng.choice(self.api.pods.keys()).cloned())
    }

    /// The pod's process, if it runs.
    pub fn running(&self, pod: &str) -> Option<&Process> {
        self.processes.get(pod).filter(|process| process.running)
    }

    pub fn is_silent(&self, pod: &str) -> bool {
        let process = self.processes.get(pod);
        process.is_some_and(|process| process.silent_until > self.now) || self.is_paused(pod)
    }

    pub fn is_paused(&self, pod: &str) -> bool {
        let process = self.processes.get(pod);
        process.is_some_and(|process| process.paused.contains(&self.now))
    }

    /// When the last pause of a process ends.
    pub fn pauses_end(&self) -> i64 {
        let ends = self.processes.values().map(|it| it.paused.end);
        ends.max().unwrap_or(0)
    }

    /// Reads an object by name, as the operator does.
    pub fn read(&self, key: &DependencyKey) -> Option<Value> {
        match key.plural {
            "secrets" => self.secrets.read(&key.name).cloned(),
            "certificates" => self.secrets.certificate(&key.name).cloned(),
            "configmaps" => {
                let mut map = json!(self.api.objects.get(&("ConfigMap", key.name.clone()))?);
                map["metadata"]["uid"] = json!(key.name);
                Some(map)
            }
            _ => None,
        }
    }

    /// Deletes an object. The garbage collector deletes a StatefulSet's pods and claims later.
    pub fn delete_object(&mut self, kind: &'static str, name: &str, uid: &str) -> Option<()> {
        match kind {
            "Secret" | "Certificate" => self.secrets.delete(kind, name, uid),
            "StatefulSet" => {
                let set = self.api.sets.get(name);
                set.filter(|set| has_uid(&set.metadata, uid))?;
                self.api.sets.remove(name);
                let due = self.now + self.rng.i64(0..2000);
                self.deleted_sets.push((due, uid.to_owned()));
                self.dirty = true;
                Some(())
            }
            _ => self.api.objects.remove(&(kind, name.to_owned())).map(drop),
        }
    }

    /// Marks a pod as terminating. Its kubelet removes it.
    pub fn delete_pod(&mut self, pod: &str) {
        self.trace(&format!("{pod} is deleted"));
        self.api.delete_pod(pod, self.timestamp());
        self.dirty = true;
    }

    /// The claim with this name, if it has this UID.
    pub fn claim_mut(&mut self, name: &str, uid: &str) -> Option<&mut PersistentVolumeClaim> {
        let claim = self.api.claims.get_mut(name);
        claim.filter(|claim| has_uid(&claim.metadata, uid))
    }

    /// Marks a claim as terminating, if it has this UID. It is removed when no pod mounts it.
    pub fn delete_claim(&mut self, name: &str, uid: &str) -> Option<()> {
        let now = Time(self.timestamp());
        let metadata = &mut self.claim_mut(name, uid)?.metadata;
        metadata.deletion_timestamp.get_or_insert(now);
        self.dirty = true;
        Some(())
    }

    /// Binds and resizes the claims, and syncs each StatefulSet once. Returns the pods that the caller must delete.
    pub fn run_controller(&mut self) -> Vec<String> {
        self.controller.mark_reconciled();
        self.api.bind_claims();
        let (pods, mut deleted) = (self.api.pods.len(), Vec::new());
        for set in Vec::from_iter(self.api.sets.keys().cloned()) {
            match self.api.run_controller(&set, self.timestamp()) {
                Ok(pods) => deleted.extend(pods),
                Err(unsupported) => self.check(Err(unsupported)),
            }
        }
        self.dirty = self.api.pods.len() != pods;
        deleted
    }
}

pub(super) fn env() -> Env {
    Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member".into(),
        is_ipv6: false,
        operator_namespace: None,
        platform: Platform::Kubernetes,
    }
}

/// The condition of this type in a status, or null.
pub(super) fn condition_of<'s>(status: &'s Value, type_: &str) -> &'s Value {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let found = conditions.find(|condition| condition["type"] == type_);
    found.unwrap_or(&Value::Null)
}

pub(super) fn has_uid(metadata: &ObjectMeta, uid: &str) -> bool {
    metadata.uid.as_deref() == Some(uid)
}

pub(super) fn is_owned_by(metadata: &ObjectMeta, uid: &str) -> bool {
    let mut owners = metadata.owner_references.iter().flatten();
    owners.any(|owner| owner.uid == uid)
}

fn image(spec: Option<&PodSpec>) -> &str {
    let image = spec.and_then(|spec| spec.containers.first()?.image.as_deref());
    image.unwrap_or_default()
}

pub(super) fn pod_image(pod: &Pod) -> &str {
    image(pod.spec.as_ref())
}

pub(super) fn set_image(set: &StatefulSet) -> &str {
    let spec = set.spec.as_ref();
    image(spec.and_then(|spec| spec.template.spec.as_ref()))
}

pub(super) fn replicas(set: &StatefulSet) -> i32 {
    let replicas = set.spec.as_ref().and_then(|spec| spec.replicas);
    replicas.unwrap_or(1)
}

pub(super) fn partition(set: &StatefulSet) -> i32 {
    let spec = set.spec.as_ref();
    let rolling = spec.and_then(|spec| spec.update_strategy.as_ref()?.rolling_update.as_ref());
    rolling.and_then(|rolling| rolling.partition).unwrap_or(0)
}

pub(super) fn has_same_template(a: &StatefulSet, b: &StatefulSet) -> bool {
    a.spec.as_ref().map(|spec| &spec.template) == b.spec.as_ref().map(|spec| &spec.template)
}

/// The revision of a stored StatefulSet's template. A current status saves hashing it.
pub(super) fn update_revision(api: &FakeApi, set: &StatefulSet) -> String {
    let status = set.status.as_ref().filter(|_| is_synced(set));
    let known = status.and_then(|status| status.update_revision.clone());
    known.unwrap_or_else(|| api.update_revision(set))
}
