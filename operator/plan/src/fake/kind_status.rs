//! Updates of a fake member's kind-specific status.

use serde_json::{Map, Value, json};

const MERGE_PATCH: &str = "$mergePatch";

/// Marks an update as a JSON merge patch (RFC 7396). Any other update replaces the status.
#[must_use]
pub fn merge_patch(patch: &Value) -> Value {
    json!({ MERGE_PATCH: patch })
}

pub(super) fn update(status: &mut Option<Value>, update: Option<Value>) {
    let Some(update) = update else { return };
    match update.get(MERGE_PATCH) {
        Some(patch) => merge(status.get_or_insert_default(), patch),
        None => *status = Some(update),
    }
}

fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else {
        return target.clone_from(patch);
    };
    let mut fields = match target.take() {
        Value::Object(fields) => fields,
        _ => Map::new(),
    };
    for (key, value) in patch {
        if value.is_null() {
            fields.remove(key);
        } else {
            merge(fields.entry(key).or_insert(Value::Null), value);
        }
    }
    *target = fields.into();
}
