//! The engine's host in the simulation. The operator may be killed before and after each effect, its observations may be stale,
//! and its requests may be lost or duplicated.

use std::collections::BTreeMap;

use quorate_engine::{Host, HostError, Key, Snapshot};
use quorate_model::is_synced;
use quorate_plan::testing::group::{FakeGroup, format_id};
use quorate_plan::{
    Action, AnyKind, Env, Event, Object, Observed, StatusResponse, is_analysed, is_pod_of,
};
use quorate_wire::{MemberRequest, MemberState, MemberStatus};
use serde_json::Value;

use super::COUNT;
use super::nodes::timestamp;
use super::world::{DelayedRequest, World};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::jiff::Timestamp;

pub(super) struct SimHost<'w> {
    pub world: &'w mut World,
    /// UID and resourceVersion of the StatefulSet that was observed.
    set: Option<(String, String)>,
    resource_version: String,
    resource_uid: String,
    /// The operator's process was killed, so no further effect happens.
    pub killed: bool,
}

impl<'w> SimHost<'w> {
    pub fn new(world: &'w mut World) -> Self {
        SimHost {
            world,
            set: None,
            resource_version: String::new(),
            resource_uid: String::new(),
            killed: false,
        }
    }

    /// Between two effects, other events may happen and the operator may be killed.
    fn crash_point(&mut self) -> Result<(), HostError> {
        self.world.interfere();
        self.killed |= self.world.faults_allowed() && self.world.rng.u32(..1000) < 4;
        if self.killed {
            self.world
                .counters
                .add("operator killed between two effects");
            return Err(HostError::Unavailable("the operator was killed".into()));
        }
        Ok(())
    }

    fn effect<T>(
        &mut self,
        what: &str,
        carry_out: impl FnOnce(&mut Self) -> Result<T, HostError>,
    ) -> Result<T, HostError> {
        self.crash_point()?;
        let done = carry_out(self);
        if let Err(failure) = &done {
            self.world.trace(|| format!("{what}: {failure}"));
        }
        self.crash_point()?;
        done
    }

    fn observe_world(&mut self) -> Option<Snapshot> {
        let world = &mut *self.world;
        let faults = world.faults_allowed();
        let old = world.stale.take().filter(|_| faults);
        world.counters.add_if("stale observation", old.is_some());
        let (at, mut seen) = match old {
            Some(seen) => seen,
            None => {
                let resource = world.api.resource.clone()?;
                let set = world.api.set.clone();
                let uid = world.api.resource_uid();
                let is_ours =
                    |metadata: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta| {
                        metadata
                            .owner_references
                            .iter()
                            .flatten()
                            .any(|owner| owner.uid == uid)
                    };
                let sets = set.filter(|set| is_ours(&set.metadata));
                let stateful_sets = sets
                    .into_iter()
                    .map(|set| (super::SET.clone(), set))
                    .collect();
                let pods = world.api.pods.iter();
                let pods = pods.filter(|(_, pod)| is_pod_of(pod, uid, &stateful_sets));
                let seen = Snapshot {
                    resource,
                    observed: Observed {
                        pods: pods
                            .map(|(name, pod)| (name.clone(), pod.clone()))
                            .collect(),
                        claims: world.api.claims.clone(),
                        stateful_sets,
                        ..Observed::default()
                    },
                };
                (world.now, seen)
            }
        };
        world.api.resource.as_ref()?;
        seen.observed.members = self.query_members(&seen.observed);
        seen.observed.metrics = self.metrics(&seen);
        let world = &mut *self.world;
        // Keep the responses of deleted pods, to replay them for their replacements.
        world.status_responses.extend(seen.observed.members.clone());
        // Decide now, because cloning the snapshot is expensive.
        let again = faults && world.rng.u8(..) < 24;
        world.stale = again.then(|| (at, seen.clone()));
        self.remember(at, &seen);
        Some(seen)
    }

