//! Admission, as in an API server: resolves an object's type, applies defaults and validates it. Part of `quorate up`, which runs
//! pods as local processes.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_plan::{AnyDesired, AnyKind, Stage, StoredObjects, check_consent};
use serde_json::{Value, json};

use crate::difference::Difference;
use crate::env::env;
use crate::fields::audit;
use crate::insecure::with_insecure_defaults;
use crate::limits::check;
use crate::node::Node;
use crate::ownership::{merge_patch, merged};
use crate::resources::{ResourceType, ResourceTypes, Writers};
use crate::store::{ObjectKey, StoreError};

/// The result of an apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The object was created.
    Created,
    /// The object was changed.
    Configured,
    /// The object already matched.
    Unchanged,
}

impl ResourceTypes {
    /// Finds the resource type of a user's document.
    ///
    /// # Errors
    /// If users cannot write that type. The error lists the types that they can.
    pub fn writable_type(&self, document: &Value) -> Result<&ResourceType, StoreError> {
        let is_writable = |resource: &&ResourceType| resource.writers == Writers::Users;
        let known = || {
            let writable = self.iter().filter(is_writable);
            let names =
                writable.map(|resource| format!("{} ({})", resource.kind, resource.api_version));
            names.collect::<Vec<_>>().join(", ")
        };
        let found = self.of_object(document).filter(is_writable);
        found.ok_or_else(|| {
            let (version, kind) = (&document["apiVersion"], &document["kind"]);
            let advice = self
                .suggestion(document)
                .unwrap_or_else(|| format!("`quorate up` accepts {}", known()));
            StoreError::Invalid(format!("apiVersion {version}, kind {kind}: {advice}"))
        })
    }
}

/// An applied object.
#[derive(Clone, Debug)]
pub(crate) struct Outcome {
    pub applied: Applied,
    pub object: Value,
    pub difference: Difference,
}

/// How often a write is retried after a conflict.
const MAX_CONFLICT_RETRIES: usize = 10;

/// Creates the object or merges the document into it. Fields that the previous apply set and this one omits are removed.
///
/// # Errors
/// When it is not valid, or a uid or resourceVersion in it is not that of the object.
pub(crate) fn apply(node: &Node, document: &Value) -> Result<Outcome, StoreError> {
    let resource = node.store.types.writable_type(document)?;
    let key = ObjectKey::of(&resource.plural, document)?;
    let metadata = &document["metadata"];
    let any_version = metadata["resourceVersion"].is_null() && metadata["uid"].is_null();
    retry_on_conflict(any_version, || {
        let old = node.store.get(&key);
        let admitted = desired_on_node(node, document, old.as_ref())?;
        let Some(old) = old else {
            return Ok(Outcome {
                applied: Applied::Created,
                object: node.store.create(&resource.plural, admitted)?,
                difference: Difference::default(),
            });
        };
        let object = node.store.replace(&resource.plural, admitted)?;
        let difference = Difference::between(resource, &old, &object);
        let applied = match difference.is_empty() {
            true => Applied::Unchanged,
            false => Applied::Configured,
        };
        Ok(Outcome {
            applied,
            object,
            difference,
        })
    })
}

/// The admitted result of merging the document into the existing object, if any.
///
/// # Errors
/// When it is not valid.
pub fn desired_object(
    types: &ResourceTypes,
    document: &Value,
    old: Option<&Value>,
) -> Result<Value, StoreError> {
    let resource = types.writable_type(document)?;
    let document = normalized(resource, document)?;
    let Some((kind, old)) = resource.custom.zip(old) else {
        return admit(resource, &merged(&document, old), old);
    };
    let current = migrated(kind, old);
    // No manifest owns a stored default, so the merge would keep it. It would then count as omitted
    // even when a later manifest states it.
    let mut live = old.clone();
    live["spec"].clone_from(&current["spec"]);
    let object = admit(resource, &merged(&document, Some(&live)), Some(old))?;
    check_consent(kind, &current, &object, &document)
        .map_err(|rejected| StoreError::Invalid(rejected.to_string()))?;
    Ok(object)
}

/// The stored resource as the operator reads it: without its stored defaults, and with a record of
/// the spec that its members run. `quorate up -f` applies manifests before the first reconcile.
fn migrated(kind: &dyn AnyKind, stored: &Value) -> Value {
    let mut resource = stored.clone();
    let objects = StoredObjects {
        stateful_sets: &BTreeMap::new(),
        claims: &BTreeMap::new(),
    };
    kind.migrate(&mut resource, objects);
    resource
}

