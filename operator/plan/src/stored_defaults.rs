//! Reads a default that the API server stored before 0.7.0 as an omitted field.
//!
//! These fields have no default in the CRD any more, so a stated value is always obeyed. An older
//! resource still has the former default in its spec. `status.storedDefaults` lists such fields from
//! the upgrade on, and a field leaves the list for good once it is changed or removed. The operator
//! writes no spec, so it removes the listed fields whenever it reads the resource.

use std::borrow::Cow;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::quantity;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::recorded_spec;

/// Annotation of a StatefulSet: `status.storedDefaults`, separated by commas. It outlives a lost status.
pub(crate) const STORED_DEFAULTS: &str = "quorate.dev/stored-defaults";

const STATUS_FIELD: &str = "storedDefaults";

/// A default that the CRD had before 0.7.0, and that stood for "not set".
#[derive(Clone, Debug)]
pub struct FormerDefault {
    /// The field's name in the status.
    field: String,
    /// Its JSON pointer in the spec.
    pointer: String,
    value: Value,
}

/// See [`StatefulKind::former_defaults`](crate::StatefulKind::former_defaults).
type FormerDefaults = fn(&Value) -> Vec<FormerDefault>;

impl FormerDefault {
    /// `path` is relative to the spec, such as `limits.stateCacheBytes`.
    pub(crate) fn new(path: &str, value: Value) -> Self {
        Self {
            field: format!("spec.{path}"),
            pointer: format!("/{}", path.replace('.', "/")),
            value,
        }
    }

    /// The same field of a list's entry. The status names the entry, because its index may change.
    pub(crate) fn in_entry(list: &str, index: usize, name: &str, path: &str, value: Value) -> Self {
        Self {
            field: format!("spec.{list}[{name}].{path}"),
            ..Self::new(&format!("{list}.{index}.{path}"), value)
        }
    }

    /// Removes the field if it has this value, and returns whether it did.
    pub(crate) fn remove_from(&self, spec: &mut Value) -> bool {
        let (block, name) = self.pointer.rsplit_once('/').expect("it begins with /");
        let Some(Value::Object(fields)) = spec.pointer_mut(block) else {
            return false;
        };
        let is_default = fields.get(name).is_some_and(|it| is_same(it, &self.value));
        if is_default {
            fields.remove(name);
        }
        is_default
    }
}

/// Compares quantities or maps of them, whatever their units.
fn is_same(found: &Value, default: &Value) -> bool {
    if let (Value::Object(found), Value::Object(default)) = (found, default) {
        let has = |(name, amount): (&String, &Value)| {
            found.get(name).is_some_and(|it| is_same(it, amount))
        };
        return found.len() == default.len() && default.iter().all(has);
    }
    let nanos = |value: &Value| {
        let text = value.as_str().map_or_else(|| value.to_string(), Into::into);
        quantity::nanos(&Quantity(text))
    };
    nanos(found).is_some_and(|it| Some(it) == nanos(default))
}

/// Updates `status.storedDefaults`, and removes its fields from the spec. It must precede the
/// conversion of the recorded spec, whose form shows that an earlier release has run the resource.
pub(crate) fn migrate<'a>(
    resource: &mut Value,
    sets: impl Iterator<Item = &'a StatefulSet>,
    former: FormerDefaults,
) {
    let is_old = recorded_spec::has_old_record(resource);
    let mut listed = listed(resource);
    if resource["status"]["stable"].is_null() {
        let annotations = sets.filter_map(|it| it.metadata.annotations.as_ref());
        let lists = annotations.filter_map(|it| it.get(STORED_DEFAULTS));
        listed.extend(lists.flat_map(|it| it.split(',')).map(str::to_owned));
    }
    let removed = remove(resource, former, |field| is_old || listed.contains(field));
    if !removed.is_empty() {
        resource["status"][STATUS_FIELD] = json!(removed);
    } else if let Some(Value::Object(status)) = resource.get_mut("status") {
        status.remove(STATUS_FIELD);
    }
}

/// The resource without the fields that its status lists, for a caller that has not migrated it.
pub(crate) fn without_listed(resource: &Value, former: FormerDefaults) -> Cow<'_, Value> {
    let listed = listed(resource);
    let mut resource = Cow::Borrowed(resource);
    if !listed.is_empty() {
        remove(resource.to_mut(), former, |field| listed.contains(field));
    }
    resource
}

fn listed(resource: &Value) -> Vec<String> {
    Vec::deserialize(&resource["status"][STATUS_FIELD]).unwrap_or_default()
}

