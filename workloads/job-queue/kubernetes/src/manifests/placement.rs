//! A job's node constraints, in the terms that kube-scheduler and node autoscalers read.

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::template::{Binding, PodTemplate};
use crate::names::{AFFINITY_LABEL, ANTI_AFFINITY_LABEL, GATE, SCHEDULER_NAME};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

pub(super) fn add_placement(pod: &mut Value, template: &PodTemplate<'_>) {
    let (job, spec) = (&template.launch.spec, &mut pod["spec"]);
    spec["nodeSelector"] = json!(job.node_selector);
    spec["tolerations"] = Value::from_iter(job.tolerations.iter().map(|it| {
        let operator = if it.value.is_some() {
            "Equal"
        } else {
            "Exists"
        };
        json!({ "key": it.key, "operator": operator, "value": it.value, "effect": it.effect })
    }));
    if !job.node_affinity.is_empty() {
        spec["affinity"]["nodeAffinity"][REQUIRED] =
            json!({ "nodeSelectorTerms": [{ "matchExpressions": job.node_affinity }] });
    }
    if template.binding == Binding::Delegated {
        let node = json!({ "key": "metadata.name", "operator": "In", "values": [template.node] });
        spec["affinity"]["nodeAffinity"][PREFERRED] =
            json!([{ "weight": 100, "preference": { "matchFields": [node] } }]);
        spec["schedulingGates"] = json!([{ "name": GATE }]);
    } else {
        spec["schedulerName"] = json!(SCHEDULER_NAME);
    }
    for (field, label, group) in [
        ("podAffinity", AFFINITY_LABEL, &job.affinity),
        ("podAntiAffinity", ANTI_AFFINITY_LABEL, &job.anti_affinity),
    ] {
        let Some(group) = group else { continue };
        // Not every group name is a valid label value.
        let digest = &Sha256::digest(group)[..16];
        let value = String::from_iter(digest.iter().map(|byte| format!("{byte:02x}")));
        pod["metadata"]["labels"][label] = json!(value);
        if template.binding != Binding::Direct {
            pod["spec"]["affinity"][field][REQUIRED] = json!([{
                "labelSelector": { "matchLabels": { label: value } },
                "topologyKey": "kubernetes.io/hostname",
            }]);
        }
    }
}
