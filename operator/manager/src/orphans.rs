//! Adopts the objects that `kubectl delete --cascade=orphan` has left of an earlier resource, and
//! the generated Secrets that a backup tool has restored without their owner references.
//!
//! Pod and claim templates hold the earlier UID in a label, and a new label would restart the
//! members. So the resource keeps that UID in `status.adoptedUid`. It is written before the first
//! object changes its owner, and nothing is reconciled until the last one has.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use quorate_engine::{HostError, Key};
use quorate_plan::{ADOPT_CLAIMS, APP, INSTANCE, OWNER_UID, Object, component, owner_reference};
use serde_json::{Value, json};

use crate::apply::{Applier, failure};
use crate::caches::Caches;
use crate::drift::{APPLIED, is_owned_by};
use crate::packed::{Detail, Owner};

const FIELD_MANAGER: &str = "quorate/adoption";

/// A resource that the user has allowed to adopt, or that has begun to.
pub(crate) struct Adopter {
    client: Client,
    api: ApiResource,
    owner: Owner,
    reference: Value,
    adopted_uid: Option<String>,
}

impl Adopter {
    pub fn of(client: &Client, api: &ApiResource, owner: &Owner, resource: &Value) -> Option<Self> {
        let metadata = &resource["metadata"];
        let adopted_uid = resource["status"]["adoptedUid"].as_str();
        let may_adopt = metadata["annotations"][ADOPT_CLAIMS] == "true" || adopted_uid.is_some();
        let is_frozen =
            resource["spec"]["paused"] == true || !metadata["deletionTimestamp"].is_null();
        (may_adopt && !is_frozen).then(|| Self {
            client: client.clone(),
            api: api.clone(),
            owner: owner.clone(),
            reference: owner_reference(resource),
            adopted_uid: adopted_uid.map(str::to_owned),
        })
    }

    pub fn uid(&self) -> &str {
        self.reference["uid"]
            .as_str()
            .expect("a stored resource has a UID")
    }

    fn namespace(&self) -> &str {
        &self.owner.resource.namespace
    }

    fn is_orphan(&self, metadata: &ObjectMeta) -> bool {
        is_orphan(metadata, &self.owner) && !is_owned_by(metadata, self.uid())
    }

    /// Takes the next step of an adoption. After a write it fails with a conflict, because the
    /// caches are stale then.
    pub async fn adopt_cached(&self, caches: &Caches) -> Result<(), HostError> {
        let mut objects = caches.objects(&self.owner, Detail::Full);
        objects.extend(
            caches
                .stateful_sets
                .of(&self.owner, Detail::Full)
                .map(Object::StatefulSet),
        );
        if let Some(rules) = &caches.rules {
            objects.extend(
                rules
                    .of(&self.owner, Detail::Full)
                    .map(Object::PrometheusRule),
            );
        }
        let orphans: Vec<_> = objects
            .iter()
            .filter(|it| self.is_orphan(it.metadata()))
            .collect();
        if orphans.is_empty() {
            return Ok(());
        }
        let Some(earlier) = template_uid(&objects).filter(|uid| uid != self.uid()) else {
            return Ok(());
        };
        match &self.adopted_uid {
            None => self.record(&earlier).await?,
            Some(adopted) if *adopted != earlier => return Ok(()),
            Some(_) => {
                for object in orphans {
                    let applier = self.applier(&json!(object), object.kind(), object.name());
                    self.adopt(&applier, object.metadata()).await?;
                }
            }
        }
        Err(HostError::Conflict(
            "the owner of the orphaned objects".into(),
        ))
    }

    async fn record(&self, earlier: &str) -> Result<(), HostError> {
        let name = &self.owner.resource.name;
        let api =
            Api::<DynamicObject>::namespaced_with(self.client.clone(), self.namespace(), &self.api);
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let patch =
            json!({ "metadata": { "uid": self.uid() }, "status": { "adoptedUid": earlier } });
        let written = api.patch_status(name, &params, &Patch::Merge(&patch)).await;
        written.map(drop).map_err(|error| failure(name, error))
    }

    fn applier(&self, object: &Value, kind: &'static str, name: &str) -> Applier {
        Applier::new(&self.client, self.namespace(), object, kind, name)
    }

    async fn adopt(&self, applier: &Applier, live: &ObjectMeta) -> Result<(), HostError> {
        tracing::info!(
            kind = applier.kind,
            name = applier.name,
            "adopting an orphan"
        );
        let owners = json!([self.reference]);
        let mut metadata =
            json!({ "resourceVersion": live.resource_version, "ownerReferences": owners });
        // Otherwise the new owner would be reported as drift.
        let record = live.annotations.as_ref().and_then(|it| it.get(APPLIED));
        if let Some(mut record) = record.and_then(|it| serde_json::from_str::<Value>(it).ok())
            && let Some(recorded) = record.pointer_mut("/metadata/ownerReferences")
        {
            *recorded = owners;
            metadata["annotations"][APPLIED] = record.to_string().into();
        }
        applier
            .merge(&json!({ "metadata": metadata }))
            .await
            .map(drop)
    }

    async fn check_not_deleted(&self) -> Result<(), HostError> {
        check_not_deleted(&self.client, &self.api, &self.owner.resource, self.uid()).await
    }