/// Like [`desired_object`], with the defaults of this `up`.
pub(crate) fn desired_on_node(
    node: &Node,
    document: &Value,
    old: Option<&Value>,
) -> Result<Value, StoreError> {
    let types = node.store.types;
    if !node.insecure {
        return desired_object(types, document, old);
    }
    let document = with_insecure_defaults(types.writable_type(document)?, document, old);
    desired_object(types, &document, old)
}

/// A user's document without its status, and with `stringData` encoded.
pub fn normalized(resource: &ResourceType, document: &Value) -> Result<Value, StoreError> {
    let mut document = document.clone();
    if let Some(fields) = document.as_object_mut() {
        fields.remove("status");
    }
    if resource.custom.is_none() {
        encode_string_data(&mut document)?;
    }
    Ok(document)
}

/// Runs a read-modify-write. With `any_version` it retries on conflicts, which concurrent status writes cause.
fn retry_on_conflict<T>(
    any_version: bool,
    mut change: impl FnMut() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    for _ in 0..MAX_CONFLICT_RETRIES {
        match change() {
            Err(StoreError::Conflict(_)) if any_version => {}
            other => return other,
        }
    }
    change()
}

/// Sets a resource's replica count, like the `scale` subresource.
///
/// # Errors
/// If the resource cannot be scaled or the count is invalid.
pub fn scale(
    node: &Node,
    resource: &ResourceType,
    key: &ObjectKey,
    replicas: i64,
    version: Option<&str>,
) -> Result<Value, StoreError> {
    let path = resource
        .replicas_path()
        .ok_or_else(|| StoreError::Invalid(format!("a {} cannot be scaled", resource.kind)))?;
    retry_on_conflict(version.is_none(), || {
        let old = node.store.require(key)?;
        let mut new = old.clone();
        if let Some(version) = version {
            new["metadata"]["resourceVersion"] = json!(version);
        }
        let field = path.iter().fold(&mut new, |block, name| &mut block[name]);
        *field = json!(replicas);
        node.store
            .replace(&resource.plural, admit(resource, &new, Some(&old))?)
    })
}

/// Applies a JSON merge patch to an object.
///
/// # Errors
/// When there is no such object, the result is not valid, or a resourceVersion in the patch is not
/// that of the object.
pub(crate) fn patch(
    node: &Node,
    resource: &ResourceType,
    key: &ObjectKey,
    patch: &Value,
) -> Result<Value, StoreError> {
    retry_on_conflict(patch["metadata"]["resourceVersion"].is_null(), || {
        let old = node.store.require(key)?;
        let mut new = old.clone();
        merge_patch(&mut new, patch);
        node.store
            .replace(&resource.plural, admit(resource, &new, Some(&old))?)
    })
}

fn admit(
    resource: &ResourceType,
    document: &Value,
    old: Option<&Value>,
) -> Result<Value, StoreError> {
    let mut object = document.clone();
    if object["metadata"]["namespace"].is_null() && object["metadata"].is_object() {
        object["metadata"]["namespace"] = json!("default");
    }
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    check(&object)?;
    let no_such_field =
        |name: &str| StoreError::Invalid(format!("{name}: a {} has no such field", resource.kind));
    match resource.custom {
        Some(kind) => {
            let known = ["apiVersion", "kind", "metadata", "spec", "status"];
            let fields = object.as_object().into_iter().flatten();
            if let Some((unknown, _)) = fields
                .into_iter()
                .find(|(name, _)| !known.contains(&name.as_str()))
            {
                return Err(no_such_field(unknown));
            }
            if object["spec"].is_null() {
                let cause = "spec: is missing or empty; write `spec: {}` to use the defaults";
                return Err(StoreError::Invalid(cause.to_owned()));
            }
            resource.fill_defaults(&mut object);
            // Validation needs a uid, which only a stored object has.
            let mut candidate = object.clone();
            candidate["metadata"]["uid"] =
                old.map_or_else(|| json!("new"), |old| old["metadata"]["uid"].clone());
            // A kind may tolerate, in the spec that its members run, what it refuses in a new one.
            if let Some(spec) = old.and_then(quorate_plan::applied_spec) {
                candidate["status"] = json!({ "internal": { "appliedSpec": spec } });
            }
            let desired = kind
                .validate(&candidate, &env())
                .map_err(|rejected| StoreError::Invalid(rejected.to_string()))?;
            check_supported(&*desired)?;
            let update_check = old.map_or(Ok(()), |old| kind.validate_update(old, &object));
            update_check.map_err(|errors| {
                StoreError::Invalid(
                    errors
                        .iter()
                        .map(ToString::to_string)
                        .collect::<Vec<_>>()
                        .join("; "),
                )
            })?;
        }
        None => {
            if let Some(unknown) = audit(&object).unknown.first() {
                return Err(no_such_field(unknown));
            }
        }
    }
    Ok(object)
}

