//! Example commands for a ready resource.

use quorate_api::RateLimiter;

use super::constants::{NAMES, POOL};
use crate::common::auth::export;
use crate::common::curl::curl;

/// A check and an explain request, by curl.
pub(super) fn example_commands(resource: &RateLimiter, endpoint: &str) -> Vec<String> {
    let (mut curl, url) = curl(NAMES, POOL, &resource.metadata, endpoint);
    let mut lines = Vec::new();
    if let Some(auth) = &resource.spec.auth {
        lines.push(export("PASSWORD", auth, &resource.metadata));
        curl += r#" --oauth2-bearer "$PASSWORD""#;
    }
    let body = r#"{"descriptor": {"remote_address": "192.0.2.1"}}"#;
    lines.push(format!("{curl} -i --data '{body}' {url}/api/v1/check"));
    lines.push(format!("{curl} --data '{body}' {url}/api/v1/explain"));
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn example_commands_can_be_pasted() {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimiter",
            "metadata": { "name": "a", "namespace": "n" }, "spec": {},
        });
        let resource: RateLimiter = serde_json::from_value(resource).unwrap();
        assert_eq!(
            example_commands(&resource, "http://127.0.0.2:8081")[0],
            r#"curl -i --data '{"descriptor": {"remote_address": "192.0.2.1"}}' http://127.0.0.2:8081/api/v1/check"#
        );
        let secured = example_commands(&resource, "https://127.0.0.2:8081").remove(1);
        assert!(
            secured.ends_with(" https://a-rlm-client.n.svc:8081/api/v1/explain"),
            "{secured}"
        );
    }
}
