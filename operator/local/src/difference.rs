//! A human-readable diff of two versions of a Kubernetes object, which `quorate apply` prints.

mod lines;
mod sql;

use quorate_dry_run::DryRunResult;
use quorate_plan::with_defaults;
use serde_json::Value;

use self::lines::{Lines, keys};
use crate::resources::ResourceType;

/// The changes to an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// One entry per changed field, list item or SQL statement, such as `members 5 -> 3`.
    pub fields: Vec<String>,
    /// Warnings about members or data that will be removed.
    pub warnings: Vec<String>,
}

impl Difference {
    /// Compares two versions of an object.
    #[must_use]
    pub fn between(resource: &ResourceType, before: &Value, after: &Value) -> Self {
        let complete = [before, after].map(with_defaults);
        // Stating a default changes no value, but it is an edit.
        let [old, new] = match &complete {
            [old, new] if old["spec"] != new["spec"] => [old, new],
            _ => [before, after],
        };
        let mut lines = Lines {
            hides_values: resource.kind == "Secret",
            lines: Vec::new(),
        };
        let mut names = keys(old, new);
        names.retain(|name| !["apiVersion", "kind", "metadata", "status"].contains(&name.as_str()));
        for name in names {
            // Paths omit the `spec.` prefix.
            let path = if name == "spec" { "" } else { name };
            lines.compare(path, &old[name], &new[name]);
        }
        for part in ["labels", "annotations"] {
            let (before, after) = (&before["metadata"][part], &after["metadata"][part]);
            lines.compare(part, before, after);
        }
        let mut difference = Self {
            fields: lines.lines,
            warnings: Vec::new(),
        };
        difference.warn_on_scale_in(resource, old, new);
        let impacts = resource
            .custom
            .iter()
            .flat_map(|it| it.impacts(before, after));
        difference.warnings.extend(impacts.map(|it| it.to_string()));
        difference
    }

    /// Whether nothing changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// The plan with these changes.
    #[must_use]
    pub fn added_to(self, plan: DryRunResult) -> DryRunResult {
        DryRunResult {
            fields: self.fields,
            warnings: self.warnings,
            ..plan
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::resources::resource_types;

    #[test]
    fn lists_changed_fields_and_warns_on_scale_in() {
        let resource_type = resource_types()
            .iter()
            .find(|resource_type| resource_type.custom.is_some())
            .unwrap();
        let object = |members: u8, policy: &str| json!({ "apiVersion": resource_type.api_version, "kind": resource_type.kind, "metadata": {}, "spec": { "members": members, "storage": { "retention": { "whenScaled": policy } } } });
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
