//! The Secrets and ConfigMaps that the pods of a WebApp read.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::DependencyReader;
use crate::digest::short;

/// A reference to a Secret or ConfigMap.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ConfigSource<'a> {
    plural: &'static str,
    pub name: &'a str,
    is_optional: bool,
}

/// The references at any depth of a pod template or a spec.
pub(super) fn find(value: &Value) -> BTreeSet<ConfigSource<'_>> {
    let mut found: BTreeSet<_> = value
        .as_array()
        .into_iter()
        .flatten()
        .flat_map(find)
        .collect();
    for (key, field) in value.as_object().into_iter().flatten() {
        let plural = match key.as_str() {
            "secret" | "secretRef" | "secretKeyRef" => "secrets",
            "configMap" | "configMapRef" | "configMapKeyRef" => "configmaps",
            _ => {
                found.extend(find(field));
                continue;
            }
        };
        let name = field["name"].as_str().or(field["secretName"].as_str());
        found.extend(name.map(|name| ConfigSource {
            plural,
            name,
            is_optional: field["optional"] == true,
        }));
    }
    found
}

/// A digest of all that the pods of a template read. The error names a missing object.
pub(super) fn digest(
    template: &Value,
    reader: &mut DependencyReader<'_>,
) -> Result<String, String> {
    let (mut digest, mut missing) = (Sha256::new(), None);
    for ConfigSource {
        plural,
        name,
        is_optional,
    } in find(template)
    {
        match reader.get(plural, name) {
            // The UID is a salt: a reader of pods must not be able to test guessed passwords.
            Some(it) => digest
                .update(json!([it["metadata"]["uid"], it["data"], it["binaryData"]]).to_string()),
            None if is_optional => {}
            None => missing = Some(format!("{plural}/{name} does not exist")),
        }
    }
    missing.map_or_else(|| Ok(short(digest)), Err)
}
