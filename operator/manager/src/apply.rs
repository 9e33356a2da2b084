//! How the operator creates and updates one Kubernetes object, with server-side apply.
//!
//! An object is created with POST, because an apply would take over another owner's object of the same name. Later applies carry
//! its UID.

use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch,
    PatchParams, PostParams, Preconditions,
};
use kube::core::Status;
use kube::{Client, Error};
use quorate_engine::HostError;
use quorate_plan::Object;
use serde_json::{Value, json};

use crate::{COMMANDS_MANAGER, OBJECTS_MANAGER};

/// How often taking over the fields of a new object is attempted on conflicts.
const MAX_ADOPT_ATTEMPTS: usize = 3;

/// The requests for one object.
pub(crate) struct Applier {
    api: Api<DynamicObject>,
    /// The object's kind.
    pub kind: &'static str,
    /// The object's name.
    pub name: String,
}

impl Applier {
    /// For this object.
    pub fn new(
        client: &Client,
        namespace: &str,
        object: &Value,
        kind: &'static str,
        name: &str,
    ) -> Self {
        let api_version = object["apiVersion"].as_str().unwrap_or_default();
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
        Self {
            api: Api::namespaced_with(client.clone(), namespace, &resource),
            kind,
            name: name.to_owned(),
        }
    }

