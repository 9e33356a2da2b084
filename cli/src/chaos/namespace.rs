//! `quorate chaos run`: decides the namespace of an experiment and of its selectors.

use anyhow::ensure;
use serde_json::{Value, json};

/// Spells out every namespace. `explicit`, from `-n`, replaces the document's own.
pub(super) fn resolve(
    document: &Value,
    explicit: Option<&str>,
    default: &str,
) -> anyhow::Result<Value> {
    let metadata = &document["metadata"];
    ensure!(
        document.is_object() && (metadata.is_object() || metadata.is_null()),
        "an experiment and its metadata must be mappings"
    );
    let own = metadata["namespace"].as_str().unwrap_or(default);
    let namespace = explicit.unwrap_or(own);
    // Its error budget check would keep querying the resource in the old namespace.
    ensure!(
        document["kind"] != "Workflow" || namespace == own,
        "-n cannot move a Workflow: replace namespace {own} in the file, also in its queries"
    );
    let mut document = document.clone();
    document["metadata"]["namespace"] = json!(namespace);
    for selector in selectors(&mut document["spec"]) {
        let named = &mut selector["namespaces"];
        if [Value::Null, json!([]), json!([own])].contains(named) {
            *named = json!([namespace]);
        }
        ensure!(
            explicit.is_none() || *named == json!([namespace]),
            "a selector names the namespaces {named}, but -n is {namespace}: remove one of them"
        );
    }
    Ok(document)
}

fn selectors(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Array(items) => items.iter_mut().flat_map(selectors).collect(),
        Value::Object(fields) => fields
            .iter_mut()
            .flat_map(|(name, value)| {
                if name == "selector" && value.is_object() {
                    vec![value]
                } else {
                    selectors(value)
                }
            })
            .collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_moves_both_sides_of_an_experiment_or_is_refused() {
        let partition = |own: &str, other: &str| {
            json!({ "metadata": { "namespace": own }, "spec": {
                "selector": { "namespaces": [own] },
                "target": { "selector": { "namespaces": [other] } },
            } })
        };
        let mut document = partition("a", "a");
        assert_eq!(resolve(&document, None, "b").unwrap(), document);
        assert_eq!(
            resolve(&document, Some("b"), "b").unwrap(),
            partition("b", "b")
        );
        assert!(resolve(&partition("a", "c"), Some("b"), "b").is_err());
        document["kind"] = json!("Workflow");
        assert!(resolve(&document, Some("b"), "b").is_err());
    }
}