    /// The members' Prometheus metrics, during an analysis.
    fn metrics(&self, seen: &Snapshot) -> BTreeMap<String, String> {
        let world = &*self.world;
        if !is_analysed(&seen.resource) {
            return BTreeMap::new();
        }
        let Ok(desired) = super::KIND.validate(&seen.resource, &self.env()) else {
            return BTreeMap::new();
        };
        let slo = desired.slo();
        let shown = seen.observed.pods.keys().filter_map(|pod| {
            let stats = world.nodes.request_stats(pod, world.now)?;
            Some((pod.clone(), slo.fake_metrics(stats.requests, stats.errors)))
        });
        shown.collect()
    }

    /// Each pod's status. Sometimes it replays an older response, more often if that is from a previous pod.
    fn query_members(&mut self, observed: &Observed) -> BTreeMap<String, StatusResponse> {
        let world = &mut *self.world;
        let faults = world.faults_allowed();
        let mut responses = BTreeMap::new();
        for name in observed.pods.keys() {
            let uid = world
                .nodes
                .processes
                .get(name)
                .map(|process| process.pod_uid.clone())
                .unwrap_or_default();
            let status = world.nodes.status(name, &world.group, world.now);
            let old = world.status_responses.get(name).filter(|_| faults);
            let of_earlier = old.is_some_and(|old| old.pod_uid != uid);
            let often = if of_earlier { 128 } else { 12 };
            let response = match old.filter(|_| world.rng.u8(..) < often) {
                Some(old) => old.clone(),
                None => StatusResponse {
                    pod_uid: uid,
                    at: timestamp(world.now),
                    status,
                },
            };
            responses.insert(name.clone(), response);
        }
        responses
    }

    fn remember(&mut self, at: i64, seen: &Snapshot) {
        let text_at = |pointer: &str| {
            seen.resource
                .pointer(pointer)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        };
        self.resource_version = text_at("/metadata/resourceVersion");
        self.resource_uid = text_at("/metadata/uid");
        let set = seen.observed.stateful_sets.get(&*super::SET);
        self.set = set.and_then(|set| {
            Some((
                set.metadata.uid.clone()?,
                set.metadata.resource_version.clone()?,
            ))
        });
        let spec = seen.resource.get("spec").cloned().unwrap_or_default();
        let repair = needs_repair(&self.world.group, &seen.observed, self.world.now);
        self.count_seen(&seen.observed);
        // The operator must ignore responses that are stale or from previous pods.
        let of_pod = |(name, response): (&String, &StatusResponse)| {
            let pod = seen.observed.pods.get(name)?;
            let is_its_own = pod.metadata.uid.as_ref() == Some(&response.pod_uid);
            is_its_own.then(|| response.at.as_millisecond())
        };
        let responses = seen.observed.members.iter().filter_map(of_pod);
        let usable = responses.filter(|at| at + 5000 >= self.world.now);
        let as_of = usable.fold(at, i64::min);
        let world = &mut *self.world;
        world.checker.wanted_at_read = spec[COUNT.as_str()]
            .as_i64()
            .and_then(|members| members.try_into().ok())
            .unwrap_or(0);
        world.checker.paused_at_read = spec["paused"] == true;
        world.checker.deletes_scaled_at_read =
            spec["storage"]["retention"]["whenScaled"] == "Delete";
        world.checker.repair_needed_at_read = repair;
        world.check(|checker, cluster_state| {
            checker.on_observe(cluster_state, as_of);
            Ok(())
        });
    }

    /// Counts the rare states that a run must cover.
    fn count_seen(&mut self, observed: &Observed) {
        let world = &mut *self.world;
        let mut sets = observed.stateful_sets.values();
        let unseen = world.group.configuration().is_some() && !sets.all(is_synced);
        world.counters.add_if(
            "StatefulSet not seen by its controller, of a formed group",
            unseen,
        );
        let of_earlier = observed.members.iter().any(|(name, response)| {
            let uid = observed.pods[name].metadata.uid.as_ref();
            let is_ready = response.status.as_ref().is_ok_and(|status| status.ready);
            is_ready && uid != Some(&response.pod_uid)
        });
        world
            .counters
            .add_if("ready answer of an earlier pod", of_earlier);
    }

