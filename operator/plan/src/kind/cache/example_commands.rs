//! Example commands for a ready resource.

use quorate_api::{Cache, CacheMode};

use crate::common::auth::export;

/// A write and a read, by redis-cli.
pub(super) fn example_commands(resource: &Cache, endpoint: &str) -> Vec<String> {
    let spec = &resource.spec;
    let mut lines = Vec::new();
    if let Some(auth) = &spec.auth {
        lines.push(export("REDISCLI_AUTH", auth, &resource.metadata));
    }
    let trust = match spec.tls {
        Some(_) => " --cacert ca.crt",
        None => "",
    };
    // Follow cluster redirects.
    let follow = match spec.mode {
        CacheMode::Standalone => "",
        CacheMode::Cluster => " -c",
    };
    let client = format!("redis-cli{follow} -u {endpoint}{trust}");
    lines.push(format!("{client} set greeting hello"));
    lines.push(format!("{client} get greeting"));
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(spec: serde_json::Value, endpoint: &str) -> Vec<String> {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "Cache",
            "metadata": { "name": "a", "namespace": "n" }, "spec": spec,
        });
        example_commands(&serde_json::from_value(resource).unwrap(), endpoint)
    }

    #[test]
    fn example_commands_can_be_pasted() {
        assert_eq!(
            of(json!({}), "redis://127.0.0.2:6379"),
            [
                "redis-cli -u redis://127.0.0.2:6379 set greeting hello",
                "redis-cli -u redis://127.0.0.2:6379 get greeting",
            ]
        );
        let cluster = of(
            json!({ "mode": "Cluster", "shards": 3 }),
            "redis://127.0.0.2:6379",
        );
        assert_eq!(
            cluster[1],
            "redis-cli -c -u redis://127.0.0.2:6379 get greeting"
        );
        let secured = of(
            json!({ "tls": { "secretName": "s" }, "auth": { "secretName": "p" } }),
            "rediss://127.0.0.2:6379",
        );
        assert!(
            secured[0].contains("quorate get secret p -n n"),
            "{secured:?}"
        );
        assert_eq!(
            secured[2],
            "redis-cli -u rediss://127.0.0.2:6379 --cacert ca.crt get greeting"
        );
    }
}
