//! Field ownership for apply: a three-way merge, like `kubectl apply`. Part of `quorate up`, which runs pods as local processes.
//!
//! Fields in the manifest are set. Fields that the previous manifest had and this one omits are removed and get their defaults.
//! All other fields are kept, such as a replica count set by `scale`. Storage is the exception: see [`keep_storage`].
//!
//! Only the field paths of the last manifest are recorded, in `managedFields` format, so no value is stored twice and no Secret
//! is stored in plain text.

use serde_json::{Map, Value, json};

const MANAGER: &str = "quorate-apply";

/// Merges the document into the live object, if there is one.
pub(crate) fn merged(document: &Value, live: Option<&Value>) -> Value {
    let mut wanted = document.clone();
    if let Some(metadata) = wanted["metadata"].as_object_mut() {
        metadata.remove("managedFields");
    }
    let stated = managed_fields(&document["apiVersion"], &owned_fields(document));
    let mut object = live.cloned().unwrap_or_else(|| json!({}));
    let before = live.map_or(&Value::Null, last_owned_fields);
    if let Some(spec) = object.get_mut("spec") {
        remove_dropped_sections(spec, &wanted["spec"], &before["f:spec"]);
    }
    merge(&mut object, &wanted, before);
    if let Some(live) = live {
        keep_storage(&mut object, document, live);
    }
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.insert("managedFields".to_owned(), stated);
    }
    object
}

/// Records that the last manifest also had the fields of this document.
pub(crate) fn add_owned_fields(object: &mut Value, document: &Value) {
    let mut fields = last_owned_fields(object).clone();
    merge_patch(&mut fields, &owned_fields(document));
    object["metadata"]["managedFields"] = managed_fields(&object["apiVersion"], &fields);
}

fn managed_fields(api_version: &Value, fields: &Value) -> Value {
    json!([{
        "manager": MANAGER, "operation": "Apply", "apiVersion": api_version,
        "fieldsType": "FieldsV1", "fieldsV1": fields,
    }])
}

/// Removes each section of the spec that the manifest dropped, as a whole. Its defaults would otherwise keep it enabled.
fn remove_dropped_sections(live: &mut Value, wanted: &Value, before: &Value) {
    let Some(fields) = live.as_object_mut() else {
        return;
    };
    fields.retain(|name, field| {
        let (wanted, before) = (&wanted[name], &before[format!("f:{name}")]);
        remove_dropped_sections(field, wanted, before);
        before.is_null() || !wanted.is_null()
    });
}

/// Keeps the live `spec.storage`, or its size, if the manifest omits it. A default could grow the volumes irreversibly or drop
/// their retention.
fn keep_storage(object: &mut Value, document: &Value, live: &Value) {
    for path in ["/spec/storage", "/spec/storage/size"] {
        if document.pointer(path).is_none_or(Value::is_null)
            && let Some(stored) = live.pointer(path)
            && let Some((parent, name)) = path.rsplit_once('/')
            && let Some(Value::Object(parent)) = object.pointer_mut(parent)
        {
            parent.insert(name.to_owned(), stored.clone());
        }
    }
}

/// The fields of the previous apply; none if an older release did not record them.
fn last_owned_fields(live: &Value) -> &Value {
    let managers = live["metadata"]["managedFields"].as_array();
    managers
        .into_iter()
        .flatten()
        .find(|entry| entry["manager"] == MANAGER)
        .map_or(&Value::Null, |entry| &entry["fieldsV1"])
}

fn owned_fields(document: &Value) -> Value {
    let mut fields = Map::new();
    for (name, value) in document.as_object().into_iter().flatten() {
        match name.as_str() {
            "apiVersion" | "kind" | "status" => {}
            "metadata" => {
                let owned = ["labels", "annotations"].map(|part| (part, &value[part]));
                let owned: Map<_, _> = owned
                    .into_iter()
                    .filter(|(_, value)| value.is_object())
                    .map(|(part, value)| (format!("f:{part}"), paths(value)))
                    .collect();
                if !owned.is_empty() {
                    fields.insert("f:metadata".to_owned(), Value::Object(owned));
                }
            }
            _ => drop(fields.insert(format!("f:{name}"), paths(value))),
        }
    }
    Value::Object(fields)
}

/// Lists are atomic: a manifest owns the whole list.
fn paths(value: &Value) -> Value {
    let fields = value.as_object().into_iter().flatten();
    fields
        .filter(|(_, value)| !value.is_null())
        .map(|(name, value)| (format!("f:{name}"), paths(value)))
        .collect::<Map<_, _>>()
        .into()
}

/// Applies a JSON merge patch (RFC 7386). Field ownership does not change.
pub fn merge_patch(object: &mut Value, patch: &Value) {
    merge(object, patch, &Value::Null);
}

fn merge(live: &mut Value, wanted: &Value, before: &Value) {
    let (Value::Object(fields), Value::Object(wanted)) = (&mut *live, wanted) else {
        *live = without_nulls(wanted);
        return;
    };
    for (name, children) in before.as_object().into_iter().flatten() {
        if let Some(name) = name.strip_prefix("f:")
            && !wanted.contains_key(name)
        {
            remove_owned(fields, name, children);
        }
    }
    for (name, value) in wanted {
        match fields.get_mut(name) {
            _ if value.is_null() => drop(fields.remove(name)),
            Some(field) => merge(field, value, &before[format!("f:{name}").as_str()]),
            None => drop(fields.insert(name.clone(), without_nulls(value))),
        }
    }
}