    fn execute_action(&mut self, action: &Action) -> Result<(), HostError> {
        let now = timestamp(self.world.now);
        let owner = OwnerReference {
            uid: self.resource_uid.clone(),
            name: super::NAME.to_owned(),
            ..OwnerReference::default()
        };
        let world = &mut *self.world;
        world.check(|checker, _| checker.check_not_paused(action.name()));
        match action {
            Action::MarkClaim {
                name,
                uid,
                annotations,
                owned,
            } => {
                let claim = world
                    .api
                    .claims
                    .get_mut(name)
                    .filter(|claim| claim.metadata.uid.as_ref() == Some(uid));
                let claim = claim.ok_or_else(|| HostError::Conflict(name.clone()))?;
                claim
                    .metadata
                    .annotations
                    .get_or_insert_default()
                    .extend(annotations.clone());
                claim.metadata.owner_references = owned.then(|| vec![owner]);
                Ok(())
            }
            Action::GrowClaim { name, uid, size } => {
                if world.faults_allowed() && world.rng.u8(..) < 64 {
                    world.counters.add("growth denied");
                    return Err(HostError::Denied(name.clone()));
                }
                let grown = world.api.grow_claim(name, uid, size);
                grown
                    .then_some(())
                    .ok_or_else(|| HostError::Conflict(name.clone()))
            }
            Action::OwnPod { name, uid, owned } => {
                let pod = world.api.pods.get_mut(name);
                let pod = pod
                    .filter(|pod| pod.metadata.uid.as_ref() == Some(uid))
                    .ok_or_else(|| HostError::Conflict(name.clone()))?;
                let owners = pod.metadata.owner_references.get_or_insert_default();
                owners.retain(|other| other.uid != owner.uid);
                owners.extend(owned.then_some(owner));
                Ok(())
            }
            Action::OrphanSet { name, uid } => world
                .api
                .orphan_set(uid)
                .then_some(())
                .ok_or_else(|| HostError::Conflict(name.clone())),
            Action::DeleteClaim { name, uid } => {
                world.check(|checker, cluster_state| checker.check_wipe(cluster_state, name));
                if world.api.delete_claim(name, uid, now) {
                    Ok(())
                } else {
                    Err(HostError::Conflict(name.clone()))
                }
            }
            Action::DeletePod { name, uid } => {
                let same = world
                    .api
                    .pods
                    .get(name)
                    .is_some_and(|pod| pod.metadata.uid.as_ref() == Some(uid));
                if !same {
                    return Err(HostError::Conflict(name.clone()));
                }
                world.check(|checker, cluster_state| checker.check_restart(cluster_state, name));
                world.stop_pod(name);
                Ok(())
            }
            Action::AdminRequest {
                pod,
                pod_uid,
                request,
            } => self.send(pod, pod_uid, request),
        }
    }

    /// A request may be lost, its answer may be lost, and it may arrive once more, later.
    fn send(&mut self, pod: &str, pod_uid: &str, request: &MemberRequest) -> Result<(), HostError> {
        let world = &mut *self.world;
        let lost = || HostError::Unavailable("the request timed out".into());
        let fault_roll = if world.faults_allowed() {
            world.rng.u8(..)
        } else {
            255
        };
        let silent = world
            .nodes
            .faults
            .get(pod)
            .is_some_and(|pod_faults| pod_faults.silent > world.now);
        if fault_roll < 12 || silent {
            world.counters.add("member request lost");
            return Err(lost());
        }
        if fault_roll < 36 {
            world.counters.add("member request delivered again later");
            let due = world.now + world.rng.i64(0..6000);
            world.late.push(DelayedRequest {
                due,
                pod: pod.to_owned(),
                pod_uid: pod_uid.to_owned(),
                request: request.clone(),
            });
        }
        let response = world.deliver(pod, pod_uid, request);
        if fault_roll > 24 && fault_roll < 44 {
            world.counters.add("answer of a member lost");
            return Err(lost());
        }
        response.map_err(HostError::Refused)
    }
}

