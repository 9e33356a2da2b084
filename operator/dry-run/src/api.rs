//! A fake Kubernetes API server for the dry runs of `quorate plan`. It holds one custom resource and its StatefulSets.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use quorate_engine::HostError;
use quorate_plan::Object;
use quorate_statefulset_model::{
    Change, FeatureGates, adopt, is_terminating, newest_revision, ordinal, sync,
};
use serde_json::{Value, json};

/// The stored objects of one resource.
#[derive(Clone, Debug, Default)]
pub struct FakeApi {
    /// The counter for resourceVersions and UIDs.
    pub serial: u64,
    /// The behaviour of the modelled StatefulSet controller.
    pub rules: FeatureGates,
    /// The resource, or null after its deletion.
    pub resource: Value,
    /// Every other object that the resource owns, by kind and name.
    pub objects: BTreeMap<(&'static str, String), Object>,
    /// Its StatefulSets.
    pub sets: BTreeMap<String, StatefulSet>,
    /// ControllerRevisions, by StatefulSet name.
    pub revisions: BTreeMap<String, Vec<ControllerRevision>>,
    /// The members.
    pub pods: BTreeMap<String, Pod>,
    /// Their volumes.
    pub claims: BTreeMap<String, PersistentVolumeClaim>,
}

/// The StatefulSet in a pod's name.
pub fn set_of(pod: &str) -> &str {
    pod.rsplit_once('-').map_or(pod, |(set, _)| set)
}

impl FakeApi {
    fn serial(&mut self) -> String {
        self.serial += 1;
        self.serial.to_string()
    }

    /// Replaces the spec and increments the generation.
    pub fn edit_spec(&mut self, spec: Value) {
        let version = self.serial();
        let generation = self.generation() + 1;
        self.resource["spec"] = spec;
        self.resource["metadata"]["generation"] = json!(generation);
        self.resource["metadata"]["resourceVersion"] = json!(version);
    }

    /// Sets an annotation on the resource.
    pub fn annotate(&mut self, key: &str, text: &str) {
        let version = self.serial();
        self.resource["metadata"]["annotations"][key] = json!(text);
        self.resource["metadata"]["resourceVersion"] = json!(version);
    }

    /// The resource's generation.
    pub fn generation(&self) -> i64 {
        let generation = self.resource["metadata"]["generation"].as_i64();
        generation.unwrap_or(0)
    }

    /// Replaces the status, and returns the new resourceVersion.
    pub fn set_status(&mut self, status: Value) -> String {
        let version = self.serial();
        self.resource["status"] = status;
        self.resource["metadata"]["resourceVersion"] = json!(version);
        version
    }

    /// Whether nothing would be written.
    pub fn is_applied(&self, wanted: &Object) -> bool {
        let Object::StatefulSet(set) = wanted else {
            let key = (wanted.kind(), wanted.name().to_owned());
            return self.objects.get(&key) == Some(wanted);
        };
        let live = self.sets.get(wanted.name());
        live.is_some_and(|live| is_up_to_date(live, set))
    }

    /// Applies a StatefulSet at the resourceVersion `seen`.
    ///
    /// # Errors
    /// A conflict if the stored version differs.
    pub fn apply(
        &mut self,
        wanted: StatefulSet,
        seen: Option<&str>,
        now: Timestamp,
    ) -> Result<StatefulSet, HostError> {
        let name = wanted.metadata.name.clone().unwrap_or_default();
        let version = self.serial();
        let live = self.sets.get(&name);
        if live.and_then(|set| set.metadata.resource_version.as_deref()) != seen {
            return Err(HostError::Conflict(name));
        }
        let mut made = wanted;
        let (metadata, generation) = match live {
            Some(live) => {
                let changed = live.spec != made.spec;
                if is_up_to_date(live, &made) {
                    return Ok(live.clone());
                }
                made.status.clone_from(&live.status);
                let generation = live.metadata.generation.unwrap_or(0) + i64::from(changed);
                (live.metadata.clone(), generation)
            }
            None => {
                let fresh = ObjectMeta {
                    uid: Some(format!("set-{version}")),
                    creation_timestamp: Some(Time(now)),
                    ..made.metadata.clone()
                };
                (fresh, 1)
            }
        };
        made.metadata = ObjectMeta {
            annotations: made.metadata.annotations,
            labels: made.metadata.labels,
            generation: Some(generation),
            resource_version: Some(version),
            ..metadata
        };
        self.sets.insert(name, made.clone());
        Ok(made)
    }

    /// See [`newest_revision`].
    pub fn update_revision(&self, set: &StatefulSet) -> String {
        let name = set.metadata.name.as_deref().unwrap_or_default();
        let revisions = self.revisions.get(name);
        newest_revision(set, revisions.map_or(&[][..], Vec::as_slice))
    }