/// A key without a value counts as omitted, as it does for the API server.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let stated = fields.iter().filter(|(_, field)| !field.is_null());
            let stated = stated.map(|(name, field)| (name.clone(), without_nulls(field)));
            Value::Object(stated.collect())
        }
        scalar => scalar.clone(),
    }
}

/// Removes the previously owned parts of a field, and the field itself if it becomes empty.
fn remove_owned(fields: &mut Map<String, Value>, name: &str, children: &Value) {
    let parts = children.as_object().filter(|parts| !parts.is_empty());
    if let (Some(Value::Object(field)), Some(parts)) = (fields.get_mut(name), parts) {
        for (part, children) in parts {
            remove_owned(field, part.trim_start_matches("f:"), children);
        }
        if !field.is_empty() {
            return;
        }
    }
    fields.remove(name);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(spec: Value) -> Value {
        json!({ "apiVersion": "v1", "kind": "K", "metadata": { "name": "a" }, "spec": spec })
    }

    /// The spec after a first apply, an external change and a second apply.
    fn after(first: Value, external_edit: impl FnOnce(&mut Value), second: Value) -> Value {
        let mut live = merged(&document(first), None);
        external_edit(&mut live["spec"]);
        merged(&document(second), Some(&live))["spec"].take()
    }

    #[test]
    fn fields_never_applied_are_kept() {
        let scaled = |spec: &mut Value| spec["members"] = json!(5);
        assert_eq!(
            after(json!({ "a": 1 }), scaled, json!({ "a": 1 })),
            json!({ "a": 1, "members": 5 })
        );
        assert_eq!(
            after(json!({}), scaled, json!({ "members": 3 })),
            json!({ "members": 3 })
        );
        let deep = |spec: &mut Value| spec["limits"]["b"] = json!(2);
        assert_eq!(
            after(
                json!({ "limits": { "a": 1 } }),
                deep,
                json!({ "limits": { "a": 3 } })
            ),
            json!({ "limits": { "a": 3, "b": 2 } })
        );
    }

    #[test]
    fn fields_dropped_from_the_manifest_are_removed() {
        let no_edit = |_: &mut Value| {};
        for second in [json!({ "b": 1 }), json!({ "b": 1, "a": null })] {
            assert_eq!(
                after(json!({ "a": 1, "b": 1 }), no_edit, second),
                json!({ "b": 1 })
            );
        }
        let beside = |spec: &mut Value| spec["limits"]["b"] = json!(2);
        for (second, expected) in [
            (json!({}), json!({})),
            (json!({ "limits": {} }), json!({ "limits": { "b": 2 } })),
        ] {
            assert_eq!(
                after(json!({ "limits": { "a": 1 } }), beside, second),
                expected
            );
        }
        let default = |spec: &mut Value| spec["backup"]["s3"]["region"] = json!("us-east-1");
        let volume = json!({ "backup": { "volume": { "claimName": "c" } } });
        assert_eq!(
            after(
                json!({ "backup": { "s3": { "bucket": "b" } } }),
                default,
                volume.clone()
            ),
            volume
        );
        let list = |spec: &mut Value| spec["list"] = json!([1, 2]);
        assert_eq!(after(json!({ "list": [1] }), list, json!({})), json!({}));
    }

    #[test]
    fn only_labels_and_annotations_are_owned_and_no_values_are_recorded() {
        let mut first = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "a", "labels": { "x": "1" } }, "data": { "key": "c2VjcmV0" } });
        let mut live = merged(&first, None);
        assert_eq!(live.to_string().matches("c2VjcmV0").count(), 1);
        live["metadata"]["labels"]["y"] = json!("2");
        live["metadata"]["ownerReferences"] = json!([{ "uid": "u" }]);
        first["metadata"] = json!({ "name": "a" });
        let again = merged(&first, Some(&live));
        assert_eq!(again["metadata"]["labels"], json!({ "y": "2" }));
        assert_eq!(
            again["metadata"]["ownerReferences"],
            json!([{ "uid": "u" }])
        );
    }

    #[test]
    fn a_later_manifest_replaces_added_fields() {
        let mut live = merged(&document(json!({ "a": 1 })), None);
        let added = json!({ "spec": { "auth": { "anonymous": true } } });
        merge_patch(&mut live, &added);
        add_owned_fields(&mut live, &added);
        let again = merged(&document(json!({ "auth": {} })), Some(&live));
        assert_eq!(again["spec"], json!({ "auth": {} }));
    }

    #[test]
    fn a_key_without_a_value_is_omitted_from_a_new_object() {
        let spec = json!({ "a": null, "b": { "c": null }, "d": [{ "e": null }] });
        let object = merged(&document(spec), None);
        assert_eq!(object["spec"], json!({ "b": {}, "d": [{}] }));
    }

    #[test]
    fn an_object_of_an_earlier_version_loses_nothing() {
        let live = document(json!({ "a": 1, "members": 5 }));
        let now = merged(&document(json!({ "a": 2 })), Some(&live));
        assert_eq!(now["spec"], json!({ "a": 2, "members": 5 }));
    }
}