    /// Deletes the object, if it has this UID.
    pub async fn delete(&self, uid: &str) -> Result<(), HostError> {
        let params = DeleteParams::background().preconditions(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: None,
        });
        let deleted = self.api.delete(&self.name, &params).await;
        deleted.map(drop).map_err(|error| self.failure(error))
    }

    /// Creates the object. Returns `None` if it already exists.
    pub async fn create(&self, object: &Value) -> Result<Option<Value>, HostError> {
        let object: DynamicObject = serde_json::from_value(object.clone())
            .map_err(|error| HostError::Unavailable(error.to_string()))?;
        let params = PostParams {
            field_manager: Some(OBJECTS_MANAGER.to_owned()),
            ..PostParams::default()
        };
        match self.api.create(&params, &object).await {
            Ok(created) => self.adopt_created(self.value(created)?).await.map(Some),
            Err(Error::Api(status)) if status.is_already_exists() => Ok(None),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Retries on conflicts, which controllers cause by writing the status at once. Failing here would lose the reason for the
    /// creation.
    async fn adopt_created(&self, mut created: Value) -> Result<Value, HostError> {
        for _ in 0..MAX_ADOPT_ATTEMPTS {
            match self.adopt(&created).await {
                Err(HostError::Conflict(_)) => {
                    created = self.read().await?.ok_or_else(|| self.conflict())?;
                }
                settled => return settled,
            }
        }
        self.adopt(&created).await
    }

    /// Reads the live object with a list request, so that the operator needs no `get` permission.
    pub async fn read(&self) -> Result<Option<Value>, HostError> {
        let params = ListParams::default().fields(&format!("metadata.name={}", self.name));
        let found = self.api.list(&params).await;
        let mut found = found.map_err(|error| self.failure(error))?.items;
        let Some(object) = found.pop() else {
            return Ok(None);
        };
        let mut value = self.value(object)?;
        // List items omit `apiVersion` and `kind`.
        value["kind"] = json!(self.kind);
        Ok(Some(value))
    }

    /// The result of a server-side dry run; `None` if an external change makes the apply invalid.
    pub async fn dry_run(
        &self,
        mut applied: Value,
        live: &Value,
    ) -> Result<Option<Object>, HostError> {
        // Only for the exact object that was compared.
        applied["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
        let params = PatchParams::apply(OBJECTS_MANAGER).force().dry_run();
        match self.patch(applied, live, params).await {
            Ok(object) => self.object(self.value(object)?).map(Some),
            Err(Error::Api(refused)) if fails_validation(&refused) => Ok(None),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Applies the desired state to the live object.
    pub async fn apply(&self, wanted: &Value, live: &Value) -> Result<Value, HostError> {
        let apply = || PatchParams::apply(OBJECTS_MANAGER).force();
        // An operator that was killed right after creating the object has not converted its managed fields.
        let live = self.adopt(live).await?;
        let mut applied = self.patch(wanted.clone(), &live, apply()).await;
        if let Err(Error::Api(refused)) = &applied
            && fails_validation(refused)
            && let Some(reset) = reset(wanted, &live)
        {
            let live = self.merge(&reset).await?;
            let live = self.adopt(&live).await?;
            applied = self.patch(wanted.clone(), &live, apply()).await;
        }
        self.value(applied.map_err(|error| self.failure(error))?)
    }

    async fn patch(
        &self,
        mut wanted: Value,
        live: &Value,
        params: PatchParams,
    ) -> Result<DynamicObject, Error> {
        wanted["metadata"]["uid"] = live["metadata"]["uid"].clone();
        // The count was decided on this version, and an autoscaler may have changed it since.
        if wanted["spec"]["replicas"].is_number() {
            wanted["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
        }
        self.api
            .patch(&self.name, &params, &Patch::Apply(&wanted))
            .await
    }

    /// Converts our managed fields from the create into an apply entry. Otherwise a field that we stop applying would remain,
    /// still owned by the create.
    async fn adopt(&self, created: &Value) -> Result<Value, HostError> {
        let Some(at) = created_by_us(created) else {
            return Ok(created.clone());
        };
        let mut managed = created["metadata"]["managedFields"].clone();
        match managed.as_array_mut() {
            // The fields that a reset wrote are about to be applied too.
            Some(entries) if entries.iter().any(is_our_apply) => drop(entries.remove(at)),
            _ => managed[at]["operation"] = json!("Apply"),
        }
        let patch = json!({ "metadata": {
            "uid": created["metadata"]["uid"],
            "resourceVersion": created["metadata"]["resourceVersion"],
            "managedFields": managed,
        }});
        self.merge(&patch).await
    }

    /// Sends a JSON merge patch as the operator's field manager.
    pub async fn merge(&self, patch: &Value) -> Result<Value, HostError> {
        let params = PatchParams {
            field_manager: Some(OBJECTS_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let patch = Patch::Merge(patch);
        let merged = self.api.patch(&self.name, &params, &patch).await;
        self.value(merged.map_err(|error| self.failure(error))?)
    }

    /// Sends a JSON merge patch to the status subresource, if the object still has this version.
    pub async fn merge_status(&self, version: &str, status: &Value) -> Result<(), HostError> {
        let params = PatchParams {
            field_manager: Some(COMMANDS_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let patch = json!({ "metadata": { "resourceVersion": version }, "status": status });
        let patch = Patch::Merge(patch);
        let merged = self.api.patch_status(&self.name, &params, &patch).await;
        merged.map(drop).map_err(|error| self.failure(error))
    }

    /// Parses the JSON into a typed object.
    pub fn object(&self, object: Value) -> Result<Object, HostError> {
        let (kind, name) = (self.kind, &self.name);
        Object::of(object)
            .ok_or_else(|| HostError::Unavailable(format!("{kind} {name} cannot be read back")))
    }

    fn value(&self, object: DynamicObject) -> Result<Value, HostError> {
        serde_json::to_value(object).map_err(|error| HostError::Unavailable(error.to_string()))
    }

    /// The failure for a concurrent change.
    pub fn conflict(&self) -> HostError {
        HostError::Conflict(format!("{} {}", self.kind, self.name))
    }

    fn failure(&self, error: Error) -> HostError {
        failure(&format!("{} {}", self.kind, self.name), error)
    }
}

/// A merge patch that undoes external changes which make our apply invalid. An apply keeps other field managers' list items and
/// mutually exclusive fields. This patch replaces our lists, removes other managers' fields and clears their ownership, so that
/// an apply can follow.
fn reset(wanted: &Value, live: &Value) -> Option<Value> {
    let managed = live["metadata"]["managedFields"].as_array()?;
    let foreign: Vec<&Value> = managed
        .iter()
        .filter(|entry| entry["manager"] != OBJECTS_MANAGER && entry["subresource"].is_null())
        .collect();
    // With no entry, the next apply would share every field with a placeholder manager forever.
    if foreign.is_empty() || !managed.iter().any(is_our_apply) {
        return None;
    }
    let mut patch = wanted.clone();
    for entry in foreign {
        let fields = entry["fieldsV1"]["f:spec"].as_object();
        let names = fields.into_iter().flatten().map(|(name, _)| name);
        for name in names.filter_map(|name| name.strip_prefix("f:")) {
            if patch["spec"][name].is_null() {
                patch["spec"][name] = Value::Null;
            }
        }
    }
    let metadata = &live["metadata"];
    patch["metadata"]["uid"] = metadata["uid"].clone();
    patch["metadata"]["resourceVersion"] = metadata["resourceVersion"].clone();
    let ours = managed.iter().filter(|entry| is_our_apply(entry));
    patch["metadata"]["managedFields"] = ours.cloned().collect();
    Some(patch)
}

fn is_our_apply(entry: &Value) -> bool {
    entry["manager"] == OBJECTS_MANAGER && entry["operation"] == "Apply"
}

/// The index of the `managedFields` entry from our create request.
pub(crate) fn created_by_us(object: &Value) -> Option<usize> {
    let managed = object["metadata"]["managedFields"].as_array()?;
    managed
        .iter()
        .position(|entry| entry["manager"] == OBJECTS_MANAGER && entry["operation"] == "Update")
}

/// Whether a webhook or a ValidatingAdmissionPolicy has denied a request. Each chooses its own status code.
fn is_admission_denial(status: &Status) -> bool {
    ["denied the request", "denied request"]
        .iter()
        .any(|text| status.message.contains(text))
}

/// Whether the API server itself finds the resulting object invalid.
fn fails_validation(status: &Status) -> bool {
    status.is_invalid() && !is_admission_denial(status)
}

/// Converts an API error to the engine's failure type.
pub(crate) fn failure(what: &str, error: Error) -> HostError {
    let Error::Api(status) = error else {
        return HostError::Unavailable(format!("{what}: {error}"));
    };
    let message = &status.message;
    // By the code, because a status need not have a reason.
    if is_admission_denial(&status) || matches!(status.code, 400 | 403 | 413 | 422) {
        HostError::Denied(format!("{what}: {message}"))
    } else if matches!(status.code, 404 | 409) && !status.is_already_exists() {
        HostError::Conflict(format!("{what} ({message})"))
    } else {
        HostError::Unavailable(format!("{what}: {message}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_classified_without_a_reason_and_keep_their_text() {
        let denial = r#"admission webhook "policy" denied the request: no label"#;
        let outage = r#"Internal error occurred: failed calling webhook "policy""#;
        for (code, message, reason) in [
            (400, denial, "RequestDenied"),
            (409, denial, "RequestDenied"),
            (403, "no label", "RequestDenied"),
            (500, outage, "RequestFailed"),
            (404, "no such namespace", "RequestFailed"),
            (418, "unheard of", "RequestFailed"),
        ] {
            let status = Status::failure(message, "").with_code(code);
            let error = failure("Service a", Error::Api(status.boxed()));
            assert_eq!(error.reason().name(), reason, "{code}");
            assert!(error.to_string().contains(message), "{error}");
        }
    }

    #[test]
    fn a_policy_denial_is_not_taken_for_drift() {
        let invalid = |message| fails_validation(&Status::failure(message, "Invalid"));
        assert!(invalid("spec.ports: duplicate value"));
        assert!(!invalid(
            "ValidatingAdmissionPolicy 'a' with binding 'a' denied request: no label"
        ));
    }

    #[test]
    fn reset_removes_foreign_fields_and_keeps_unowned_ones() {
        let ours = json!({ "manager": OBJECTS_MANAGER, "operation": "Apply" });
        let wanted = json!({ "metadata": { "name": "a" }, "spec": { "maxUnavailable": 1 } });
        let live = |entry: Value| {
            json!({ "metadata": {
                "uid": "u", "resourceVersion": "7", "managedFields": [ours, entry],
            }})
        };
        let edited = json!({ "manager": "kubectl", "fieldsV1": { "f:spec": {
            "f:minAvailable": {}, "f:maxUnavailable": {},
        }}});
        let patch = reset(&wanted, &live(edited)).unwrap();
        let spec = json!({ "maxUnavailable": 1, "minAvailable": null });
        assert_eq!(patch["spec"], spec);
        assert_eq!(patch["metadata"]["resourceVersion"], "7");
        assert_eq!(patch["metadata"]["managedFields"], json!([ours]));
        let controller = json!({ "manager": "kube-controller-manager", "subresource": "status" });
        assert_eq!(reset(&wanted, &live(controller)), None);
    }

    #[test]
    fn only_our_own_create_entry_is_converted() {
        let entry =
            |manager: &str, operation: &str| json!({ "manager": manager, "operation": operation });
        let object = |entries: Vec<Value>| json!({ "metadata": { "managedFields": entries } });
        assert_eq!(
            created_by_us(&object(vec![entry("kubectl", "Update")])),
            None
        );
        assert_eq!(
            created_by_us(&object(vec![entry(OBJECTS_MANAGER, "Apply")])),
            None
        );
        let both = object(vec![
            entry("kubectl", "Update"),
            entry(OBJECTS_MANAGER, "Update"),
        ]);
        assert_eq!(created_by_us(&both), Some(1));
    }
}
