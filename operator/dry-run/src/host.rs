//! Connects the operator's reconcile loop to the fake cluster of `quorate plan`, by implementing [`Host`].

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{OwnerReference, Time};
use quorate_engine::{Host, HostError, Key, Snapshot};
use quorate_plan::{
    Action, AnyKind, Env, Event, Object, Observed, StatusResponse, co_owner_reference, is_analysed,
    owner_reference,
};
use quorate_wire::{GroupRequest, MemberRequest, MemberStatus};
use serde_json::Value;

use crate::fake_cluster::FakeCluster;
use crate::planned_action::ActionKind;

/// The host of one reconcile. It keeps the last event's message as the reason for the following actions.
pub(crate) struct FakeHost<'w> {
    pub cluster: &'w mut FakeCluster,
    last_event: String,
}

impl<'w> FakeHost<'w> {
    pub fn new(cluster: &'w mut FakeCluster) -> Self {
        let last_event = String::new();
        Self {
            cluster,
            last_event,
        }
    }

    pub fn observed(&self) -> Observed {
        let cluster = &*self.cluster;
        let responses = cluster.api.pods.iter().map(|(name, pod)| {
            let response = StatusResponse {
                pod_uid: pod.metadata.uid.clone().unwrap_or_default(),
                at: cluster.now,
                status: cluster
                    .members
                    .status_with_files(name, cluster.api.objects.values())
                    .map(|status| in_domain(status, &cluster.env.cluster_domain))
                    .ok_or_else(|| "it does not respond".to_owned()),
            };
            (name.clone(), response)
        });
        let shown = cluster
            .api
            .pods
            .keys()
            .filter(|_| is_analysed(&cluster.api.resource));
        Observed {
            members: responses.collect(),
            metrics: shown
                .filter_map(|pod| Some((pod.clone(), cluster.metrics(pod)?)))
                .collect(),
            stateful_sets: cluster.api.sets.clone(),
            pods: cluster.api.pods.clone(),
            claims: cluster.api.claims.clone(),
            objects: cluster.api.objects.values().cloned().collect(),
            certificate_problem: cluster.secret.clone(),
            budget: cluster.budget,
            omits_secrets: true,
            are_clients_unknown: true,
            ..Observed::default()
        }
    }

    fn handle_admin_request(
        &mut self,
        pod: &str,
        request: &MemberRequest,
    ) -> Result<(), HostError> {
        let members = &mut self.cluster.members;
        let Some(group_request) = GroupRequest::parse(&request.path, &request.body) else {
            members.handle_kind_request(&request.path, &request.body);
            return Ok(());
        };
        let done = members.handle_request(pod, &group_request);
        done.map_err(|refused| HostError::Refused(format!("{refused:?}")))
    }
}

/// Fake members report addresses in the default domain. In another domain, the operator would
/// remove every learner as a stranger.
fn in_domain(mut status: MemberStatus, domain: &str) -> MemberStatus {
    let (groups, suffix) = (status.groups.iter_mut(), format!(".svc.{domain}:"));
    for member in groups.flat_map(|group| &mut group.configuration.members) {
        member.address = member.address.replace(".svc.cluster.local:", &suffix);
    }
    status
}