/// Rejects a resource whose objects `quorate up` could not run, before it is stored.
fn check_supported(desired: &dyn AnyDesired) -> Result<(), StoreError> {
    for object in desired.build(&Stage::default()) {
        let what = format!("{} {}", object.kind(), object.name());
        let value = serde_json::to_value(&object)
            .map_err(|error| StoreError::Invalid(format!("{what}: {error}")))?;
        if let Some(refusal) = audit(&value).refusal(&what) {
            return Err(StoreError::Invalid(refusal));
        }
    }
    Ok(())
}

/// Converts a Secret's write-only `stringData` to `data`.
fn encode_string_data(object: &mut Value) -> Result<(), StoreError> {
    let Some(plain) = object
        .as_object_mut()
        .and_then(|fields| fields.remove("stringData"))
    else {
        return Ok(());
    };
    let plain: BTreeMap<String, String> = serde_json::from_value(plain)
        .map_err(|error| StoreError::Invalid(format!("stringData: {error}")))?;
    let data = object
        .as_object_mut()
        .map(|fields| fields.entry("data").or_insert_with(|| json!({})));
    let data = data
        .and_then(Value::as_object_mut)
        .ok_or_else(|| StoreError::Invalid("data must be an object".to_owned()))?;
    data.extend(
        plain
            .into_iter()
            .map(|(key, text)| (key, json!(STANDARD.encode(text)))),
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::resource_types;

    fn raft_cluster(spec: &Value) -> Value {
        json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "a" }, "spec": spec })
    }

    /// A RaftCluster in the state folder of an earlier release.
    fn stored(spec: &Value, status: Value) -> Value {
        let mut resource = raft_cluster(spec);
        resource["metadata"]["namespace"] = json!("default");
        resource["metadata"]["uid"] = json!("u");
        resource["status"] = status;
        resource
    }

    fn opt_outs() -> Value {
        json!({ "auth": { "anonymous": true }, "tls": { "clients": "Plaintext" } })
    }

    #[test]
    fn an_apply_that_omits_a_stored_default_removes_it() {
        const FIELD: &str = "/spec/snapshots/compactAfterBytes";
        let spec = json!({ "snapshots": { "compactAfterBytes": 67_108_864 } });
        let omitting = raft_cluster(&opt_outs());
        let apply = |manifest: &Value, old: &Value| {
            desired_object(resource_types(), manifest, Some(old)).unwrap()
        };
        let mut stating = omitting.clone();
        stating["spec"]["snapshots"] = spec["snapshots"].clone();
        let mut complete = spec.clone();
        merge_patch(&mut complete, &opt_outs());
        let unreconciled = json!({ "stable": { "image": "old" }, "stableSpec": spec.to_string() });
        let listed = json!({ "storedDefaults": ["spec.snapshots.compactAfterBytes"] });
        for old in [stored(&spec, unreconciled), stored(&complete, listed)] {
            assert_eq!(apply(&omitting, &old).pointer(FIELD), None);
            assert_eq!(apply(&stating, &old).pointer(FIELD), stating.pointer(FIELD));
        }
        // The same value stays if it was set by a patch, and is no stored default.
        let patched = stored(&complete, json!({}));
        let kept = apply(&omitting, &patched);
        assert_eq!(kept.pointer(FIELD), patched.pointer(FIELD));
    }

    #[test]
    fn a_resource_of_the_first_release_needs_consent_before_its_first_reconcile() {
        let old = stored(&json!({}), json!({ "stable": { "image": "old" } }));
        let apply =
            |spec: &Value| desired_object(resource_types(), &raft_cluster(spec), Some(&old));
        let refusal = apply(&json!({})).unwrap_err().to_string();
        assert!(refusal.contains("spec.auth"), "{refusal}");
        apply(&opt_outs()).unwrap();
    }

    #[test]
    fn conflicts_are_reported_only_when_a_version_is_given() {
        let conflict = || StoreError::Conflict(ObjectKey::new("pods", "default", "a"));
        let tried = |any_version, conflicts: usize| {
            let mut tries = 0;
            let settled = retry_on_conflict(any_version, || {
                tries += 1;
                if tries > conflicts {
                    Ok(())
                } else {
                    Err(conflict())
                }
            });
            (tries, settled.is_ok())
        };
        assert_eq!(tried(true, 3), (4, true));
        assert_eq!(tried(false, 3), (1, false));
        assert_eq!(tried(true, usize::MAX), (MAX_CONFLICT_RETRIES + 1, false));
    }
}
