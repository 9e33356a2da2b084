//! The Pods and NetworkPolicies of `image` jobs. A submitter controls the image, command, environment, resources and node
//! constraints, and nothing else.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use quorate_job_queue_core::proto::ProcessId;
use quorate_job_queue_core::spec::{JobSpec, POD_COUNT};
use quorate_wire::job_queue::{Amounts, GPU};
use serde_json::{Value, json};

use crate::constraints::NVIDIA_GPU;
use crate::pod_status::CONTAINER;

pub(crate) const SCHEDULER_NAME: &str = "quorate";
/// Has the cluster ID of the JobQueue that created the Pod.
pub(crate) const OWNER_LABEL: &str = "quorate.dev/job-queue";
/// Fixed, so that a Role can be limited to it.
pub(crate) const NETWORK_POLICY_NAME: &str = "quorate-jobs";
/// The kubelet copies this file into the Pod's status.
const TERMINATION_LOG: &str = "/dev/termination-log";
const USER: u32 = 65532;

pub(crate) fn pod_name(cluster: &str, id: ProcessId) -> String {
    format!(
        "job-{}-{}-{}-{}",
        id.job,
        id.attempt,
        id.rank,
        cluster.get(..8).unwrap_or(cluster)
    )
}

/// A Pod that meets the Pod Security level `restricted`.
pub(crate) fn pod(
    cluster: &str,
    id: ProcessId,
    spec: &JobSpec,
    env: &BTreeMap<String, String>,
    grace_period_seconds: u64,
) -> serde_json::Result<Pod> {
    // Kubernetes would expand `$(NAME)`.
    let literal = |text: &str| text.replace('$', "$$");
    let files = [
        ("QUORATE_OUTPUT_FILE", TERMINATION_LOG),
        ("QUORATE_CHECKPOINT_FILE", TERMINATION_LOG),
    ];
    let env = env
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .chain(files);
    let requests = spec.resources.iter().filter(|(name, _)| *name != POD_COUNT);
    let requests: Value = requests
        .map(|(name, amount)| {
            (
                if name == GPU { NVIDIA_GPU } else { name },
                Amounts::format(name, amount),
            )
        })
        .collect();
    let tolerations = spec.tolerations.iter().map(|it| {
        let operator = if it.value.is_some() {
            "Equal"
        } else {
            "Exists"
        };
        json!({ "key": it.key, "operator": operator, "value": it.value, "effect": it.effect })
    });
    let container = json!({
        "name": CONTAINER,
        "image": spec.image,
        "command": Value::from_iter(spec.command.iter().map(|word| literal(word))),
        "env": Value::from_iter(env.map(|(name, value)| json!({ "name": name, "value": literal(value) }))),
        "resources": { "requests": requests, "limits": requests },
        "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
    });
    serde_json::from_value(json!({
        "metadata": {
            "name": pod_name(cluster, id),
            "labels": { OWNER_LABEL: cluster, "quorate.dev/job": id.job.to_string() },
        },
        "spec": {
            "schedulerName": SCHEDULER_NAME,
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": grace_period_seconds.max(1),
            "nodeSelector": spec.node_selector,
            "tolerations": Value::from_iter(tolerations),
            "securityContext": {
                "runAsNonRoot": true,
                "runAsUser": USER,
                "runAsGroup": USER,
                "seccompProfile": { "type": "RuntimeDefault" },
            },
            "containers": [container],
        },
    }))
}

/// Job Pods may talk to their namespace and to the cluster's DNS. Further NetworkPolicies can allow more.
pub(crate) fn network_policy() -> Value {
    let own_namespace = json!([{ "podSelector": {} }]);
    let dns = json!({
        "to": [{ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": "kube-system" } } }],
        "ports": [{ "protocol": "UDP", "port": 53 }, { "protocol": "TCP", "port": 53 }],
    });
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": { "name": NETWORK_POLICY_NAME },
        "spec": {
            "podSelector": { "matchExpressions": [{ "key": OWNER_LABEL, "operator": "Exists" }] },
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [{ "from": own_namespace }],
            "egress": [{ "to": own_namespace }, dns],
        },
    })
}
