//! Tests the translation of Pods. `tests/kubernetes/job_queue.rs` tests the backend on a real cluster.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use quorate_job_queue_core::proto::Cause;
use serde_json::{Value, from_value, json};

use crate::constraints::{BoundAntiAffinity, requests};
use crate::groups::unbound;
use crate::pod_status::exit;

fn pod(name: &str, labels: Value, mut spec: Value) -> Arc<Pod> {
    spec["schedulerName"] = json!("quorate");
    Arc::new(from_value(json!({ "metadata": { "name": name, "namespace": "n", "labels": labels }, "spec": spec })).unwrap())
}

fn group_sizes(pods: &[Arc<Pod>]) -> Vec<Result<usize, String>> {
    let policy = from_value(json!({ "tenants": [{ "namespace": "n" }] })).unwrap();
    unbound(pods, &policy, &BoundAntiAffinity::of(pods))
        .into_iter()
        .map(|(_, group)| Ok(group?.pods.len()))
        .collect()
}

#[test]
fn requests_count_sidecars_init_containers_and_overhead() {
    let container = |cpu: &str, memory: &str, restart: Option<&str>| json!({ "restartPolicy": restart, "resources": { "requests": { "cpu": cpu, "memory": memory } } });
    let spec = json!({
        "initContainers": [container("1", "1Gi", Some("Always")), container("4", "1Gi", None)],
        "containers": [container("1", "2Gi", None), container("1", "2Gi", None)],
        "overhead": { "cpu": "100m" },
    });
    assert_eq!(
        requests(&from_value(spec).unwrap()).to_string(),
        "cpu=5100m,memory=5Gi,pods=1"
    );
}

#[test]
fn a_constraint_that_is_not_implemented_keeps_the_pod_pending() {
    let terms = json!({ "requiredDuringSchedulingIgnoredDuringExecution": [{ "labelSelector": { "matchLabels": { "app": "x" } } }] });
    for (spec, name) in [
        (
            json!({ "affinity": { "podAffinity": terms } }),
            "podAffinity",
        ),
        (
            json!({ "affinity": { "podAntiAffinity": terms } }),
            "podAntiAffinity",
        ),
        (
            json!({ "volumes": [{ "persistentVolumeClaim": {} }] }),
            "persistent volumes",
        ),
        (
            json!({ "containers": [{ "ports": [{ "hostPort": 80 }] }] }),
            "hostPort",
        ),
        (
            json!({ "topologySpreadConstraints": [{ "whenUnsatisfiable": "DoNotSchedule" }] }),
            "topologySpread",
        ),
    ] {
        assert!(
            group_sizes(&[pod("a", json!({}), spec)])
                .remove(0)
                .unwrap_err()
                .contains(name),
            "{name}"
        );
    }
    let bound = pod(
        "a",
        json!({}),
        json!({ "nodeName": "n1", "affinity": { "podAntiAffinity": terms } }),
    );
    let groups = group_sizes(&[
        bound,
        pod("b", json!({ "app": "x" }), json!({})),
        pod("c", json!({}), json!({})),
    ]);
    assert!(matches!(groups[..], [Err(_), Ok(1)]), "{groups:?}");
}

#[test]
fn a_gang_waits_for_all_its_pods_but_a_replacement_does_not() {
    let member = |name, node: Option<&str>| {
        pod(
            name,
            json!({ "quorate.dev/gang": "g", "quorate.dev/gang-size": "2" }),
            json!({ "nodeName": node }),
        )
    };
    assert_eq!(
        group_sizes(&[member("a", None)]),
        [Err("gang g has fewer than its 2 Pods".into())]
    );
    assert_eq!(
        group_sizes(&[member("a", None), member("b", None)]),
        [Ok(2)]
    );
    assert_eq!(
        group_sizes(&[member("a", Some("n1")), member("c", None)]),
        [Ok(1)]
    );
}

#[test]
fn only_a_terminal_pod_has_an_exit_and_a_rejection_is_no_failure() {
    let failed = json!([{ "state": { "terminated": { "exitCode": 3, "reason": "Error" } } }]);
    for (status, expected) in [
        (json!({ "phase": "Unknown", "reason": "NodeLost" }), None),
        (
            json!({ "phase": "Failed", "reason": "OutOfcpu" }),
            Some((Cause::Interrupted, None)),
        ),
        (
            json!({ "phase": "Failed", "containerStatuses": failed }),
            Some((Cause::Exited, Some(3))),
        ),
    ] {
        assert_eq!(
            exit(&from_value(json!({ "status": status })).unwrap())
                .map(|exit| (exit.cause(), exit.code)),
            expected
        );
    }
}