/// Returns the fields that it has removed.
fn remove(
    resource: &mut Value,
    former: FormerDefaults,
    is_stored: impl Fn(&String) -> bool,
) -> Vec<String> {
    let Some(spec) = resource.get_mut("spec") else {
        return Vec::new();
    };
    let mut defaults = former(spec);
    defaults.retain(|it| is_stored(&it.field) && it.remove_from(spec));
    defaults.into_iter().map(|it| it.field).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::{StoredObjects, kinds};

    /// The resource as the operator reads it.
    fn read(kind: &str, spec: &Value, status: &Value, sets: &[StatefulSet]) -> Value {
        let found = kinds().iter().find(|it| it.names().kind == kind).unwrap();
        let mut resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
            "metadata": { "name": "a" }, "spec": spec, "status": status,
        });
        let sets = sets.iter().map(|it| ("a-geo".to_owned(), it.clone()));
        let objects = StoredObjects {
            stateful_sets: &sets.collect(),
            claims: &BTreeMap::new(),
        };
        found.migrate(&mut resource, objects);
        resource
    }

    /// The status that 0.6.0 wrote for a Ready resource.
    fn old_status(spec: &Value) -> Value {
        json!({ "stable": { "image": "old" }, "stableSpec": spec.to_string() })
    }

    #[test]
    fn a_stored_default_counts_as_omitted_until_it_is_edited() {
        let requests = json!({ "requests": { "cpu": "200m", "memory": "256Mi" } });
        let pool =
            |field: &str, value: Value| json!({ "workerPools": [{ "name": "w", field: value }] });
        for (kind, stored, pointer, field) in [
            (
                "GeoStore",
                json!({ "cacheSize": "32Mi" }),
                "/cacheSize",
                "spec.cacheSize",
            ),
            (
                "RaftCluster",
                json!({ "snapshots": { "compactAfterBytes": 67_108_864 } }),
                "/snapshots/compactAfterBytes",
                "spec.snapshots.compactAfterBytes",
            ),
            (
                "StreamProcessor",
                json!({ "sql": "", "limits": { "stateCacheBytes": 33_554_432 } }),
                "/limits/stateCacheBytes",
                "spec.limits.stateCacheBytes",
            ),
            (
                "JobQueue",
                json!({ "resources": requests }),
                "/resources/requests",
                "spec.resources.requests",
            ),
            (
                "JobQueue",
                pool("capacity", json!({ "cpu": 2, "memory": "2048Mi" })),
                "/workerPools/0/capacity",
                "spec.workerPools[w].capacity",
            ),
            (
                "JobQueue",
                pool("resources", requests.clone()),
                "/workerPools/0/resources/requests",
                "spec.workerPools[w].resources.requests",
            ),
        ] {
            let created = read(kind, &stored, &Value::Null, &[]);
            assert_eq!(created["spec"], stored, "{field}");

            let upgraded = read(kind, &stored, &old_status(&stored), &[]);
            assert_eq!(upgraded["spec"].pointer(pointer), None, "{field}");
            assert_eq!(upgraded["status"][STATUS_FIELD], json!([field]));
            let record = upgraded["status"]["stableSpec"].as_str().unwrap();
            let record: Value = serde_json::from_str(record).unwrap();
            assert_eq!(record.pointer(pointer), None, "{field}");
            let later = read(kind, &stored, &upgraded["status"], &[]);
            assert_eq!(later["spec"], upgraded["spec"], "{field}");

            let omitted = read(kind, &upgraded["spec"], &upgraded["status"], &[]);
            let stated = read(kind, &stored, &omitted["status"], &[]);
            assert_eq!(stated["spec"], stored, "{field}");
        }
    }

    #[test]
    fn another_value_of_an_old_resource_stays() {
        let spec = json!({ "cacheSize": "33Mi" });
        let upgraded = read("GeoStore", &spec, &old_status(&spec), &[]);
        assert_eq!(upgraded["spec"], spec);
        assert!(upgraded["status"][STATUS_FIELD].is_null());
    }

    #[test]
    fn the_list_outlives_a_lost_status() {
        let (mark, release) = crate::lost_status::DEFAULTS;
        let mut set = StatefulSet::default();
        let annotations = [(mark, release), (STORED_DEFAULTS, "spec.cacheSize")];
        set.metadata.annotations = Some(annotations.map(|(k, v)| (k.into(), v.into())).into());
        let spec = json!({ "cacheSize": "32Mi" });
        let restored = read("GeoStore", &spec, &Value::Null, &[set]);
        assert_eq!(restored["spec"], json!({}));
    }
}
