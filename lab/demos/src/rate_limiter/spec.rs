//! The custom resources that the RateLimiter demos run on.

use serde_json::{Value, json};

use crate::harness::manifest;

/// One member with these rules.
pub(super) fn standalone(rules: Value) -> Value {
    manifest("RateLimiter", json!({ "rules": rules }))
}

/// A cluster of three members with these rules.
pub(super) fn cluster(rules: Value) -> Value {
    let spec = json!({ "mode": "Cluster", "replicas": 3, "rules": rules });
    manifest("RateLimiter", spec)
}
