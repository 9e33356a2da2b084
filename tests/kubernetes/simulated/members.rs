//! The fake Quorate servers behind the simulated pods of the Kubernetes tests: which are running, on which disk, and their
//! status.

use std::collections::BTreeMap;

use fastrand::Rng;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use quorate_plan::testing::group::RequestError;
use quorate_plan::testing::{self, all};
use quorate_plan::{APP, AnyKind, INSTANCE, OWNER_UID};
use quorate_wire::{ConfigurationStatus, GroupRequest, MemberStatus};
use serde_json::Value;

/// The group completes a valid request within this many steps, which it takes at once.
const STEPS: usize = 8;

/// A group is stepped this often after a start, a stop or a request. Without clients, nothing changes after that.
const ACTIVE_STEPS: usize = 100;

/// A member's startup parameters.
#[derive(Clone)]
pub struct Member {
    pub name: String,
    namespace: String,
    kind: &'static dyn AnyKind,
    /// The name and UID of its resource.
    resource: String,
    cluster: String,
    /// The UID of its claim.
    disk: String,
    version: String,
}

impl Member {
    /// `None` until the pod and its claim have all required fields.
    pub fn of(pod: &Pod, claim: &PersistentVolumeClaim) -> Option<Self> {
        let labels = pod.metadata.labels.as_ref()?;
        let version = labels.get("app.kubernetes.io/version");
        let app = labels.get(APP)?;
        Some(Self {
            name: pod.metadata.name.clone()?,
            namespace: pod.metadata.namespace.clone()?,
            kind: all().find(|kind| kind.kind_names().app == app)?,
            resource: labels.get(INSTANCE)?.clone(),
            cluster: claim.metadata.labels.as_ref()?.get(OWNER_UID)?.clone(),
            disk: claim.metadata.uid.clone()?,
            version: version.cloned().unwrap_or_default(),
        })
    }
}

/// The members of each resource, by its UID.
#[derive(Debug, Default)]
pub struct Members {
    clusters: BTreeMap<String, testing::FakeMembers>,
    /// The remaining steps of each group that may still change.
    active: BTreeMap<String, usize>,
    rng: Rng,
}

impl Members {
    pub fn start(&mut self, member: &Member) {
        self.activate(member);
        let made = || {
            let (namespace, resource) = (&member.namespace, &member.resource);
            let mut made = testing::FakeMembers::new(
                member.kind,
                member.kind.example().voters,
                namespace,
                resource,
                &member.cluster,
            );
            made.group.is_idle = true;
            made
        };
        let cluster = self.clusters.entry(member.cluster.clone());
        let fresh = self.rng.u64(1..);
        cluster
            .or_insert_with(made)
            .start(&member.name, &member.disk, &member.version, fresh);
    }

    pub fn stop(&mut self, member: &Member) {
        self.activate(member);
        if let Some(cluster) = self.clusters.get_mut(&member.cluster) {
            cluster.hand_over(&member.name);
            cluster.stop(&member.name);
        }
    }

    fn activate(&mut self, member: &Member) {
        self.active.insert(member.cluster.clone(), ACTIVE_STEPS);
    }

    /// Advances every active group by one step.
    pub fn step(&mut self) {
        self.active.retain(|uid, steps| {
            if let Some(cluster) = self.clusters.get_mut(uid) {
                cluster.step(&mut self.rng).unwrap();
            }
            *steps -= 1;
            *steps > 0
        });
    }

    pub fn is_ready(&self, member: &Member) -> bool {
        let cluster = self.clusters.get(&member.cluster);
        cluster.is_some_and(|cluster| cluster.is_ready(&member.name))
    }

    pub fn status(&self, member: &Member) -> Option<MemberStatus> {
        self.clusters.get(&member.cluster)?.status(&member.name)
    }

    /// Handles a kind-specific admin request. Returns whether the kind knows the path.
    pub fn kind_request(&mut self, member: &Member, path: &str, body: &Value) -> bool {
        self.activate(member);
        let cluster = self.clusters.get_mut(&member.cluster);
        cluster.is_some_and(|cluster| cluster.handle_kind_request(path, body))
    }

    pub fn group_request(
        &mut self,
        member: &Member,
        request: &GroupRequest,
    ) -> Result<ConfigurationStatus, RequestError> {
        self.activate(member);
        let cluster = self.clusters.get_mut(&member.cluster);
        let cluster = cluster.ok_or(RequestError::Gone)?;
        cluster.handle_request(&member.name, request)?;
        for _ in 0..STEPS {
            cluster.step(&mut self.rng).unwrap();
        }
        let document = cluster.status(&member.name).ok_or(RequestError::Gone)?;
        let group = document
            .groups
            .into_iter()
            .next()
            .ok_or(RequestError::Gone)?;
        Ok(group.configuration)
    }
}