    /// Runs the StatefulSet controller once. Returns the pods to delete, which the caller deletes.
    ///
    /// # Errors
    /// If the StatefulSet uses a feature that the model does not support.
    pub fn run_controller(&mut self, name: &str, now: Timestamp) -> Result<Vec<String>, String> {
        let Some(set) = self.sets.get(name) else {
            return Ok(Vec::new());
        };
        for pod in self.pods.values_mut() {
            adopt(set, pod);
        }
        let is_own = |pod: &String, _: &mut Pod| ordinal(name, pod).is_some();
        let mut pods = self.pods.extract_if(.., is_own).collect();
        let revisions = self.revisions.entry(name.to_owned()).or_default();
        let outcome = sync(
            self.rules,
            set,
            std::mem::take(revisions),
            &pods,
            &self.claims,
            now,
        );
        self.pods.append(&mut pods);
        let outcome = outcome.map_err(|error| error.to_string())?;
        *revisions = outcome.revisions;
        let version = self.serial();
        if let Some(live) = self.sets.get_mut(name)
            && live.status.as_ref() != Some(&outcome.status)
        {
            live.status = Some(outcome.status);
            live.metadata.resource_version = Some(version);
        }
        let mut deleted = Vec::new();
        for change in outcome.changes {
            let uid = self.serial();
            let init_metadata = |metadata: &mut ObjectMeta, what: &str| {
                metadata.uid = Some(format!("{what}-{uid}"));
                metadata.creation_timestamp = Some(Time(now));
                metadata.name.clone().unwrap_or_default()
            };
            match change {
                Change::CreateClaim(mut claim) => {
                    let name = init_metadata(&mut claim.metadata, "claim");
                    self.claims.insert(name, claim);
                }
                Change::CreatePod(mut pod) => {
                    self.pods
                        .insert(init_metadata(&mut pod.metadata, "pod"), *pod);
                }
                Change::DeletePod { name, .. } => deleted.push(name),
                Change::UpdateClaim(_) => {}
            }
        }
        Ok(deleted)
    }

    /// Deletes a StatefulSet and orphans its pods, which the next one of that name adopts.
    pub fn orphan(&mut self, set: &str) {
        let gone = self.sets.remove(set).and_then(|set| set.metadata.uid);
        for pod in self.pods.values_mut() {
            let owners = pod.metadata.owner_references.get_or_insert_default();
            owners.retain(|owner| Some(&owner.uid) != gone.as_ref());
        }
    }

    /// Marks a pod as terminating. Its kubelet removes it.
    pub fn delete_pod(&mut self, name: &str, now: Timestamp) {
        if let Some(pod) = self.pods.get_mut(name) {
            pod.metadata.deletion_timestamp.get_or_insert(Time(now));
        }
    }

    /// Marks the resource as terminating.
    pub fn delete_resource(&mut self, now: Timestamp) {
        let version = self.serial();
        self.resource["metadata"]["deletionTimestamp"] = json!(Time(now));
        self.resource["metadata"]["resourceVersion"] = json!(version);
    }

    /// Whether the resource is terminating or gone.
    pub fn is_deleting(&self) -> bool {
        self.resource.is_null() || !self.resource["metadata"]["deletionTimestamp"].is_null()
    }

    /// One pass of foreground deletion: owned objects first, and the resource after its last pod. Returns the pods to stop.
    pub fn collect_garbage(&mut self, now: Timestamp) -> Vec<String> {
        let uid = self.resource["metadata"]["uid"].as_str();
        let uid = uid.unwrap_or_default().to_owned();
        self.objects.clear();
        self.sets.clear();
        self.revisions.clear();
        for claim in self.claims.values_mut() {
            let mut owners = claim.metadata.owner_references.iter().flatten();
            if owners.any(|owner| owner.uid == uid) {
                claim.metadata.deletion_timestamp.get_or_insert(Time(now));
            }
        }
        if self.pods.is_empty() {
            self.resource = Value::Null;
        }
        let stay = self.pods.iter().filter(|(_, pod)| !is_terminating(pod));
        stay.map(|(name, _)| name.clone()).collect()
    }

    /// Binds and resizes all claims at once.
    pub fn bind_claims(&mut self) {
        for claim in self.claims.values_mut() {
            let spec = claim.spec.as_ref();
            let requests = spec.and_then(|spec| spec.resources.as_ref()?.requests.clone());
            let status = claim.status.get_or_insert_default();
            status.phase = Some("Bound".to_owned());
            status.capacity = requests;
        }
    }

    /// Removes terminating claims whose pods are gone, and returns their UIDs.
    pub fn release_claims(&mut self) -> Vec<String> {
        let pods = &self.pods;
        let gone = self.claims.extract_if(.., |name, claim| {
            let pod = name.strip_prefix("data-").unwrap_or_default();
            claim.metadata.deletion_timestamp.is_some() && !pods.contains_key(pod)
        });
        gone.filter_map(|(_, claim)| claim.metadata.uid).collect()
    }
}

/// Whether applying `wanted` would change nothing.
fn is_up_to_date(live: &StatefulSet, wanted: &StatefulSet) -> bool {
    let (current, desired) = (&live.metadata, &wanted.metadata);
    live.spec == wanted.spec
        && current.annotations == desired.annotations
        && current.labels == desired.labels
}
