//! The simulated [`Host`]: the interface through which the reconciler reads and changes Kubernetes and calls the pods. The
//! operator may be killed before and after each effect, its observations may be stale, and its requests may be lost or
//! duplicated.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::jiff::Timestamp;
use quorate_engine::{Host, HostError, IssuedSecret, Key, Snapshot};
use quorate_plan::{
    Action, AnalysisRun, AnyKind, DependencyKey, Env, Event, ManagedCertificate, Object, Observed,
    StatusResponse, TokenSecret, is_analysed, is_pod_of,
};
use quorate_wire::CertificateProblem;
use serde_json::Value;

use super::cluster::{Cluster, NAME, env, has_uid, is_owned_by, partition, replicas, set_image};
use super::members::Members;
use super::observation::{MAX_RESPONSE_AGE, Observation};
use super::outage::{Call, DRIFT_CHECK, MEMBER_STATUS};
use super::world::{Request, Side, World};
use super::{marks, preconditions};

/// The host of one reconcile.
pub(super) struct SimHost<'w, M> {
    world: &'w mut World<M>,
    /// The resourceVersions of the observed StatefulSets.
    sets: BTreeMap<String, String>,
    seen: Observation,
    /// Only the resource was observed, so a status write repeats what the stored one says.
    is_aborted: bool,
    /// The operator's process was killed, so no further effect happens.
    pub killed: bool,
}

fn timed_out() -> HostError {
    HostError::Unavailable("the request timed out".into())
}

impl<'w, M: Members> SimHost<'w, M> {
    pub fn new(world: &'w mut World<M>) -> Self {
        SimHost {
            world,
            sets: BTreeMap::new(),
            seen: Observation::default(),
            is_aborted: false,
            killed: false,
        }
    }

    /// Fails a call during its outage.
    fn admit(&mut self, call: Call) -> Result<(), HostError> {
        let cluster = &self.world.cluster;
        if let Some(((method, part), until)) = cluster.failing_call
            && cluster.now < until
            && method == call.0
            && ["", call.1].contains(&part)
        {
            return Err(timed_out());
        }
        self.world.outage.admit(call, cluster.now)
    }

    /// Between two effects, other events may happen and the operator may be killed.
    fn crash_point(&mut self) -> Result<(), HostError> {
        let cluster = &mut self.world.cluster;
        self.world.members.interfere(cluster);
        if self.killed {
            cluster.counters.add("operator killed between two writes");
            return Err(HostError::Unavailable("the operator was killed".into()));
        }
        Ok(())
    }

    /// A crash point at which a test's write fault may also strike.
    fn fault_point(&mut self, side: Side) -> Result<(), HostError> {
        let (fault, write) = (&mut self.world.write_fault, self.world.writes);
        if let Some(fault) = fault.take_if(|fault| fault.write == write && fault.side == side) {
            self.killed = fault.kills;
            return Err(timed_out());
        }
        let cluster = &mut self.world.cluster;
        self.killed |= cluster.chance(cluster.parameters.kill_rate / 2);
        self.crash_point()
    }

    /// Records the result of a check on a write.
    fn check(&mut self, write: &str, result: anyhow::Result<()>) {
        if self.world.checks_writes {
            self.world
                .cluster
                .check(result.map_err(|why| format!("{write}: {why:#}")));
        }
    }

    /// Executes a write between two fault points.
    fn write<T>(
        &mut self,
        execute: impl FnOnce(&mut Self) -> Result<T, HostError>,
    ) -> Result<T, HostError> {
        self.world.writes += 1;
        self.world.last_write = self.world.cluster.now;
        self.fault_point(Side::Before)?;
        let done =
            execute(self).inspect_err(|error| self.world.cluster.trace(&error.to_string()))?;
        self.fault_point(Side::After)?;
        Ok(done)
    }

