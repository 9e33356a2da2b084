//! Example commands for a ready resource.

use quorate_api::CommitLog;

/// A record written and read, by kcat.
pub(super) fn example_commands(resource: &CommitLog, endpoint: &str) -> Vec<String> {
    let address = endpoint
        .split_once("://")
        .map_or(endpoint, |(_, address)| address);
    // The certificate has DNS names, but the endpoint is an IP address.
    let security = match resource.spec.tls {
        Some(_) => {
            " -X security.protocol=ssl -X ssl.ca.location=ca.crt -X ssl.endpoint.identification.algorithm=none"
        }
        None => "",
    };
    let client = format!("kcat -b {address}{security} -t greetings");
    vec![
        format!("echo hello | {client} -P"),
        format!("{client} -C -e -q"),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(spec: serde_json::Value, endpoint: &str) -> Vec<String> {
        let resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "CommitLog",
            "metadata": { "name": "a", "namespace": "n" }, "spec": spec,
        });
        example_commands(&serde_json::from_value(resource).unwrap(), endpoint)
    }

    #[test]
    fn example_commands_can_be_pasted() {
        assert_eq!(
            of(json!({}), "kafka://127.0.0.2:9092"),
            [
                "echo hello | kcat -b 127.0.0.2:9092 -t greetings -P",
                "kcat -b 127.0.0.2:9092 -t greetings -C -e -q",
            ]
        );
        let secured = of(
            json!({ "tls": { "secretName": "s" } }),
            "kafka+ssl://127.0.0.2:9092",
        );
        assert!(
            secured[1].contains("-b 127.0.0.2:9092 -X security.protocol=ssl"),
            "{secured:?}"
        );
    }
}