    /// Secrets cannot be listed, so each is adopted when the reconcile first uses it.
    pub async fn adopt_secret(&self, name: &str) -> Result<(), HostError> {
        let api = Api::<Secret>::namespaced(self.client.clone(), self.namespace());
        let failed = |error| failure(&format!("Secret {name}"), error);
        let live = api.get_opt(name).await.map_err(failed)?;
        let live = live.filter(|it| self.is_orphan(&it.metadata) && needs_owner(&it.metadata));
        if let Some(mut secret) = live {
            self.check_not_deleted().await?;
            tracing::info!(kind = "Secret", name, "adopting an orphan");
            secret.metadata.owner_references =
                serde_json::from_value(json!([self.reference])).expect("it is an owner reference");
            api.replace(name, &PostParams::default(), &secret)
                .await
                .map_err(failed)?;
        }
        Ok(())
    }

    /// Adopts a Certificate of cert-manager, which is not cached either.
    pub async fn adopt_certificate(&self, wanted: &Value, name: &str) -> Result<(), HostError> {
        let applier = self.applier(wanted, "Certificate", name);
        let live = applier.read().await?;
        let live = live
            .and_then(|mut it| serde_json::from_value::<ObjectMeta>(it["metadata"].take()).ok());
        match live.filter(|it| self.is_orphan(it)) {
            Some(live) => {
                self.check_not_deleted().await?;
                self.adopt(&applier, &live).await
            }
            None => Ok(()),
        }
    }
}

/// Fails unless the API server still has the resource with this UID, and is not deleting it.
///
/// The garbage collector orphans an object by removing its owner reference. A reconcile whose copy
/// of the resource predates the deletion would restore that as drift, and the object would then be
/// collected after all.
pub(crate) async fn check_not_deleted(
    client: &Client,
    api: &ApiResource,
    key: &Key,
    uid: &str,
) -> Result<(), HostError> {
    let what = format!("{} {}", api.kind, key.name);
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), &key.namespace, api);
    // A list request, because the operator has no `get` permission.
    let params = ListParams::default().fields(&format!("metadata.name={}", key.name));
    let found = api.list(&params).await;
    let found = found.map_err(|error| failure(&what, error))?.items.pop();
    match found.map(|it| it.metadata) {
        Some(it) if it.uid.as_deref() == Some(uid) && it.deletion_timestamp.is_none() => Ok(()),
        _ => Err(HostError::Conflict(what)),
    }
}

/// Whether the object has the labels of this kind and name, and no owner.
fn is_orphan(metadata: &ObjectMeta, owner: &Owner) -> bool {
    let label = |key: &str| metadata.labels.as_ref()?.get(key).map(String::as_str);
    metadata.owner_references.as_ref().is_none_or(Vec::is_empty)
        && metadata.deletion_timestamp.is_none()
        && label("app.kubernetes.io/managed-by") == Some("quorate")
        && label(APP) == Some(owner.app.as_str())
        && label(INSTANCE) == Some(owner.resource.name.as_str())
}

/// Whether a Secret is a generated one that must have an owner. A user's password may carry the
/// resource's other labels, and would be deleted with the resource if it were adopted. Tokens and
/// issued certificates get their owner when they are ensured, and have none while claims are retained.
fn needs_owner(secret: &ObjectMeta) -> bool {
    let is_bundle = secret
        .name
        .as_ref()
        .is_some_and(|it| it.ends_with("-ca-bundle"));
    component(secret).is_some_and(|it| it == "binding" || it == "certificate" && is_bundle)
}

/// The UID in the pod templates. `None` unless they agree, because two clusters are never merged.
fn template_uid(objects: &[Object]) -> Option<String> {
    let uid = |object: &Object| {
        let labels = &json!(object)["spec"]["template"]["metadata"]["labels"];
        labels[OWNER_UID].as_str().map(str::to_owned)
    };
    let mut uids: BTreeSet<_> = objects.iter().filter_map(uid).collect();
    uids.pop_first().filter(|_| uids.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_with_an_owner_or_with_other_labels_is_no_orphan() {
        let owner = Owner {
            app: "app".into(),
            resource: Key {
                namespace: "default".into(),
                name: "a".into(),
            },
        };
        let check = |manager: &str, instance: &str, owners: Value| {
            let labels =
                json!({ "app.kubernetes.io/managed-by": manager, APP: "app", INSTANCE: instance });
            let metadata = json!({ "labels": labels, "ownerReferences": owners });
            is_orphan(&serde_json::from_value(metadata).unwrap(), &owner)
        };
        assert!(check("quorate", "a", json!([])));
        assert!(!check("Helm", "a", json!([])));
        assert!(!check("quorate", "b", json!([])));
        assert!(!check("quorate", "a", json!([{ "uid": "other" }])));
    }

    #[test]
    fn retained_credentials_and_the_secrets_of_users_are_not_adopted() {
        let check = |name: &str, component: &str| {
            let labels = json!({ "app.kubernetes.io/component": component });
            needs_owner(&serde_json::from_value(json!({ "name": name, "labels": labels })).unwrap())
        };
        assert!(check("a-rcl-binding", "binding"));
        assert!(check("a-rcl-ca-bundle", "certificate"));
        assert!(!check("a-rcl-tls", "certificate"));
        assert!(!check("a-rcl-auth", "token"));
        assert!(!check("password", "member"));
    }

    #[test]
    fn the_pools_of_two_resources_are_not_adopted_together() {
        let set = |uid: &str| {
            let template = json!({ "metadata": { "labels": { OWNER_UID: uid } } });
            let set = json!({ "spec": { "template": template } });
            Object::StatefulSet(serde_json::from_value(set).unwrap())
        };
        assert_eq!(template_uid(&["a", "a"].map(set)).as_deref(), Some("a"));
        assert_eq!(template_uid(&["a", "b"].map(set)), None);
    }
}