    fn snapshot(&mut self) -> Snapshot {
        let cluster = &mut self.world.cluster;
        let now = cluster.now;
        let stale = self.world.stale.take().filter(|(_, old)| {
            cluster.faults_allowed() && old.resource["metadata"]["uid"] == cluster.resource_uid()
        });
        cluster
            .counters
            .add_if("stale observation", stale.is_some());
        let (at, mut seen) = stale.unwrap_or_else(|| (cluster.now, objects(cluster)));
        if M::SCENARIOS.replays && cluster.chance(cluster.parameters.replay_rate) {
            self.world.stale = Some((at, seen.clone()));
        }
        seen.observed.members = self.poll_members(&seen.observed);
        let mut responses = seen.observed.members.values_mut();
        if let Some(first) = responses.next()
            && let Err(error) = self.admit(MEMBER_STATUS)
        {
            first.status = Err(error.to_string());
        }
        seen.observed.metrics = self.metrics(&seen);
        seen.observed.certificate_problem =
            certificate_problem(&self.world.cluster, &seen.resource);
        self.seen = Observation::of(&seen, now, at < now && at <= self.world.expected_write);
        for (name, set) in &seen.observed.stateful_sets {
            let version = set.metadata.resource_version.clone();
            self.sets.insert(name.clone(), version.unwrap_or_default());
        }
        self.world
            .members
            .observe(&mut self.world.cluster, &mut seen, at);
        seen
    }

    /// Each pod's status. Sometimes it replays an older response, more often if that is from a previous pod.
    fn poll_members(&mut self, observed: &Observed) -> BTreeMap<String, StatusResponse> {
        let (members, cluster) = (&self.world.members, &mut self.world.cluster);
        let mut responses = BTreeMap::new();
        for (name, pod) in &observed.pods {
            let pod_uid = match cluster.processes.get(name) {
                Some(process) => process.pod_uid.clone(),
                None => pod.metadata.uid.clone().unwrap_or_default(),
            };
            let old = self.world.status_responses.get(name);
            let old = old.filter(|old| match old.pod_uid == pod_uid {
                true => M::SCENARIOS.replays && cluster.chance(cluster.parameters.replay_rate / 2),
                false if cluster.parameters.replays_replaced_pods => {
                    cluster.now < old.at.as_millisecond() + MAX_RESPONSE_AGE
                }
                false => cluster.chance(500),
            });
            let response = old.cloned().unwrap_or_else(|| {
                let status = match cluster.running(name) {
                    Some(_) if cluster.is_silent(name) => Err("timed out"),
                    running => running
                        .and_then(|_| members.status(cluster, name))
                        .ok_or("connection refused"),
                };
                StatusResponse {
                    pod_uid,
                    at: cluster.timestamp(),
                    status: status.map_err(str::to_owned),
                }
            });
            let is_ready = response.status.as_ref().is_ok_and(|status| status.ready);
            if is_ready && !has_uid(&pod.metadata, &response.pod_uid) {
                cluster
                    .counters
                    .add("stale ready status from a replaced pod");
            }
            responses.insert(name.clone(), response);
        }
        self.world.status_responses.extend(responses.clone());
        responses
    }

    /// The reachable members' Prometheus metrics, during an analysis.
    fn metrics(&self, seen: &Snapshot) -> BTreeMap<String, String> {
        let cluster = &self.world.cluster;
        if !is_analysed(&seen.resource) {
            return BTreeMap::new();
        }
        let Ok(desired) = cluster.kind.validate(&seen.resource, &self.env()) else {
            return BTreeMap::new();
        };
        let (slo, pods) = (desired.slo(), seen.observed.pods.keys());
        let metrics = pods
            .filter(|pod| !cluster.is_silent(pod))
            .filter_map(|pod| {
                let stats = cluster.running(pod)?.request_stats;
                Some((pod.clone(), slo.fake_metrics(stats.requests, stats.errors)))
            });
        metrics.collect()
    }

