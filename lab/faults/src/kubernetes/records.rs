//! Reads Chaos Mesh's record of each pod that a fault has selected.

use std::collections::BTreeSet;

use serde_json::Value;

/// Whether the spec is that of a kill, which has no duration.
pub fn is_kill(spec: &Value) -> bool {
    matches!(spec["action"].as_str(), Some("pod-kill" | "container-kill"))
}

fn records(fault: &Value) -> &[Value] {
    let records = fault["status"]["experiment"]["containerRecords"].as_array();
    records.map_or(&[], Vec::as_slice)
}

/// Whether the fault is in effect on every selected pod. Selecting none does not count.
pub fn is_injected(fault: &Value) -> bool {
    let records = records(fault);
    !records.is_empty() && records.iter().all(|record| record["phase"] == "Injected")
}

/// The names of the selected pods.
pub(super) fn victims(fault: &Value) -> BTreeSet<&str> {
    // The other side of a partition has records too. An ID is NAMESPACE/POD[/CONTAINER].
    records(fault)
        .iter()
        .filter(|record| record["selectorKey"] != ".Target")
        .filter_map(|record| record["id"].as_str()?.split('/').nth(1))
        .collect()
}

/// What happened to which pods, as in `demo-rcl-0 killed`.
pub fn describe(fault: &Value) -> String {
    let names = Vec::from_iter(victims(fault)).join(", ");
    match (
        fault["kind"].as_str().unwrap_or_default(),
        fault["spec"]["action"].as_str(),
    ) {
        _ if is_kill(&fault["spec"]) => format!("{names} killed"),
        (_, Some("pod-failure")) => format!("{names} stopped"),
        (_, Some("partition")) => format!("{names} partitioned"),
        ("IOChaos", _) => format!("disk fault on {names}"),
        (kind, _) => format!("{kind} on {names}"),
    }
}

/// Why the fault is not injected. `events` are its Kubernetes events, oldest first.
pub(super) fn failure(fault: &Value, events: &[Value]) -> String {
    let own = records(fault)
        .iter()
        .filter_map(|record| record["events"].as_array());
    let failed = events
        .iter()
        .chain(own.flatten())
        .rfind(|it| it["type"] == "Failed" || it["type"] == "Warning");
    let advice = if records(fault).is_empty() {
        "check that its controller runs and may act in this namespace"
    } else {
        "check that chaos-daemon runs on the pods' nodes"
    };
    match failed.and_then(|event| event["message"].as_str()) {
        Some(message) => format!("{message}; {advice}"),
        None => advice.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_fault_counts_only_once_every_selected_pod_has_it() {
        let fault = |records: &[&Value]| {
            let status = json!({ "experiment": { "containerRecords": records } });
            json!({ "spec": { "action": "partition" }, "status": status })
        };
        let hit = json!({ "id": "n/a-0", "selectorKey": ".", "phase": "Injected" });
        let missed = json!({
            "id": "n/a-1", "selectorKey": ".Target", "phase": "Not Injected/Wait",
            "events": [{ "type": "Failed", "message": "no daemon" }],
        });
        assert!(is_injected(&fault(&[&hit])));
        assert!(!is_injected(&fault(&[])));
        let partial = fault(&[&hit, &missed]);
        assert!(!is_injected(&partial));
        assert!(failure(&partial, &[]).starts_with("no daemon"));
        assert_eq!(describe(&partial), "a-0 partitioned");
    }
}
