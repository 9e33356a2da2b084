//! The defaults that the operator applies, and the API server does not.
//!
//! An API server stores a default like a value that the user wrote, and only some tools record which
//! it was. A field that [needs consent](crate::Impact) therefore has no default in the CRD: if the
//! manifest omits it, the stored resource lacks it, whichever tool applied the edit.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSONSchemaProps,
};
use serde_json::Value;

/// Such fields of the blocks that several kinds have.
const COMMON_FIELDS: &[&str] = &["spec.backup.keep"];

/// A longer default is described by the field's own text.
const MAX_DESCRIBED_CHARS: usize = 40;

fn paths(own: &[&'static str]) -> impl Iterator<Item = Vec<&'static str>> {
    let fields = COMMON_FIELDS.iter().chain(own);
    fields.map(|field| field.split('.').collect())
}

/// The CRD without the defaults of the common fields and of a kind's `own` ones.
pub(crate) fn without_defaults(
    mut crd: CustomResourceDefinition,
    own: &[&'static str],
) -> CustomResourceDefinition {
    let versions = crd.spec.versions.iter_mut();
    for schema in versions.filter_map(|it| it.schema.as_mut()?.open_api_v3_schema.as_mut()) {
        for path in paths(own) {
            remove_default(schema, &path);
        }
    }
    crd
}

/// Returns the default that the field at `path` had.
fn remove_default(schema: &mut JSONSchemaProps, path: &[&str]) -> Option<Value> {
    let Some((name, rest)) = path.split_first() else {
        let default = schema.default.take()?.0;
        let text = default.to_string();
        if text.len() <= MAX_DESCRIBED_CHARS {
            let description = schema.description.get_or_insert_default();
            *description += &format!(" Defaults to `{}`.", text.trim_matches('"'));
        }
        return Some(default);
    };
    let default = remove_default(schema.properties.as_mut()?.get_mut(*name)?, rest)?;
    // The default of an omitted block would bring the field back.
    let (last, parents) = path.split_last()?;
    let block = schema.default.as_mut().map(|it| &mut it.0);
    let parent = block.and_then(|it| parents.iter().try_fold(it, |it, name| it.get_mut(*name)));
    if let Some(Value::Object(fields)) = parent {
        fields.remove(*last);
    }
    for rule in schema.x_kubernetes_validations.iter_mut().flatten() {
        for variable in ["self", "oldSelf"] {
            let field = format!("{variable}.{}", path.join("."));
            rule.rule = with_absent_field(&rule.rule, &field, &default);
        }
    }
    Some(default)
}

/// A CEL rule that also works if `field` is absent. CEL has no literal for a list of objects, so
/// a rule is skipped without such a field, unless it tests for that itself.
fn with_absent_field(rule: &str, field: &str, default: &Value) -> String {
    let is_read = |at: usize| {
        let continues = |it: char| it.is_ascii_alphanumeric();
        !rule[at + field.len()..].starts_with(continues) && !rule[..at].ends_with("has(")
    };
    let reads = rule.match_indices(field).map(|(at, _)| at);
    let reads: Vec<_> = reads.filter(|at| is_read(*at)).collect();
    if default.is_array() {
        if reads.is_empty() || rule.contains(&format!("has({field})")) {
            return rule.to_owned();
        }
        return format!("!has({field}) || ({rule})");
    }
    let value = format!("(has({field}) ? {field} : {default})");
    let mut rule = rule.to_owned();
    for at in reads.into_iter().rev() {
        rule.replace_range(at..at + field.len(), &value);
    }
    rule
}

/// Copies these fields from `complete`, which has every default, to the blocks that `resource` has.
pub(crate) fn fill(resource: &mut Value, complete: &Value, own: &[&'static str]) {
    for path in paths(own) {
        let (name, parents) = path.split_last().expect("a path is not empty");
        let block = format!("/{}", parents.join("/"));
        if let Some(default) = complete.pointer(&block).and_then(|it| it.get(name))
            && let Some(Value::Object(fields)) = resource.pointer_mut(&block)
        {
            fields.entry(*name).or_insert_with(|| default.clone());
        }
    }
}

/// A stored resource with the defaults that the operator applies, for code that reads it as JSON.
/// It must not be written back, because that would state the fields.
#[must_use]
pub fn with_defaults(resource: &Value) -> Value {
    let mut resource = resource.clone();
    let mut kinds = crate::kinds().iter();
    if let Some(kind) = kinds.find(|it| resource["kind"] == it.names().kind) {
        kind.fill_defaults(&mut resource);
    }
    resource
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rule_reads_the_default_of_an_absent_field() {
        let rule = "has(self.size) && self.size != 'a' || self.sizeLimit > 0";
        assert_eq!(
            with_absent_field(rule, "self.size", &json!("b")),
            r#"has(self.size) && (has(self.size) ? self.size : "b") != 'a' || self.sizeLimit > 0"#
        );
        assert_eq!(
            with_absent_field("size(self.items) > 0", "self.items", &json!([{}])),
            "!has(self.items) || (size(self.items) > 0)"
        );
    }

    #[test]
    fn only_omitted_fields_of_present_blocks_are_filled() {
        let spec = |spec| {
            with_defaults(&json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": {}, "spec": spec,
        }))["spec"].take()
        };
        assert_eq!(spec(json!({})), json!({}));
        assert_eq!(
            spec(json!({ "history": { "maxBytes": 0 } })),
            json!({ "history": { "maxBytes": 0, "retentionMs": 3_600_000 } })
        );
    }
}