    fn apply_set(&mut self, set: StatefulSet) -> Result<StatefulSet, HostError> {
        let cluster = &mut self.world.cluster;
        let name = set.metadata.name.clone().unwrap_or_default();
        let seen = self.sets.get(&name).cloned();
        let live = cluster.api.sets.get(&name);
        if live.is_some_and(|live| live.metadata.owner_references != set.metadata.owner_references)
        {
            return Err(HostError::NotOwned(name));
        }
        let is_current =
            seen.as_ref() == live.and_then(|live| live.metadata.resource_version.as_ref());
        let changes_spec = is_current && live.is_none_or(|live| live.spec != set.spec);
        if live.is_none() {
            // They were garbage collected with the previous StatefulSet.
            cluster.api.revisions.remove(&name);
        } else if changes_spec {
            self.world.expected_write = cluster.now;
            let result =
                preconditions::check_apply(cluster, &self.seen, &cluster.api.sets[&name], &set);
            // A temporary StatefulSet has no rollout.
            if cluster.kind.set_names(NAME).contains(&name) {
                self.check(&format!("{name} is applied"), result);
            }
        }
        let cluster = &mut self.world.cluster;
        self.world.members.check_apply(cluster, &set, changes_spec);
        if changes_spec {
            let (replicas, partition, image) = (replicas(&set), partition(&set), set_image(&set));
            let detail = format!("{name}, replicas {replicas}, partition {partition}, {image}");
            cluster.record("Apply", &detail);
            cluster.aim(None);
            cluster.dirty = true;
        }
        cluster.api.apply(set, seen.as_deref(), cluster.timestamp())
    }

    /// Executes an action. `None` is a conflict: the object with that UID is gone.
    fn execute(&mut self, action: &Action) -> Option<Result<(), HostError>> {
        let cluster = &mut self.world.cluster;
        let owner = OwnerReference {
            uid: self.seen.resource["metadata"]["uid"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
            name: NAME.to_owned(),
            ..OwnerReference::default()
        };
        match action {
            Action::MarkClaim {
                name,
                uid,
                annotations,
                owned,
            } => {
                let metadata = &mut cluster.claim_mut(name, uid)?.metadata;
                metadata
                    .annotations
                    .get_or_insert_default()
                    .extend(annotations.clone());
                metadata.owner_references = owned.then(|| vec![owner]);
            }
            Action::LabelClaim { name, uid, patch } => {
                patch.apply(&mut cluster.claim_mut(name, uid)?.metadata);
            }
            Action::GrowClaim { name, uid, size } => {
                if cluster.chance(250) {
                    cluster.counters.add("growth denied");
                    return Some(Err(HostError::Denied(name.clone())));
                }
                let spec = cluster.claim_mut(name, uid)?.spec.as_mut()?;
                let requests = spec.resources.as_mut()?.requests.as_mut()?;
                requests.insert("storage".into(), Quantity(size.clone()));
                cluster.dirty = true;
            }
            Action::OwnPod { name, uid, owned } => {
                let pod = cluster.api.pods.get_mut(name);
                let pod = pod.filter(|pod| has_uid(&pod.metadata, uid))?;
                let owners = pod.metadata.owner_references.get_or_insert_default();
                owners.retain(|other| other.uid != owner.uid);
                owners.extend(owned.then_some(owner));
            }
            Action::OrphanSet { name, uid } => {
                let set = cluster.api.sets.get(name);
                set.filter(|set| has_uid(&set.metadata, uid))?;
                cluster.api.orphan(name);
            }
            Action::PatchRolloutStatus { name, .. } => {
                cluster.check(Err(format!(
                    "a store has no Rollout, but {name} is patched"
                )));
            }
            // Only an edit of a setting makes an object obsolete.
            Action::DeleteObject { name, .. } if cluster.user.settings.is_empty() => {
                cluster.check(Err(format!("{name} is deleted")));
            }
            Action::DeleteObject {
                kind, name, uid, ..
            } => {
                cluster.delete_object(kind, name, uid)?;
                if *kind == "StatefulSet" {
                    self.world.members.on_delete_set(cluster, name);
                }
            }
            Action::DeleteClaim { name, uid } => cluster.delete_claim(name, uid)?,
            Action::DeletePod { name, uid } if !cluster.has_pod(name, uid) => return None,
            Action::DeletePod { name, .. } => {
                self.world.expected_write = cluster.now;
                self.world.members.terminate(cluster, name);
                cluster.aim(None);
            }
            Action::AdminRequest {
                pod,
                pod_uid,
                request,
            } => {
                cluster.aim(Some(pod.as_str()));
                return Some(self.send(Request {
                    pod: pod.clone(),
                    pod_uid: pod_uid.clone(),
                    request: request.clone(),
                }));
            }
        }
        Some(Ok(()))
    }

    /// A request may be lost, its response may be lost, and it may arrive again later.
    fn send(&mut self, request: Request) -> Result<(), HostError> {
        let cluster = &mut self.world.cluster;
        if cluster.chance(47) || cluster.is_silent(&request.pod) {
            cluster.counters.add("member request lost");
            return Err(timed_out());
        }
        let is_duplicated = M::SCENARIOS.replays && cluster.chance(100);
        if is_duplicated {
            cluster.counters.add("member request delivered again later");
            let due = cluster.now + cluster.rng.i64(0..6000);
            self.world.duplicates.push((due, request.clone()));
        }
        let response = self.world.deliver(&request);
        let cluster = &mut self.world.cluster;
        if cluster.chance(if is_duplicated { 450 } else { 47 }) {
            cluster.counters.add("member response lost");
            return Err(timed_out());
        }
        response.map_err(HostError::Refused)
    }
}

/// The resource and its objects, as the API server has them now.
fn objects(cluster: &Cluster) -> Snapshot {
    let (api, uid) = (&cluster.api, cluster.resource_uid());
    let (mut stateful_sets, mut pods) = (api.sets.clone(), api.pods.clone());
    stateful_sets.retain(|_, set| is_owned_by(&set.metadata, uid));
    pods.retain(|_, pod| is_pod_of(pod, uid, &stateful_sets));
    Snapshot {
        resource: api.resource.clone(),
        observed: Observed {
            stateful_sets,
            pods,
            claims: api.claims.clone(),
            objects: api.objects.values().cloned().collect(),
            ..Observed::default()
        },
    }
}

/// Reports a missing TLS Secret. Those that exist are valid.
fn certificate_problem(cluster: &Cluster, resource: &Value) -> Option<CertificateProblem> {
    let tls = cluster.kind.tls_state(resource);
    let name = tls.secret_to_validate()?;
    let is_missing = cluster.secrets.get(name).is_none();
    is_missing.then(|| CertificateProblem::fatal(format!("there is no Secret `{name}`")))
}

impl<M: Members> Host for SimHost<'_, M> {
    fn env(&self) -> Env {
        env()
    }

