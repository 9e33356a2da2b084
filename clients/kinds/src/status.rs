//! Reads the state of resources and pods.

use anyhow::Context;
use quorate_local::PID_ANNOTATION;
use serde_json::Value;

/// Whether the resource is Ready for its current generation, with no unconfirmed symptom.
pub fn is_ready(resource: &Value) -> bool {
    let conditions = resource["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    if conditions.clone().any(|it| it["type"] == "Unconfirmed") {
        return false;
    }
    conditions.any(|condition| {
        let current = condition["observedGeneration"].is_null()
            || condition["observedGeneration"] == resource["metadata"]["generation"];
        condition["type"] == "Ready" && condition["status"] == "True" && current
    })
}

/// The PID of a pod's process.
pub fn process(pod: &Value) -> anyhow::Result<i32> {
    let process = pod["metadata"]["annotations"][PID_ANNOTATION].as_str();
    let process = process.and_then(|process| process.parse().ok());
    process.with_context(|| format!("{} is not running", pod["metadata"]["name"]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ready_counts_only_for_the_current_generation() {
        let resource = |generation: i64, status: &str| json!({ "metadata": { "generation": 2 }, "status": { "conditions": [{ "type": "Ready", "status": status, "observedGeneration": generation }] } });
        assert!(is_ready(&resource(2, "True")));
        assert!(!is_ready(&resource(1, "True")));
        assert!(!is_ready(&resource(2, "False")));
        assert!(!is_ready(&json!({})));
    }
}
