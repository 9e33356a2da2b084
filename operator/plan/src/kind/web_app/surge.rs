//! Surge under `quorate up`: a rollout never stops the last pod that serves.
//!
//! A StatefulSet updates its pods from the highest ordinal, and waits for each to be ready. One
//! more replica above an outdated pod therefore serves before that pod stops.

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use crate::pool::is_ready;
use crate::{CONFIG_HASH, Observed};

/// The replica count of the StatefulSet with this template.
pub(super) fn replicas(wanted: i32, template: &Value, observed: &Observed) -> i32 {
    let hash = template["metadata"]["annotations"][CONFIG_HASH].as_str();
    let is_updated = |pod: &Pod| {
        let annotations = pod.metadata.annotations.as_ref();
        annotations
            .and_then(|it| it.get(CONFIG_HASH))
            .map(String::as_str)
            == hash
    };
    if wanted == 0
        || observed
            .pods
            .values()
            .any(|pod| is_updated(pod) && has_port_conflict(pod))
    {
        return wanted;
    }
    let needed = observed.pods.iter().filter_map(|(name, pod)| {
        let ordinal: i32 = name.rsplit_once('-')?.1.parse().ok()?;
        let serves = is_ready(pod) && pod.metadata.deletion_timestamp.is_none();
        serves.then(|| ordinal + 1 + i32::from(!is_updated(pod)))
    });
    needed.min().unwrap_or(0).max(wanted)
}

/// A program that ignores `PORT` cannot start until its predecessor has stopped. The status of its
/// container quotes the end of its log, with the text of `EADDRINUSE`.
fn has_port_conflict(pod: &Pod) -> bool {
    !is_ready(pod) && json!(pod.status).to_string().contains("already in use")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(description: &str) -> Value {
        let (hash, state) = description.split_once(' ').unwrap();
        let ready = if state == "ready" { "True" } else { "False" };
        json!({
            "metadata": { "annotations": { CONFIG_HASH: hash } },
            "status": {
                "phase": "Running",
                "conditions": [{ "type": "Ready", "status": ready }],
                "containerStatuses": [{ "lastState": { "terminated": { "message": state } } }],
            },
        })
    }

    #[test]
    fn the_last_serving_pod_gets_a_successor_first() {
        let rows: [(i32, &[&str], i32); 10] = [
            (1, &[], 1),
            (1, &["old crashes"], 1),
            (1, &["old ready"], 2),
            (1, &["old ready", "new crashes"], 2),
            (1, &["new starts", "new ready"], 2),
            (1, &["new ready", "new ready"], 1),
            // The spec changed again while only the surge pod served.
            (1, &["old starts", "old ready"], 3),
            (1, &["old ready", "new Address already in use"], 1),
            (2, &["old ready", "old ready"], 2),
            (0, &["old ready"], 0),
        ];
        for (wanted, pods, expected) in rows {
            let mut observed = Observed::default();
            for (ordinal, description) in pods.iter().enumerate() {
                let pod = serde_json::from_value(pod(description)).unwrap();
                observed.pods.insert(format!("a-web-{ordinal}"), pod);
            }
            assert_eq!(
                replicas(wanted, &pod("new ready"), &observed),
                expected,
                "{pods:?}"
            );
        }
    }
}