    fn now(&self) -> Timestamp {
        self.world.cluster.timestamp()
    }

    async fn observe(&mut self, _: &dyn AnyKind, _: &Key) -> Result<Option<Snapshot>, HostError> {
        self.crash_point()?;
        self.admit(("observe", ""))?;
        Ok((!self.world.cluster.api.resource.is_null()).then(|| self.snapshot()))
    }

    fn observe_resource(&mut self, _: &Key) -> Option<Value> {
        self.is_aborted = true;
        self.seen.resource = self.world.cluster.api.resource.clone();
        Some(self.seen.resource.clone()).filter(|it| !it.is_null())
    }

    fn check_observation(&mut self, _: &dyn AnyKind) -> Result<(), HostError> {
        self.admit(("check_observation", ""))
    }

    fn check_repeated_drift(&mut self) -> Result<(), HostError> {
        self.admit(("check_repeated_drift", ""))
    }

    async fn ensure_token(&mut self, token: &TokenSecret) -> Result<(), HostError> {
        self.admit(("ensure_token", ""))?;
        if self.world.cluster.secrets.get(token.name()).is_some() {
            return Ok(());
        }
        self.write(|host| {
            let cluster = &mut host.world.cluster;
            let random = std::array::from_fn(|_| cluster.rng.u8(..));
            cluster.secrets.write(token.build(random));
            Ok(())
        })
    }

    async fn delete_token(&mut self, _: &TokenSecret) -> Result<(), HostError> {
        self.admit(("delete_token", ""))
    }

