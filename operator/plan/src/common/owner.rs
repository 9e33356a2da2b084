//! The names, labels and owner references that tie Kubernetes objects to their custom resource.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use kube::core::Resource;
use quorate_api::{InheritedMetadata, Status};
use serde_json::{Value, json};

use super::check::ValidationErrors;
use super::inherited;
use super::names::{KindNames, PoolName, set_name};

/// Label of claims and pods: the UID of their resource. It separates them from those of an earlier resource with the same name.
pub const OWNER_UID: &str = "quorate.dev/owner-uid";

/// Annotation of pods: a digest of the members' configuration file, so that a change of it is a new revision.
pub const CONFIG_HASH: &str = "quorate.dev/config-hash";

/// Annotation of pods: the image that they were asked to run.
pub const IMAGE: &str = "quorate.dev/image";

/// Label of objects: the kind of the resource, such as `raft-cluster`.
pub const APP: &str = "app.kubernetes.io/name";

/// Label of objects: the resource's name. Two resources of different kinds may have the same.
pub const INSTANCE: &str = "app.kubernetes.io/instance";

/// Label of objects: the name of their pool.
pub(super) const COMPONENT: &str = "app.kubernetes.io/component";

/// The name of the pool that an object belongs to.
pub fn component(meta: &ObjectMeta) -> Option<&str> {
    meta.labels.as_ref()?.get(COMPONENT).map(String::as_str)
}

/// The resource that owns the objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    api_version: String,
    kind: String,
    names: KindNames,
    name: String,
    namespace: String,
    uid: String,
    adopted_cluster_id: Option<String>,
    adopted_uid: Option<String>,
    /// `spec.inheritedMetadata`.
    pub(crate) inherited: InheritedMetadata,
    /// Whether the members' claims outlive the resource.
    pub(crate) retains_claims: bool,
    has_been_ready: bool,
}

impl Owner {
    /// Checks the metadata of a resource.
    pub(crate) fn checked<K: Resource<DynamicType = ()>>(
        names: KindNames,
        meta: &ObjectMeta,
        inherited: Option<&InheritedMetadata>,
        errors: &mut ValidationErrors,
    ) -> Self {
        let text = |field: &Option<String>| field.clone().unwrap_or_default();
        let (name, uid) = (text(&meta.name), text(&meta.uid));
        errors.metadata("metadata", meta);
        let inherited = inherited.cloned().unwrap_or_default();
        inherited::check(&inherited, errors);
        if uid.is_empty() {
            errors.add(
                "metadata.uid",
                "is missing: the API server assigns it when the resource is created",
            );
        }
        Self {
            api_version: K::api_version(&()).into_owned(),
            kind: K::kind(&()).into_owned(),
            names,
            name,
            namespace: meta.namespace.clone().unwrap_or_else(|| "default".into()),
            uid,
            adopted_cluster_id: None,
            adopted_uid: None,
            inherited,
            retains_claims: false,
            has_been_ready: false,
        }
    }

    /// The StatefulSet of a pool.
    pub(crate) fn set(&self, pool: PoolName) -> String {
        set_name(&self.name, self.names, pool)
    }

    /// The start of the names of objects that belong to no pool.
    pub(crate) fn base_name(&self) -> String {
        self.set(PoolName::new("", ""))
    }

    /// The name of the object with the Prometheus rules. It names no pool, because pools can be removed.
    pub(crate) fn rules_name(&self) -> String {
        self.base_name() + "-rules"
    }

    /// Its kind, such as `RaftCluster`.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// The resource's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// `kind/name`, as commands take it.
    pub(crate) fn qualified_name(&self) -> String {
        format!("{}/{}", self.kind.to_ascii_lowercase(), self.name)
    }

    /// The namespace of the resource and its objects.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The resource's UID.
    pub fn uid(&self) -> &str {
        &self.uid
    }

    /// The UID that marks its pods and claims. It is an earlier resource's if that one's running
    /// pods were adopted.
    pub(crate) fn label_uid(&self) -> &str {
        self.adopted_uid.as_deref().unwrap_or(&self.uid)
    }

    /// The ID by which members recognize their disks and their peers.
    pub fn cluster_id(&self) -> &str {
        self.adopted_cluster_id().unwrap_or(&self.uid)
    }

    /// The cluster ID of the claims that it adopted, if any.
    pub(crate) fn adopted_cluster_id(&self) -> Option<&str> {
        self.adopted_cluster_id.as_deref()
    }

    /// Takes what the objects depend on from the resource's status.
    pub(crate) fn read_status(&mut self, status: &Status) {
        self.adopted_cluster_id
            .clone_from(&status.adopted_cluster_id);
        self.adopted_uid.clone_from(&status.adopted_uid);
        self.has_been_ready = status.stable.is_some();
    }

    /// The selector of a pool's pods. It must never change, because a StatefulSet's selector is immutable.
    pub fn selector(&self, component: &str) -> BTreeMap<String, String> {
        [
            (APP, self.names.app),
            (INSTANCE, &self.name),
            (COMPONENT, component),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
    }

    /// The selector of the pods of all pools.
    pub(crate) fn all(&self) -> BTreeMap<String, String> {
        [(APP, self.names.app), (INSTANCE, &self.name)]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    /// The labels of an object: the selector and `managed-by`.
    pub(crate) fn labels(&self, component: &str) -> BTreeMap<String, String> {
        let mut labels = self.selector(component);
        labels.insert("app.kubernetes.io/managed-by".into(), "quorate".into());
        labels
    }

    /// The metadata of an object of this name.
    pub(crate) fn meta(&self, name: String, component: &str) -> ObjectMeta {
        let inherited = inherited::metadata(&self.inherited);
        let mut labels = self.inherited.labels.clone();
        labels.extend(self.labels(component));
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace.clone()),
            labels: Some(labels),
            owner_references: Some(vec![self.owner_reference()]),
            ..inherited
        }
    }

