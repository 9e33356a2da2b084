//! Finds the CRD fields whose default depends on whether their parent object is present in the manifest.
//!
//! The API server gives an omitted block the block's default, and an omitted field of a stated block the field's default. The two
//! differ for `spec.storage` of some kinds. Both values have shipped in a release, and changing either would resize a volume or
//! drop its retention when a manifest is replaced or restored. The reference and the CLI's warning both read them from here.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSONSchemaProps,
};
use serde_json::Value;

/// A field with two defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionalDefault {
    /// The field's path, such as `spec.storage.size`.
    pub field: String,
    /// The path of the enclosing block that decides, such as `spec.storage`.
    pub block: String,
    /// The default when the block is omitted.
    pub block_omitted: Value,
    /// The default when the block is stated without this field. Null if there is none.
    pub block_stated: Value,
}

/// Every such field of a CRD, sorted by path within each block.
pub fn conditional_defaults(crd: &CustomResourceDefinition) -> Vec<ConditionalDefault> {
    let versions = crd.spec.versions.iter().filter(|version| version.storage);
    let schemas = versions.filter_map(|it| it.schema.as_ref()?.open_api_v3_schema.as_ref());
    let mut found = Vec::new();
    for (name, schema) in schemas.flat_map(|schema| schema.properties.iter().flatten()) {
        if name == "spec" {
            visit(name, schema, &mut found);
        }
    }
    found
}

fn visit(block: &str, schema: &JSONSchemaProps, found: &mut Vec<ConditionalDefault>) {
    if let Some(default) = &schema.default {
        compare(block, block, schema, &default.0, found);
    }
    for (name, child) in schema.properties.iter().flatten() {
        visit(&format!("{block}.{name}"), child, found);
    }
}

/// Compares the part of `block`'s default that lies at `path` with the defaults of the fields there.
fn compare(
    block: &str,
    path: &str,
    schema: &JSONSchemaProps,
    inherited: &Value,
    found: &mut Vec<ConditionalDefault>,
) {
    for (name, child) in schema.properties.iter().flatten() {
        let Some(inherited) = inherited.get(name) else {
            continue;
        };
        let field = format!("{path}.{name}");
        let own = child.default.as_ref().map_or(&Value::Null, |it| &it.0);
        if child.properties.is_some() {
            compare(block, &field, child, inherited, found);
        } else if own != inherited {
            found.push(ConditionalDefault {
                field,
                block: block.to_owned(),
                block_omitted: inherited.clone(),
                block_stated: own.clone(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new field must have one default: give its block a type of its own instead of extending this list.
    #[test]
    fn only_the_released_storage_fields_have_two_defaults() {
        for kind in crate::kinds() {
            let found: Vec<_> = conditional_defaults(&kind.crd())
                .iter()
                .map(|it| format!("{} {} {}", it.field, it.block_omitted, it.block_stated))
                .collect();
            let name = kind.names().kind.as_str();
            let expected: &[&str] = match name {
                "Cache" | "RateLimiter" => &[
                    r#"spec.storage.retention.whenDeleted "Delete" "Retain""#,
                    r#"spec.storage.retention.whenScaled "Delete" "Retain""#,
                    r#"spec.storage.size "1Gi" "10Gi""#,
                ],
                _ => &[],
            };
            assert_eq!(found, expected, "{name}");
        }
    }
}
