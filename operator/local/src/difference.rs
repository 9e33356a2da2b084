//! A human-readable diff of two versions of a Kubernetes object, which `quorate apply` prints.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::resources::ResourceType;

/// Longer values are truncated.
const MAX_VALUE_CHARS: usize = 60;

/// The changes to an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// One entry per changed field, such as `members 5 -> 3`.
    pub fields: Vec<String>,
    /// Warnings about members or data that will be removed.
    pub warnings: Vec<String>,
}

impl Difference {
    /// Compares two versions of an object.
    #[must_use]
    pub fn between(resource: &ResourceType, before: &Value, after: &Value) -> Self {
        let mut difference = Self::default();
        let mut names = keys(before, after);
        names.retain(|name| !["apiVersion", "kind", "metadata", "status"].contains(&name.as_str()));
        for name in names {
            // Paths omit the `spec.` prefix.
            let path = if name == "spec" { "" } else { name };
            difference.compare(resource, path, &before[name], &after[name]);
        }
        for part in ["labels", "annotations"] {
            let (before, after) = (&before["metadata"][part], &after["metadata"][part]);
            difference.compare(resource, part, before, after);
        }
        difference.warn_on_scale_in(resource, before, after);
        difference
    }

    /// Whether nothing changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    fn compare(&mut self, resource: &ResourceType, path: &str, before: &Value, after: &Value) {
        if before == after {
            return;
        }
        if (before.is_object() || before.is_null()) && (after.is_object() || after.is_null()) {
            for name in keys(before, after) {
                let child_path = match path {
                    "" => name.clone(),
                    path => format!("{path}.{name}"),
                };
                self.compare(resource, &child_path, &before[name], &after[name]);
            }
            return;
        }
        self.fields.push(match resource.kind.as_str() {
            "Secret" => format!("{path} changed"),
            _ => format!("{path} {} -> {}", format_value(before), format_value(after)),
        });
        if path.contains("retention.") && *after == json!("Delete") {
            let when = path.rsplit('.').next().unwrap_or_default();
            self.warnings.push(format!(
                "{path} is now Delete: the members' data is deleted {}",
                match when {
                    "whenScaled" => "when they are scaled in",
                    _ => "with the resource",
                }
            ));
        }
    }

    fn warn_on_scale_in(&mut self, resource: &ResourceType, before: &Value, after: &Value) {
        let Some(path) = resource.replicas_path() else {
            return;
        };
        let pointer = format!("/{}", path.join("/"));
        let count = |object: &Value| object.pointer(&pointer).and_then(Value::as_i64);
        if let (Some(old), Some(new)) = (count(before), count(after))
            && new < old
            && resource.custom.is_none_or(|kind| kind.has_members())
        {
            let data = match after.pointer("/spec/storage/retention/whenScaled") {
                Some(policy) if policy == "Delete" => "with their volumes",
                _ => "their data is kept",
            };
            let unit = path.last().map_or("members", String::as_str);
            self.warnings.push(format!(
                "{unit} {old} -> {new}: {} {unit} are removed, {data}",
                old - new
            ));
        }
    }
}

/// The field names of both objects.
fn keys<'a>(before: &'a Value, after: &'a Value) -> BTreeSet<&'a String> {
    let objects = [before, after].into_iter().filter_map(Value::as_object);
    objects.flat_map(|fields| fields.keys()).collect()
}

fn format_value(value: &Value) -> String {
    if value.is_null() {
        return "unset".to_owned();
    }
    let text = match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    if text.chars().count() <= MAX_VALUE_CHARS {
        return text;
    }
    text.chars()
        .take(MAX_VALUE_CHARS)
        .chain("...".chars())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::resource_types;

    #[test]
    fn lists_changed_fields_and_warns_on_scale_in() {
        let resource_type = resource_types()
            .iter()
            .find(|resource_type| resource_type.custom.is_some())
            .unwrap();
        let object = |members: u8, policy: &str| json!({ "spec": { "members": members, "storage": { "retention": { "whenScaled": policy } } } });
        let between =
            |before: &Value, after: &Value| Difference::between(resource_type, before, after);
        let less = between(&object(5, "Retain"), &object(3, "Retain"));
        assert_eq!(less.fields, ["members 5 -> 3"]);
        assert_eq!(
            less.warnings,
            ["members 5 -> 3: 2 members are removed, their data is kept"]
        );
        let more = between(&object(3, "Retain"), &object(5, "Retain"));
        assert_eq!((more.fields.len(), more.warnings.len()), (1, 0));
        let data = between(&object(5, "Retain"), &object(3, "Delete"));
        assert_eq!(data.warnings.len(), 2, "{data:?}");
        assert!(
            data.warnings
                .iter()
                .any(|words| words.ends_with("with their volumes")),
            "{data:?}"
        );
        assert!(between(&object(3, "Retain"), &object(3, "Retain")).is_empty());
        let none = between(
            &json!({ "spec": {} }),
            &json!({ "spec": { "a": { "b": "c" } } }),
        );
        assert_eq!(none.fields, ["a.b unset -> c"]);
    }

    #[test]
    fn secret_values_are_hidden() {
        let secret = |text: &str| json!({ "data": { "key": text } });
        let difference = Difference::between(
            resource_types().named("secret").unwrap(),
            &secret("a"),
            &secret("b"),
        );
        assert_eq!(difference.fields, ["data.key changed"]);
    }
}