    /// The metadata of a Secret that clients depend on. It has no owner if the claims are retained,
    /// so that a resource that adopts them has the same credentials.
    pub(crate) fn secret_meta(&self, name: String, component: &str) -> ObjectMeta {
        let mut meta = self.meta(name, component);
        meta.owner_references.take_if(|_| self.retains_claims);
        meta
    }

    /// Whether the operator generated a Secret for this resource, or kept it from an earlier one of
    /// the same name.
    pub(crate) fn has_generated(&self, secret: &ObjectMeta, component: &str) -> bool {
        let owners = secret.owner_references.as_deref().unwrap_or_default();
        let labels = secret.labels.as_ref();
        let has_label =
            |(key, value): (&String, &String)| labels.and_then(|it| it.get(key)) == Some(value);
        owners.iter().any(|it| it.uid == self.uid)
            || owners.is_empty() && self.labels(component).iter().all(has_label)
    }

    /// The metadata of a generated Secret, with the inherited entries and the owner of `wanted`.
    ///
    /// A Secret without an owner gets one only once the resource has been Ready. Until then it may
    /// belong to the orphaned pods or retained claims of an earlier resource, and must not be
    /// deleted with this one.
    pub(crate) fn updated_meta(&self, live: &ObjectMeta, wanted: &ObjectMeta) -> ObjectMeta {
        let mut meta = inherited::with_inherited(live.clone(), wanted);
        let mut owners = meta.owner_references.take().unwrap_or_default();
        match &wanted.owner_references {
            None => owners.retain(|it| it.uid != self.uid),
            Some(wanted) if owners.is_empty() && self.has_been_ready => owners.clone_from(wanted),
            Some(_) => {}
        }
        meta.owner_references = (!owners.is_empty()).then_some(owners);
        meta
    }

    /// The controller owner reference to the resource.
    pub fn owner_reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: self.api_version.clone(),
            kind: self.kind.clone(),
            name: self.name.clone(),
            uid: self.uid.clone(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }
}

/// The version under which members store the spec's size or rules. They ignore a version below the one that they have.
///
/// It is `metadata.generation`. A resource that adopted data starts at generation 1 again, so it adds its creation time in
/// milliseconds, which exceeds every version of the resources before it.
pub(crate) fn spec_version(meta: &ObjectMeta, status: Option<&Status>) -> u64 {
    let has_adopted = status.is_some_and(|status| status.adopted_cluster_id.is_some());
    let created = meta.creation_timestamp.as_ref().filter(|_| has_adopted);
    let offset = created.map_or(0, |time| time.0.as_millisecond());
    u64::try_from(offset.saturating_add(meta.generation.unwrap_or(0))).unwrap_or(0)
}

/// The value of [`OWNER_UID`] for a resource of any kind.
pub fn label_uid(resource: &Value) -> &str {
    let adopted = resource["status"]["adoptedUid"].as_str();
    adopted
        .or(resource["metadata"]["uid"].as_str())
        .unwrap_or_default()
}

/// The controller owner reference to a resource of any kind.
pub fn owner_reference(resource: &Value) -> Value {
    json!({
        "apiVersion": resource["apiVersion"],
        "kind": resource["kind"],
        "name": resource["metadata"]["name"],
        "uid": resource["metadata"]["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    })
}

/// A non-controller owner reference, for a pod that its StatefulSet controls.
pub fn co_owner_reference(resource: &Value) -> Value {
    let mut owner = owner_reference(resource);
    owner["controller"] = json!(false);
    owner["blockOwnerDeletion"] = json!(false);
    owner
}

/// Whether a pod belongs to the resource with the UID `owner` and these StatefulSets. The label or an owner reference
/// suffices, because an external change may remove either.
pub fn is_pod_of(pod: &Pod, owner: &str, sets: &BTreeMap<String, StatefulSet>) -> bool {
    let labels = pod.metadata.labels.as_ref();
    let is_marked = labels
        .and_then(|labels| labels.get(OWNER_UID))
        .is_some_and(|uid| uid == owner);
    let sets = sets.values().filter_map(|set| set.metadata.uid.as_deref());
    let owners: Vec<&str> = sets.chain([owner]).collect();
    let mut named = pod.metadata.owner_references.iter().flatten();
    is_marked || named.any(|named| owners.contains(&named.uid.as_str()))
}

/// A selector by labels alone.
pub(crate) fn matching(labels: BTreeMap<String, String>) -> LabelSelector {
    LabelSelector {
        match_labels: Some(labels),
        match_expressions: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_known_by_its_label_or_by_an_owner() {
        let pod = |uid: &str, owner: &str| -> Pod {
            let owner = json!({ "apiVersion": "v1", "kind": "K", "name": "n", "uid": owner });
            let metadata = json!({ "labels": { OWNER_UID: uid }, "ownerReferences": [owner] });
            serde_json::from_value(json!({ "metadata": metadata })).unwrap()
        };
        let set = json!({ "metadata": { "uid": "set" } });
        let sets = [("demo".to_owned(), serde_json::from_value(set).unwrap())].into();
        for (uid, owner, is_ours) in [
            ("demo", "gone", true),
            ("other", "set", true),
            ("other", "demo", true),
            ("other", "gone", false),
        ] {
            let found = is_pod_of(&pod(uid, owner), "demo", &sets);
            assert_eq!(found, is_ours, "{uid} {owner}");
        }
    }
}
