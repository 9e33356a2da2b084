//! Client-side apply on Kubernetes: the three-way merge of `kubectl apply`.
//!
//! Both tools record the manifest in the same annotation, so either removes a field that the other
//! applied. Server-side apply would keep such a field, and would conflict after every `scale`.

use quorate_local::{ResourceType, normalized};
use serde_json::{Map, Value, json};

/// The annotation that holds the last applied manifest.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Kept when a manifest drops them, as under `quorate up`: their defaults could grow the volumes
/// or change their retention.
const KEPT: [&str; 2] = ["/spec/storage", "/spec/storage/size"];
/// Maps that other writers share, so that only single keys are removed.
const SHARED: [&str; 4] = [
    "/metadata/labels",
    "/metadata/annotations",
    "/data",
    "/binaryData",
];

/// The normalized document without server-set metadata, and with a record of itself.
pub(crate) fn recorded(document: &Value) -> Value {
    let mut document = without_record(document.clone());
    if let Some(metadata) = document["metadata"].as_object_mut() {
        for field in [
            "creationTimestamp",
            "generation",
            "managedFields",
            "resourceVersion",
            "uid",
        ] {
            metadata.remove(field);
        }
    }
    if !document["metadata"]["annotations"].is_object() {
        document["metadata"]["annotations"] = json!({});
    }
    // A merge needs only the keys. The values may be secret, or too large for an annotation.
    let mut record = document.clone();
    for part in ["data", "binaryData"] {
        if let Some(Value::Object(data)) = record.get_mut(part) {
            data.values_mut().for_each(|value| *value = json!(""));
        }
    }
    record.sort_all_objects();
    document["metadata"]["annotations"][LAST_APPLIED] = json!(format!("{record}\n"));
    document
}

pub(crate) fn without_record(mut object: Value) -> Value {
    if let Some(Value::Object(annotations)) = object.pointer_mut("/metadata/annotations") {
        annotations.remove(LAST_APPLIED);
    }
    object
}

/// The JSON merge patch that applies a normalized document to the live object.
pub(crate) fn merge_patch(resource: &ResourceType, document: &Value, live: &Value) -> Value {
    let mut patch = recorded(document);
    let record = live["metadata"]["annotations"][LAST_APPLIED].as_str();
    let record = record.and_then(|text| serde_json::from_str::<Value>(text).ok());
    let managers = live["metadata"]["managedFields"]
        .as_array()
        .into_iter()
        .flatten();
    let server_side = managers
        .filter(|entry| entry["manager"] == "kubectl" && entry["operation"] == "Apply")
        .map(|entry| field_names(&entry["fieldsV1"]));
    for previous in record.into_iter().chain(server_side) {
        remove_dropped(
            &mut patch,
            &normalized(resource, &previous).unwrap_or(previous),
            "",
        );
    }
    for precondition in ["uid", "resourceVersion"] {
        if let Some(value) = document["metadata"][precondition].as_str() {
            patch["metadata"][precondition] = json!(value);
        }
    }
    patch
}

/// Converts `fieldsV1` to a document with the same keys.
fn field_names(fields: &Value) -> Value {
    let fields = fields.as_object().into_iter().flatten();
    let named: Map<_, _> = fields
        .filter_map(|(key, inner)| Some((key.strip_prefix("f:")?.to_owned(), field_names(inner))))
        .collect();
    if named.is_empty() {
        json!("")
    } else {
        Value::Object(named)
    }
}

/// Sets each field to null that `previous` has and `patch` lacks.
fn remove_dropped(patch: &mut Value, previous: &Value, pointer: &str) {
    let (Some(patch), Some(previous)) = (patch.as_object_mut(), previous.as_object()) else {
        return;
    };
    for (name, previous) in previous {
        let field = format!("{pointer}/{name}");
        let stated = patch.remove(name);
        let mut value = match stated {
            Some(value) if !value.is_null() => value,
            _ if SHARED.contains(&field.as_str()) => json!({}),
            _ if KEPT.contains(&field.as_str()) || matches!(pointer, "" | "/metadata") => continue,
            _ => Value::Null,
        };
        remove_dropped(&mut value, previous, &field);
        patch.insert(name.clone(), value);
    }
}

#[cfg(test)]
mod tests {
    use quorate_local::resource_types;

    use super::*;

    #[test]
    fn dropped_fields_are_removed_except_storage_and_foreign_labels() {
        let resource = resource_types().iter().next().unwrap();
        let spec = json!({ "a": 1, "tls": { "b": 2 }, "storage": { "size": "1Gi" } });
        let client_side =
            recorded(&json!({ "metadata": { "labels": { "c": "d" } }, "spec": spec }));
        let fields = json!({ "f:metadata": { "f:labels": { "f:c": {} } }, "f:spec": { "f:tls": { "f:b": {} }, "f:storage": {} } });
        let entry = json!({ "manager": "kubectl", "operation": "Apply", "fieldsV1": fields });
        for live in [
            client_side,
            json!({ "metadata": { "managedFields": [entry] } }),
        ] {
            let patch = merge_patch(
                resource,
                &json!({ "metadata": {}, "spec": { "a": 2 } }),
                &live,
            );
            assert_eq!(patch["spec"], json!({ "a": 2, "tls": null }));
            assert_eq!(patch["metadata"]["labels"], json!({ "c": null }));
        }
    }

    #[test]
    fn the_record_of_a_secret_has_only_its_keys() {
        let secrets = resource_types().named("secrets").unwrap();
        let live = json!({ "metadata": { "annotations": { LAST_APPLIED: r#"{"stringData":{"old":"x"}}"# } } });
        let patch = merge_patch(
            secrets,
            &json!({ "metadata": {}, "data": { "new": "c2VjcmV0" } }),
            &live,
        );
        assert_eq!(patch["data"], json!({ "new": "c2VjcmV0", "old": null }));
        assert!(!patch["metadata"].to_string().contains("c2VjcmV0"));
    }
}
