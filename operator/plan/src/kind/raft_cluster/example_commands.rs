//! Example commands for a ready resource.

use quorate_api::RaftCluster;

use super::constants::POOL;
use super::legacy::names_of;
use crate::common::curl::curl;

/// A write and a read, by curl.
pub(super) fn example_commands(resource: &RaftCluster, endpoint: &str) -> Vec<String> {
    let (curl, url) = curl(names_of(resource), POOL, &resource.metadata, endpoint);
    vec![
        format!("{curl} -X PUT --data 'hello' {url}/kv/greeting"),
        format!("{curl} {url}/kv/greeting"),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(spec: serde_json::Value, endpoint: &str) -> Vec<String> {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
            "metadata": { "name": "a", "namespace": "n" }, "spec": spec,
        });
        example_commands(&serde_json::from_value(resource).unwrap(), endpoint)
    }

    #[test]
    fn example_commands_can_be_pasted() {
        assert_eq!(
            of(json!({}), "http://127.0.0.2:7070"),
            [
                "curl -X PUT --data 'hello' http://127.0.0.2:7070/kv/greeting",
                "curl http://127.0.0.2:7070/kv/greeting",
            ]
        );
        let secured = of(
            json!({ "tls": { "secretName": "s" } }),
            "https://127.0.0.2:7070",
        );
        assert_eq!(
            secured[1],
            "curl --cacert ca.crt --connect-to ::127.0.0.2: https://a-rcl-client.n.svc:7070/kv/greeting"
        );
    }
}