impl Host for FakeHost<'_> {
    fn env(&self) -> Env {
        self.cluster.env.clone()
    }

    fn now(&self) -> Timestamp {
        self.cluster.now
    }

    async fn observe(&mut self, _: &dyn AnyKind, _: &Key) -> Result<Option<Snapshot>, HostError> {
        Ok(Some(Snapshot {
            resource: self.cluster.api.resource.clone(),
            observed: self.observed(),
        }))
    }

    async fn apply(&mut self, mut object: Object) -> Result<Object, HostError> {
        let (api, now) = (&mut self.cluster.api, self.cluster.now);
        let live = api.objects.get(&(object.kind(), object.name().to_owned()));
        if quorate_plan::is_member_service(&object)
            && let Object::Service(service) = &mut object
        {
            crate::services::assign_addresses(service, live);
        }
        if !api.is_applied(&object) {
            self.cluster.changes += 1;
        }
        match object {
            Object::StatefulSet(set) => {
                let live = set
                    .metadata
                    .name
                    .as_ref()
                    .and_then(|name| api.sets.get(name));
                let seen = live.and_then(|set| set.metadata.resource_version.clone());
                let applied = api.apply(set, seen.as_deref(), now)?;
                Ok(Object::StatefulSet(applied))
            }
            other => {
                let key = (other.kind(), other.name().to_owned());
                api.objects.insert(key, other.clone());
                Ok(other)
            }
        }
    }

    async fn run_action(&mut self, action: &Action) -> Result<(), HostError> {
        let (why, now) = (std::mem::take(&mut self.last_event), Time(self.cluster.now));
        let action_kind = ActionKind::Action(action.name().to_owned());
        let api = &mut self.cluster.api;
        match action {
            Action::DeletePod { name, .. } => self.cluster.delete_pod(name, &why),
            Action::MarkClaim {
                name,
                annotations,
                owned,
                ..
            } => {
                let owner = owned.then(|| owner_reference(&api.resource));
                let owner = owner.and_then(|owner| serde_json::from_value(owner).ok());
                if let Some(claim) = api.claims.get_mut(name) {
                    let marks = claim.metadata.annotations.get_or_insert_default();
                    marks.extend(annotations.clone());
                    claim.metadata.owner_references = owner.map(|owner| vec![owner]);
                }
            }
            Action::LabelClaim { name, patch, .. } => {
                if let Some(claim) = api.claims.get_mut(name) {
                    patch.apply(&mut claim.metadata);
                }
                self.cluster.record(action_kind, Some(name), &why);
            }
            Action::GrowClaim { name, size, .. } => {
                let claim = api.claims.get_mut(name);
                let spec = claim.and_then(|claim| claim.spec.as_mut());
                if let Some(resources) = spec.and_then(|spec| spec.resources.as_mut()) {
                    let requests = resources.requests.get_or_insert_default();
                    requests.insert("storage".to_owned(), Quantity(size.clone()));
                }
                self.cluster.record(action_kind, Some(name), &why);
            }
            Action::DeleteClaim { name, .. } => {
                if let Some(claim) = api.claims.get_mut(name) {
                    claim.metadata.deletion_timestamp.get_or_insert(now);
                }
                self.cluster.record(action_kind, Some(name), &why);
            }
            Action::DeleteObject { kind, name, .. } => {
                api.objects.remove(&(*kind, name.clone()));
                if *kind == "StatefulSet" {
                    api.sets.remove(name);
                    api.revisions.remove(name);
                }
                self.cluster.record(action_kind, Some(name), &why);
            }
            Action::OwnPod { name, owned, .. } => {
                let owner = co_owner_reference(&api.resource);
                let owner: Option<OwnerReference> = serde_json::from_value(owner).ok();
                if let Some((pod, owner)) = api.pods.get_mut(name).zip(owner) {
                    let owners = pod.metadata.owner_references.get_or_insert_default();
                    owners.retain(|other| *other != owner);
                    owners.extend(owned.then_some(owner));
                }
                self.cluster.changes += 1;
            }
            Action::PatchRolloutStatus { name, .. } => {
                return Err(HostError::Denied(format!(
                    "Rollout {name}: this host does not support Argo Rollouts"
                )));
            }
            Action::OrphanSet { name, .. } => {
                api.orphan(name);
                self.cluster.record(action_kind, Some(name), &why);
            }
            Action::AdminRequest { pod, request, .. } => {
                self.handle_admin_request(pod, request)?;
                self.cluster.record(action_kind, Some(pod), &why);
            }
        }
        self.last_event = why;
        Ok(())
    }

    async fn emit(&mut self, event: &Event) -> Result<(), HostError> {
        // A warning about the resource is not the reason for an action that has its own event.
        if !event.warning || self.last_event.is_empty() {
            self.last_event.clone_from(&event.message);
        }
        Ok(())
    }

    async fn write_status(&mut self, status: Value) -> Result<String, HostError> {
        let before = self.cluster.progress();
        let before = (before.0.to_owned(), before.1.to_owned());
        let version = self.cluster.api.set_status(status);
        let after = self.cluster.progress();
        let is_new_event = (before.0.as_str(), before.1.as_str()) != after;
        self.cluster.changes += u64::from(is_new_event);
        Ok(version)
    }
}
