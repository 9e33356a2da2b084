//! The resources that the RateLimiter demos run on.

use serde_json::{Value, json};

/// One member with these rules.
pub(super) fn standalone(rules: Value) -> Value {
    resource(json!({ "rules": rules }))
}

/// A cluster of three members with these rules.
pub(super) fn cluster(rules: Value) -> Value {
    resource(json!({ "mode": "Cluster", "replicas": 3, "rules": rules }))
}

fn resource(spec: Value) -> Value {
    json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter",
        "metadata": { "name": "demo", "namespace": "default" },
        "spec": spec,
    })
}
