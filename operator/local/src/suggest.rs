//! "Did you mean" for a misspelled kind or field.

use serde_json::Value;

use crate::resources::{ResourceType, ResourceTypes, Writers};

/// The names that the kinds have for their size, and those that other operators use.
const SIZE_FIELDS: [&str; 8] = [
    "members",
    "brokers",
    "shards",
    "replicas",
    "minReplicas",
    "maxReplicas",
    "instances",
    "nodes",
];

/// The value whose name is closest to `name`, if at most a quarter of it differs.
pub fn nearest<'a, T>(name: &str, known: impl Iterator<Item = (&'a str, T)>) -> Option<T> {
    let name = name.to_lowercase();
    let close = known.filter_map(|(other, value)| {
        let distance = strsim::osa_distance(&name, &other.to_lowercase());
        (distance <= other.len().div_ceil(4)).then_some((distance, value))
    });
    close
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, value)| value)
}

/// The known fields that an unknown one may stand for.
pub(crate) fn fields<'a>(name: &str, known: &[&'a str]) -> Vec<&'a str> {
    let sizes: Vec<&str> = SIZE_FIELDS
        .into_iter()
        .filter(|it| known.contains(it))
        .collect();
    if SIZE_FIELDS.contains(&name) && !sizes.is_empty() {
        return sizes;
    }
    Vec::from_iter(nearest(name, known.iter().map(|it| (*it, *it))))
}

impl ResourceTypes {
    /// The type that a misspelled name may stand for.
    #[must_use]
    pub fn nearest(&self, name: &str) -> Option<&ResourceType> {
        let names = self
            .iter()
            .flat_map(|it| [(it.singular.as_str(), it), (it.plural.as_str(), it)]);
        nearest(name, names)
    }

    /// The advice for a manifest whose `apiVersion` and `kind` nearly name a writable type.
    #[must_use]
    pub fn suggestion(&self, document: &Value) -> Option<String> {
        let meant = self
            .nearest(document["kind"].as_str()?)
            .filter(|it| it.writers == Writers::Users)?;
        let fields = [("apiVersion", &meant.api_version), ("kind", &meant.kind)];
        let wrong = fields
            .into_iter()
            .filter(|(field, value)| document[*field] != value.as_str());
        let fixes: Vec<_> = wrong
            .map(|(field, value)| format!("`{field}: {value}`"))
            .collect();
        (!fixes.is_empty()).then(|| format!("did you mean {}?", fixes.join(" and ")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::resources::resource_types;

    #[test]
    fn only_a_near_miss_of_a_type_gets_a_suggestion() {
        let of = |version: &str, kind: &str| {
            resource_types().suggestion(&json!({ "apiVersion": version, "kind": kind }))
        };
        assert_eq!(
            of("quorate.dev/v1alpha1", "KVStore").unwrap(),
            "did you mean `kind: KvStore`?"
        );
        assert_eq!(
            of("quorate.dev/v1", "Cache").unwrap(),
            "did you mean `apiVersion: quorate.dev/v1alpha1`?"
        );
        assert_eq!(of("apps/v1", "Deployment"), None);
        assert_eq!(of("v1", "Pods"), None);
    }

    #[test]
    fn the_size_field_of_another_kind_is_recognised() {
        assert_eq!(fields("replicas", &["brokers", "tls"]), ["brokers"]);
        assert_eq!(
            fields("replicas", &["maxReplicas", "minReplicas"]),
            ["minReplicas", "maxReplicas"]
        );
        assert!(fields("colour", &["brokers"]).is_empty());
    }
}
