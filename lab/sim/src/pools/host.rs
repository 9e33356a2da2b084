//! The simulated [`Host`] of the reconciler. The operator may be killed around any effect, and its requests may be lost.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use quorate_engine::{Host, HostError, Key, Snapshot};
use quorate_plan::{
    Action, AnalysisRun, AnyKind, Env, ErrorBudget, Event, Object, Observed, StatusResponse,
    is_analysed,
};
use serde_json::Value;

use super::world::World;
use crate::operator::nodes::timestamp;

/// Whether a fault strikes before or after a write takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Before,
    After,
}

/// An injected failure of one operator write, which may also kill the operator.
#[derive(Clone, Copy, Debug)]
pub(super) struct WriteFault {
    /// The write's number, from 1.
    pub write: u32,
    pub side: Side,
    pub kills: bool,
}

pub(super) struct SimHost<'w> {
    pub world: &'w mut World,
    /// The resourceVersions of the StatefulSets that were observed, and of the resource.
    sets: BTreeMap<String, String>,
    version: String,
    pub killed: bool,
}

impl<'w> SimHost<'w> {
    pub fn new(world: &'w mut World) -> Self {
        SimHost {
            world,
            sets: BTreeMap::new(),
            version: String::new(),
            killed: false,
        }
    }

    /// Randomly kills the operator between two effects.
    fn maybe_kill(&mut self) -> Result<(), HostError> {
        self.killed |= self.world.faults_allowed() && self.world.rng.u32(..1000) < 4;
        if self.killed {
            self.world.count("operator killed between two effects");
            return Err(HostError::Unavailable("the operator was killed".into()));
        }
        Ok(())
    }

    /// Injects faults. It is called before and after each write.
    fn fault_point(&mut self, side: Side) -> Result<(), HostError> {
        let world = &mut *self.world;
        world.writes += u32::from(side == Side::Before);
        world.last_write = world.now;
        let is_due = |fault: &WriteFault| fault.write == world.writes && fault.side == side;
        if let Some(fault) = world.write_fault.take_if(|fault| is_due(fault)) {
            self.killed = fault.kills;
            return Err(HostError::Unavailable("the request timed out".into()));
        }
        self.maybe_kill()
    }

