//! Diffs of the Kubernetes objects before and after a dry run, for `quorate plan`.

use std::collections::BTreeMap;

use quorate_plan::Object;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use similar::TextDiff;

/// An object that is created or changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectDiff {
    /// Its kind and name, such as `StatefulSet a`.
    pub object: String,
    /// Whether it is created.
    pub is_new: bool,
    /// The unified diff.
    pub lines: String,
}

/// How many lines around a change are shown.
const CONTEXT: usize = 2;

/// YAML by apply order, kind and name.
pub(crate) type RenderedObjects = BTreeMap<(u8, String), String>;

/// Renders objects as YAML, without status and server-managed metadata.
pub(crate) fn render_objects(objects: impl Iterator<Item = Object>) -> RenderedObjects {
    let shown = objects.map(|object| {
        let key = (
            object.order(),
            format!("{} {}", object.kind(), object.name()),
        );
        (key, text(&object))
    });
    shown.collect()
}

fn text(object: &Object) -> String {
    let Ok(Value::Object(mut fields)) = serde_json::to_value(object) else {
        return String::new();
    };
    fields.retain(|name, _| !["apiVersion", "kind", "metadata", "status"].contains(&name.as_str()));
    // A JSON file would be one long line of escapes.
    let files = fields.get_mut("data").and_then(Value::as_object_mut);
    for file in files.into_iter().flat_map(Map::values_mut) {
        if let Some(Ok(content)) = file.as_str().map(serde_json::from_str) {
            *file = Value::Object(content);
        }
    }
    let metadata = object.metadata();
    let mut kept = Map::new();
    for (name, marks) in [
        ("labels", &metadata.labels),
        ("annotations", &metadata.annotations),
    ] {
        kept.extend(marks.as_ref().map(|marks| (name.to_owned(), json!(marks))));
    }
    fields.insert("metadata".to_owned(), Value::Object(kept));
    serde_saphyr::to_string(&fields).unwrap_or_default()
}

/// The objects that are new or changed in `after`.
pub(crate) fn diff_objects(before: &RenderedObjects, after: &RenderedObjects) -> Vec<ObjectDiff> {
    let changed = after.iter().filter_map(|(key, new)| {
        let old = before.get(key);
        let diff = TextDiff::from_lines(old.map_or("", String::as_str), new.as_str());
        let lines = diff.unified_diff().context_radius(CONTEXT).to_string();
        (old != Some(new)).then(|| ObjectDiff {
            object: key.1.clone(),
            is_new: old.is_none(),
            lines,
        })
    });
    changed.collect()
}
