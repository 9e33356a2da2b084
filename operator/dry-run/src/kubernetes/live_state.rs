//! A resource on Kubernetes with its objects, selected as the operator selects them.

use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_plan::{ErrorBudget, Object, Refusal, is_pod_of, label_uid};
use serde::Deserialize;
use serde_json::Value;

use crate::fake_cluster::InitialState;

/// What the API server holds for one resource.
#[derive(Clone, Debug)]
pub struct LiveState {
    /// The stored resource, or null if it is new.
    pub resource: Value,
    /// Its objects. The caller adds the members' status and any problem with the certificates.
    pub state: InitialState,
}

impl LiveState {
    /// Selects the resource's own objects among those that have its labels.
    ///
    /// # Errors
    /// If an object does not match the schema of its kind.
    pub fn new(resource: Value, objects: &[Value]) -> Result<Self, serde_json::Error> {
        let uid = resource["metadata"]["uid"].as_str().unwrap_or_default();
        let mut state = InitialState::default();
        let (observed, mut revisions) = (&mut state.observed, Vec::new());
        for object in objects {
            let name = String::deserialize(&object["metadata"]["name"])?;
            match object["kind"].as_str() {
                Some("Pod") => {
                    observed
                        .pods
                        .insert(name, Deserialize::deserialize(object)?);
                }
                Some("PersistentVolumeClaim") => {
                    observed
                        .claims
                        .insert(name, Deserialize::deserialize(object)?);
                }
                Some("ControllerRevision") => {
                    revisions.push(ControllerRevision::deserialize(object)?)
                }
                _ => match Object::of(object.clone()).filter(|it| is_owned(it.metadata(), uid)) {
                    Some(Object::StatefulSet(set)) => {
                        observed.stateful_sets.insert(name, set);
                    }
                    other => observed.objects.extend(other),
                },
            }
        }
        let sets = &observed.stateful_sets;
        observed.pods.retain(|_, pod| {
            is_pod_of(pod, uid, sets) || is_pod_of(pod, label_uid(&resource), sets)
        });
        observed.budget = error_budget(&resource["status"]);
        revisions.sort_by_key(|revision| revision.revision);
        for (name, set) in sets {
            let uid = set.metadata.uid.as_deref().unwrap_or_default();
            let own = revisions.extract_if(.., |revision| is_owned(&revision.metadata, uid));
            state.revisions.insert(name.clone(), own.collect());
        }
        Ok(Self { resource, state })
    }

    /// The resource's condition of this type, or null.
    #[must_use]
    pub fn condition(&self, type_: &str) -> &Value {
        let conditions = self.resource["status"]["conditions"].as_array();
        let found = conditions.and_then(|all| all.iter().find(|it| it["type"] == type_));
        found.unwrap_or(&Value::Null)
    }

    /// The resource with the spec that its objects were built from. That is an earlier one while
    /// the resource is paused or invalid.
    pub(super) fn last_applied(&self) -> Value {
        let spec = quorate_plan::applied_spec(&self.resource);
        let mut resource = self.resource.clone();
        if let Some(spec) = spec.and_then(|spec| serde_json::from_str(spec).ok()) {
            resource["spec"] = spec;
        }
        resource
    }
}

fn is_owned(metadata: &ObjectMeta, owner: &str) -> bool {
    let mut owners = metadata.owner_references.iter().flatten();
    owners.any(|it| it.uid == owner)
}

/// The operator's view of the error budget. One check gates both experiments and rollouts.
fn error_budget(status: &Value) -> Option<ErrorBudget> {
    let refusal = status["chaosRefusedBy"].as_str()?;
    Some(ErrorBudget {
        remaining: None,
        is_burning: (refusal == Refusal::BudgetBurns.name()).then_some(true),
    })
}