    async fn ensure_certificate(
        &mut self,
        certificate: &ManagedCertificate,
    ) -> Result<Option<IssuedSecret>, HostError> {
        self.admit(("ensure_certificate", ""))?;
        let now = self.now();
        let issue = |host: &mut Self| host.world.cluster.secrets.issue(certificate, now);
        if self.world.cluster.secrets.is_issued(certificate) {
            return issue(self);
        }
        self.write(issue)
    }

    async fn read(&mut self, key: &DependencyKey) -> Result<Option<Value>, HostError> {
        self.admit(("read", ""))?;
        Ok(self.world.cluster.read(key))
    }

    async fn write_secret(&mut self, secret: &Secret) -> Result<Value, HostError> {
        self.admit(("write_secret", ""))?;
        self.write(|host| {
            let cluster = &mut host.world.cluster;
            let stored = cluster.secrets.write(secret.clone());
            let name = secret.metadata.name.as_deref().unwrap_or_default();
            cluster.record("WriteSecret", name);
            Ok(stored)
        })
    }

    async fn apply(&mut self, object: Object) -> Result<Object, HostError> {
        let cluster = &mut self.world.cluster;
        let is_applied = cluster.api.is_applied(&object);
        if !is_applied && !self.seen.resource["metadata"]["deletionTimestamp"].is_null() {
            let (kind, name) = (object.kind(), object.name());
            cluster.check(Err(format!(
                "{kind} {name} is written while the resource is being deleted"
            )));
        }
        let call = ("apply", object.kind());
        let execute = |host: &mut Self| match object {
            Object::StatefulSet(set) => host.apply_set(set).map(Object::StatefulSet),
            other if is_applied => Ok(other),
            other => {
                let key = (other.kind(), other.name().to_owned());
                let cluster = &mut host.world.cluster;
                cluster.secrets.version += u64::from(key.0 == "ConfigMap");
                cluster.api.objects.insert(key, other.clone());
                Ok(other)
            }
        };
        if is_applied {
            self.crash_point()?;
            self.admit(DRIFT_CHECK)
                .map_err(|error| HostError::DriftUnchecked(Box::new(error)))?;
            return execute(self);
        }
        self.admit(call)?;
        self.write(execute)
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        self.admit(("run_action", action.name()))?;
        self.write(|host| {
            let cluster = &mut host.world.cluster;
            cluster.trace(&format!("{action:?}"));
            host.world.members.check_action(cluster, action);
            let result = preconditions::check_action(
                cluster,
                host.world.members.group(),
                &host.seen,
                action,
            );
            host.check(action.name(), result);
            let conflict = || Err(HostError::Conflict(action.name().into()));
            host.execute(action).unwrap_or_else(conflict)?;
            host.world.cluster.counters.add(action.name());
            Ok(())
        })
    }

    async fn create_analysis_run(&mut self, run: &AnalysisRun) -> Result<(), HostError> {
        self.admit(("create_analysis_run", ""))?;
        self.write(|host| {
            let world = &mut *host.world;
            world.members.create_analysis_run(&mut world.cluster, run);
            Ok(())
        })
    }

    async fn emit(&mut self, event: &Event) -> Result<(), HostError> {
        self.admit(("emit", ""))?;
        let outage = &mut self.world.outage;
        if event.warning && outage.call.is_some() {
            outage.warnings.push(event.message.clone());
        }
        let detail = format!("{}: {}", event.reason, event.message);
        self.world.cluster.record("Emit", &detail);
        Ok(())
    }

    async fn write_status(&mut self, status: Value) -> Result<String, HostError> {
        self.admit(("write_status", ""))?;
        self.write(|host| {
            let cluster = &mut host.world.cluster;
            let version = &cluster.api.resource["metadata"]["resourceVersion"];
            if *version != host.seen.resource["metadata"]["resourceVersion"] {
                cluster.counters.add("status write in conflict");
                return Err(HostError::Conflict("the resource".into()));
            }
            cluster.counters.add("WriteStatus");
            host.world.members.record_status(cluster, &status);
            host.world.expected_write = cluster.now;
            if !host.is_aborted {
                let result =
                    marks::check_status(cluster, host.world.members.group(), &host.seen, &status);
                host.check("the status is written", result);
            }
            Ok(host.world.cluster.api.set_status(status))
        })
    }
}