    fn snapshot(&mut self) -> Snapshot {
        let responses = self.poll_members();
        let world = &mut *self.world;
        let pods = &world.api.pods;
        let own = responses.iter().filter_map(|(name, response)| {
            let is_its_own = pods[name].metadata.uid.as_ref() == Some(&response.pod_uid);
            let status = response.status.as_ref().ok().filter(|_| is_its_own)?;
            Some((name, &status.restart_blockers))
        });
        let idle = own.clone().filter(|(_, blockers)| blockers.is_empty());
        let idle: BTreeSet<_> = idle.map(|(name, _)| name.clone()).collect();
        let needed = own.filter(|(_, blockers)| blockers.iter().any(|one| one.is_needed));
        world.checker.needed = needed.map(|(name, _)| name.clone()).collect();
        world
            .checker
            .observe(&world.api, &world.members, idle, world.now);
        world.checker.wanted = world.wanted();
        let version = |set: &StatefulSet| set.metadata.resource_version.clone().unwrap_or_default();
        let sets = world.api.sets.iter();
        self.sets = sets
            .map(|(name, set)| (name.clone(), version(set)))
            .collect();
        let resource = world.api.resource.clone();
        self.version = resource["metadata"]["resourceVersion"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        let (shown, world) = (self.metrics(&resource), &*self.world);
        // Failing requests burn the error budget. The user is paged and reverts, unless the operator rolls back.
        let burns = world.members.any_returns_errors() && world.user.is_bad();
        Snapshot {
            observed: Observed {
                metrics: shown,
                argo: world.argo(),
                budget: Some(ErrorBudget {
                    remaining: Some(0.5),
                    is_burning: Some(burns),
                }),
                stateful_sets: world.api.sets.clone(),
                pods: world.api.pods.clone(),
                claims: world.api.claims.clone(),
                members: responses,
                objects: world.api.objects.values().cloned().collect(),
                ..Observed::default()
            },
            resource,
        }
    }

    /// Each pod's status. Under faults it is often the stale status of an earlier pod with that name, with its old timestamp.
    fn poll_members(&mut self) -> BTreeMap<String, StatusResponse> {
        let world = &mut *self.world;
        let (faults, mut has_stale_status) = (world.faults_allowed(), false);
        for (name, pod) in &world.api.pods {
            let pod_uid = pod.metadata.uid.clone().unwrap_or_default();
            let old = world.status_responses.get(name).filter(|_| faults);
            let old = old.filter(|old| old.pod_uid != pod_uid && world.rng.bool());
            if let Some(old) = old {
                has_stale_status |= old.status.as_ref().is_ok_and(|status| status.ready);
                continue;
            }
            let response = StatusResponse {
                pod_uid,
                at: timestamp(world.now),
                status: world.members.status(name, world.now),
            };
            world.status_responses.insert(name.clone(), response);
        }
        world
            .counters
            .add_if("ready answer of an earlier pod", has_stale_status);
        let responses = world.status_responses.iter();
        let responses = responses.filter(|(name, _)| world.api.pods.contains_key(*name));
        responses
            .map(|(name, response)| (name.clone(), response.clone()))
            .collect()
    }

    /// The members' metrics, if an analysis needs them.
    fn metrics(&self, resource: &Value) -> BTreeMap<String, String> {
        let world = &*self.world;
        if !is_analysed(resource) {
            return BTreeMap::new();
        }
        let Ok(desired) = world.kind.validate(resource, &self.env()) else {
            return BTreeMap::new();
        };
        let slo = desired.slo();
        let shown = world.api.pods.keys().filter_map(|pod| {
            let counts = world.members.request_counts(pod, world.now)?;
            Some((
                pod.clone(),
                slo.fake_metrics(counts.requests, counts.errors),
            ))
        });
        shown.collect()
    }

    fn execute(&mut self, action: &Action) -> Result<(), HostError> {
        let (world, conflict) = (&mut *self.world, || {
            HostError::Conflict(action.name().into())
        });
        match action {
            Action::DeletePod { name, uid } => {
                let pod = world.api.pods.get(name);
                pod.filter(|pod| pod.metadata.uid.as_ref() == Some(uid))
                    .ok_or_else(conflict)?;
                let checked = world.checker.check_restart(&world.members, name);
                world.record(checked);
                world.disrupt(name);
            }
            Action::MarkClaim {
                name,
                uid,
                annotations,
                ..
            } => {
                let claim = world.api.claims.get_mut(name);
                let claim = claim.filter(|claim| claim.metadata.uid.as_ref() == Some(uid));
                let existing = &mut claim.ok_or_else(conflict)?.metadata.annotations;
                existing.get_or_insert_default().extend(annotations.clone());
            }
            Action::DeleteClaim { name, uid } => {
                let claim = world.api.claims.get_mut(name);
                let claim = claim.filter(|claim| claim.metadata.uid.as_ref() == Some(uid));
                let now = Time(timestamp(world.now));
                claim.ok_or_else(conflict)?.metadata.deletion_timestamp = Some(now);
            }
            Action::AdminRequest {
                pod,
                pod_uid,
                request,
            } => {
                let lost = || HostError::Unavailable("the request timed out".into());
                let roll = if world.faults_allowed() {
                    world.rng.u8(..)
                } else {
                    255
                };
                let process = world.members.processes.get(pod);
                if roll < 12 || process.is_some_and(|process| process.silent_until > world.now) {
                    world.count("member request lost");
                    return Err(lost());
                }
                let response = world.members.deliver(pod, pod_uid, request, world.now);
                if roll < 24 {
                    world.count("answer of a member lost");
                    return Err(lost());
                }
                response.map_err(HostError::Refused)?;
            }
            // This simulation never expands volumes.
            Action::GrowClaim { .. } | Action::OwnPod { .. } | Action::OrphanSet { .. } => {
                world.record(Err(format!("{} was not to be expected", action.name())));
            }
        }
        Ok(())
    }
}

impl Host for SimHost<'_> {
    fn env(&self) -> Env {
        Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member".into(),
            operator_namespace: None,
            platform: quorate_plan::Platform::Kubernetes,
        }
    }

    fn now(&self) -> Timestamp {
        timestamp(self.world.now)
    }

    async fn observe(&mut self, _: &dyn AnyKind, _: &Key) -> Result<Option<Snapshot>, HostError> {
        self.maybe_kill()?;
        Ok((!self.world.api.resource.is_null()).then(|| self.snapshot()))
    }

    async fn apply(&mut self, object: Object) -> Result<Object, HostError> {
        let changes = !self.world.api.is_applied(&object);
        if changes {
            self.fault_point(Side::Before)?;
        }
        let world = &mut *self.world;
        if changes && world.api.is_deleting() {
            let (kind, name) = (object.kind(), object.name());
            world.record(Err(format!(
                "{kind} {name} is written while the resource is being deleted"
            )));
        }
        let applied = match object {
            Object::StatefulSet(set) => {
                let name = set.metadata.name.clone().unwrap_or_default();
                let checked = world.checker.check_apply(&world.api, &world.members, &set);
                world.record(checked);
                let seen = self.sets.get(&name).map(String::as_str);
                let before = world.api.sets.get(&name).map(|set| set.spec.clone());
                let applied = world.api.apply(set, seen, timestamp(world.now))?;
                if before != Some(applied.spec.clone()) {
                    world.count("Apply");
                    world.trace_set(&applied);
                }
                Object::StatefulSet(applied)
            }
            other => {
                let key = (other.kind(), other.name().to_owned());
                world.api.objects.insert(key, other.clone());
                other
            }
        };
        if changes {
            self.fault_point(Side::After)?;
        }
        Ok(applied)
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        self.fault_point(Side::Before)?;
        self.world.trace(|| format!("{action:?}"));
        let done = self.execute(action);
        self.world.trace(|| format!("{done:?}"));
        done?;
        self.world.count(action.name());
        self.fault_point(Side::After)
    }

    async fn create_analysis_run(&mut self, run: &AnalysisRun) -> Result<(), HostError> {
        self.fault_point(Side::Before)?;
        self.world.create_run(run);
        self.fault_point(Side::After)
    }

    async fn emit(&mut self, event: &Event) -> Result<(), HostError> {
        self.world
            .trace(|| format!("event {}: {}", event.reason, event.message));
        Ok(())
    }

    async fn write_status(&mut self, status: Value) -> Result<String, HostError> {
        self.fault_point(Side::Before)?;
        let current = self.world.api.resource["metadata"]["resourceVersion"].as_str();
        if current != Some(self.version.as_str()) {
            return Err(HostError::Conflict("the resource".into()));
        }
        let world = &mut *self.world;
        // The user retries a good version, so only bad ones count as rejected.
        if world.user.is_bad() {
            world.checker.record_rollback(&status["rollout"]);
        }
        let version = world.api.set_status(status);
        self.fault_point(Side::After)?;
        Ok(version)
    }
}