/// Whether a member's status shows that a voter's disk is lost or damaged.
fn needs_repair(group: &FakeGroup, observed: &Observed, now: i64) -> bool {
    let Some(configuration) = group.configuration() else {
        return false;
    };
    configuration.voters().any(|group_member| {
        let Some(response) = observed.members.get(&group_member.name) else {
            return false;
        };
        let pod = observed.pods.get(&group_member.name);
        let same = pod.is_some_and(|pod| {
            pod.metadata.uid.as_ref() == Some(&response.pod_uid)
                && pod.metadata.deletion_timestamp.is_none()
        });
        let fresh = timestamp(now).duration_since(response.at).as_millis() <= 5000;
        let lost = |status: &MemberStatus| {
            status.state == MemberState::Damaged || status.incarnation != format_id(group_member.id)
        };
        same && fresh && response.status.as_ref().is_ok_and(lost)
    })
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
        self.crash_point()?;
        Ok(self.observe_world())
    }

    async fn apply(&mut self, object: Object) -> Result<Object, HostError> {
        let Object::StatefulSet(set) = &object else {
            // Other objects do not affect the simulation, but each apply is a crash point.
            let now = timestamp(self.world.now);
            self.crash_point()?;
            return self.world.api.apply(object, None, now);
        };
        let set = set.clone();
        self.effect("apply", |host| {
            let world = &mut *host.world;
            let now = timestamp(world.now);
            let seen = host
                .set
                .as_ref()
                .map(|(uid, version)| (uid.as_str(), version.as_str()));
            let current = world.api.set.as_ref().and_then(|set| {
                Some((
                    set.metadata.uid.as_deref()?,
                    set.metadata.resource_version.as_deref()?,
                ))
            });
            let differs = world
                .api
                .set
                .as_ref()
                .is_none_or(|live| live.spec != set.spec);
            let is_around_pods = current.is_none() && !world.api.pods.is_empty();
            let is_recreated = current.is_none() && world.api.has_own_claims();
            if seen == current && differs {
                // Orphaned pods get their StatefulSet back even while the resource is paused.
                if !is_around_pods {
                    world.check(|checker, _| checker.check_not_paused("a StatefulSet is applied"));
                }
                world.check(|checker, cluster_state| checker.check_apply(cluster_state, &set));
                world.trace_set(&set);
            }
            let applied = world.api.apply(object, seen, now);
            // The first revision becomes current. If it is broken and status named no stable one, no good one is left.
            world.beyond_survival |= is_recreated && world.newest_is_broken();
            world.counters.add_if("Apply", applied.is_ok());
            applied
        })
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        self.effect(action.name(), |host| {
            host.world.trace(|| format!("{action:?}"));
            host.execute_action(action)?;
            host.world.counters.add(action.name());
            Ok(())
        })
    }

    async fn emit(&mut self, event: &Event) -> Result<(), HostError> {
        self.world
            .trace(|| format!("event {}: {}", event.reason, event.message));
        self.world.counters.add("Emit");
        Ok(())
    }

    async fn write_status(&mut self, status: Value) -> Result<String, HostError> {
        self.effect("status", |host| {
            let world = &mut *host.world;
            let current = world.api.resource.as_ref();
            let version = current
                .and_then(|resource| resource.pointer("/metadata/resourceVersion")?.as_str());
            if version != Some(host.resource_version.as_str()) {
                world.counters.add("status write in conflict");
                return Err(HostError::Conflict("the resource".into()));
            }
            world.counters.add("WriteStatus");
            Ok(world.api.set_status(status))
        })
    }
}
