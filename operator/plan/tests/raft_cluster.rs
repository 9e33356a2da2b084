//! Tests of RaftCluster's validation errors, and of which fields reach the pods. `rules.rs` and `kinds.rs` run its cases and
//! golden files.
#![allow(clippy::unwrap_used)]

use k8s_openapi::api::apps::v1::StatefulSet;
use quorate_api::Release;
use quorate_plan::raft_cluster::{POOL, RaftClusters, validate};
use quorate_plan::{Desired, Env, Object, PoolStage, Stage, Template};
use quorate_wire::Limit;
use quorate_wire::raft_cluster::{COMPACT_AFTER_BYTES, LIMITS};
use serde_json::{Value, json};

const UID: &str = "11111111-2222-3333-4444-555555555555";

fn env() -> Env {
    Env {
        cluster_domain: "cluster.local".into(),
        default_image: "quorate.dev/raft-cluster:0.1.0".into(),
        is_ipv6: false,
        operator_namespace: Some("quorate-system".into()),
        platform: quorate_plan::Platform::Kubernetes,
    }
}

fn valid(spec: Value) -> Desired<RaftClusters> {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
        "metadata": { "name": "demo", "namespace": "default", "uid": UID }, "spec": spec,
    });
    Desired::of(serde_json::from_value(resource).unwrap(), &env()).unwrap()
}

fn pool(replicas: i32, partition: i32) -> PoolStage {
    PoolStage {
        replicas,
        partition,
        template: Template::Target,
        claim_size: None,
        claim_metadata: None,
        defers_anti_affinity: false,
    }
}

fn stage(pool: PoolStage) -> Stage {
    Stage {
        pools: [(POOL.name.to_string(), pool)].into(),
    }
}

fn stateful_set(valid: &Desired<RaftClusters>, pool: PoolStage) -> StatefulSet {
    let set = valid
        .build(&stage(pool))
        .into_iter()
        .find_map(|object| match object {
            Object::StatefulSet(set) => Some(set),
            _ => None,
        });
    set.unwrap()
}

fn template(valid: &Desired<RaftClusters>, pool: PoolStage) -> String {
    serde_json::to_string(&stateful_set(valid, pool).spec.unwrap().template).unwrap()
}

#[test]
fn all_errors_are_reported_at_once() {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster", "metadata": { "name": "Demo" },
        "spec": { "members": 2, "storage": { "size": "1Mi" }, "podOverrides": { "spec": { "hostNetwork": true } } },
    });
    let errors = validate(&serde_json::from_value(resource).unwrap(), &env()).unwrap_err();
    let fields: Vec<_> = errors.iter().map(|error| error.field.as_str()).collect();
    assert_eq!(
        fields,
        [
            "metadata.name",
            "spec.members",
            "spec.storage.size",
            "metadata.uid",
            "spec.podOverrides.spec.hostNetwork"
        ]
    );
}

fn errors_of(spec: Value) -> Vec<String> {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
        "metadata": { "name": "demo", "uid": UID }, "spec": spec,
    });
    let result = validate(&serde_json::from_value(resource).unwrap(), &env());
    result
        .err()
        .into_iter()
        .flatten()
        .map(|error| error.to_string())
        .collect()
}

/// An API server checks these itself, so a host without one must do the same.
#[test]
fn schema_bounds_are_checked() {
    let toleration = json!({ "key": "a", "operator": "In", "effect": "NoEntry" });
    for (spec, expected) in [
        (
            json!({ "version": "1".repeat(64) }),
            vec!["spec.version: must be at most 63 characters"],
        ),
        (
            json!({ "pods": { "terminationGracePeriodSeconds": 0 } }),
            vec!["spec.pods.terminationGracePeriodSeconds: must be 1 to 3600"],
        ),
        (
            json!({ "pods": { "tolerations": [toleration] } }),
            vec![
                "spec.pods.tolerations[0].effect: must be NoSchedule, PreferNoSchedule or NoExecute",
                "spec.pods.tolerations[0].operator: must be Equal or Exists",
            ],
        ),
        (
            json!({ "pods": { "imagePullSecrets": vec!["a"; 17] } }),
            vec!["spec.pods.imagePullSecrets: must be at most 16 entries"],
        ),
    ] {
        assert_eq!(errors_of(spec), expected);
    }
}

/// The container would fail to start without a useful message.
#[test]
fn an_oversized_variable_is_rejected() {
    let errors = |bytes: usize| {
        let variable = json!({ "name": "LONG", "value": "x".repeat(bytes) });
        let member = json!({ "name": "member", "env": [variable] });
        errors_of(json!({ "podOverrides": { "spec": { "containers": [member] } } }))
    };
    assert_eq!(errors(131_066), <[&str; 0]>::default());
    let expected = "spec.podOverrides.spec.containers.member.env.LONG.value: is too long: with its name it has 131072 bytes";
    assert!(
        errors(131_067)[0].starts_with(expected),
        "{:?}",
        errors(131_067)
    );
}

/// The CEL validator's arithmetic would overflow.
#[test]
fn a_size_beyond_reason_is_refused() {
    for size in ["1e99", "1e-38", "1e-99", "1e2147483647", " 10Gi"] {
        let errors = errors_of(json!({ "storage": { "size": size } }));
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert!(
            errors[0].contains("storage.size must be a quantity"),
            "{errors:?}"
        );
    }
}

/// Validation results are cached, and an update has the same UID and generation as the stored resource.
#[test]
fn a_changed_resource_is_validated_again() {
    for members in [3, 4, 3, 5, 2] {
        let errors = errors_of(json!({ "members": members }));
        assert_eq!(errors.is_empty(), members % 2 == 1, "{members}: {errors:?}");
    }
}

#[test]
fn invalid_labels_are_rejected() {
    let resource = json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
        "metadata": {
            "name": "demo", "uid": UID,
            "labels": { "a b": "c", "example.com/team": "a b", "empty": "" },
            "annotations": { "x y": "anything goes" },
        },
        "spec": {},
    });
    let errors = validate(&serde_json::from_value(resource).unwrap(), &env()).unwrap_err();
    let fields: Vec<_> = errors.iter().map(|error| error.field.as_str()).collect();
    let wrong = [
        "metadata.labels.a b",
        "metadata.labels.example.com/team",
        "metadata.annotations.x y",
    ];
    assert_eq!(fields, wrong);
}

/// Each limit has the same key in the spec and in the configuration file.
#[test]
fn every_limit_reaches_the_members() {
    let written = |limit: &Limit, value: i64| {
        let mut blocks =
            json!({ "timing": { "electionTimeoutMs": 60_000 }, "storage": { "size": "16Ei" } });
        blocks[limit.block()][limit.key()] = value.into();
        let objects: Vec<_> = valid(blocks)
            .build(&stage(pool(3, 0)))
            .into_iter()
            .collect();
        let file = objects.iter().find_map(|object| match object {
            Object::ConfigMap(map) => map.data.as_ref()?.get("config.yaml").cloned(),
            _ => None,
        });
        let file: Value = serde_saphyr::from_str(&file.unwrap()).unwrap();
        file[limit.key()].as_i64()
    };
    for limit in &LIMITS {
        // As far as the rules on several limits allow.
        let value = limit.default + 1;
        assert_eq!(written(limit, value), Some(value), "{}", limit.field);
    }
    assert_eq!(written(&COMPACT_AFTER_BYTES, 64 << 20), Some(64 << 20));
}

#[test]
fn scaling_and_staging_leave_the_pods_alone() {
    let three = valid(json!({ "image": "raft:v1" }));
    let before = template(&three, pool(3, 0));
    for (what, after) in [
        ("replicas", template(&three, pool(5, 0))),
        ("partition", template(&three, pool(3, 3))),
        (
            "members",
            template(
                &valid(json!({ "image": "raft:v1", "members": 5 })),
                pool(3, 0),
            ),
        ),
        (
            "a pause",
            template(
                &valid(json!({ "image": "raft:v1", "paused": true })),
                pool(3, 0),
            ),
        ),
        (
            "retention",
            template(
                &valid(
                    json!({ "image": "raft:v1", "storage": { "retention": { "whenDeleted": "Delete" } } }),
                ),
                pool(3, 0),
            ),
        ),
        (
            "larger volumes",
            template(
                &valid(json!({ "image": "raft:v1", "storage": { "size": "20Gi" } })),
                pool(3, 0),
            ),
        ),
        (
            "the Service",
            template(
                &valid(json!({ "image": "raft:v1", "service": { "type": "NodePort" } })),
                pool(3, 0),
            ),
        ),
    ] {
        assert_eq!(after, before, "{what} would restart every member");
    }
}

#[test]
fn what_members_read_at_their_start_makes_a_new_revision() {
    let before = template(&valid(json!({})), pool(3, 0));
    for spec in [
        json!({ "image": "raft:v2" }),
        json!({ "version": "0.1.0" }),
        json!({ "timing": { "electionTimeoutMs": 2000 } }),
        json!({ "snapshots": { "keepEntries": 1 } }),
        json!({ "limits": { "maxSessions": 1 } }),
        json!({ "logging": { "format": "Json" } }),
        json!({ "resources": { "requests": { "cpu": 1 } } }),
        json!({ "tls": { "secretName": "certificates" } }),
        json!({ "pods": { "spread": "Required" } }),
        json!({ "podOverrides": { "spec": { "runtimeClassName": "kata" } } }),
    ] {
        assert_ne!(
            template(&valid(spec.clone()), pool(3, 0)),
            before,
            "{spec} would not reach the members"
        );
    }
}

#[test]
fn the_stable_stage_yields_the_old_image_and_version() {
    let new = valid(json!({ "image": "raft:v2", "version": "0.2.0" }));
    let old = valid(json!({ "image": "raft:v1", "version": "0.1.0" }));
    let back = Template::Stable(Release {
        image: "raft:v1".into(),
        version: Some("0.1.0".into()),
    });
    let staged = template(
        &new,
        PoolStage {
            template: back,
            ..pool(3, 3)
        },
    );
    assert_eq!(staged, template(&old, pool(3, 0)));
    assert_ne!(staged, template(&new, pool(3, 0)));
}

#[test]
fn claim_templates_never_change_on_a_live_set() {
    let small = stateful_set(&valid(json!({})), pool(3, 0))
        .spec
        .unwrap()
        .volume_claim_templates;
    let grown = valid(json!({ "storage": { "size": "20Gi" } }));
    let live_stage = PoolStage {
        claim_size: Some("10Gi".into()),
        ..pool(3, 0)
    };
    assert_eq!(
        stateful_set(&grown, live_stage)
            .spec
            .unwrap()
            .volume_claim_templates,
        small
    );
    assert_ne!(
        stateful_set(&grown, pool(3, 0))
            .spec
            .unwrap()
            .volume_claim_templates,
        small
    );
}

#[test]
fn objects_come_in_the_order_of_application_and_belong_to_the_resource() {
    let objects: Vec<_> = valid(json!({}))
        .build(&stage(pool(3, 0)))
        .into_iter()
        .collect();
    let names: Vec<_> = objects
        .iter()
        .map(|object| format!("{} {}", object.kind(), object.name()))
        .collect();
    assert_eq!(
        names,
        [
            "ServiceAccount demo-rcl",
            "ConfigMap demo-rcl-config",
            "Service demo-rcl-peers",
            "Service demo-rcl-client",
            "NetworkPolicy demo-rcl",
            "PodDisruptionBudget demo-rcl",
            "StatefulSet demo-rcl",
        ]
    );
    for object in &objects {
        let owners = object.metadata().owner_references.as_ref().unwrap();
        assert_eq!(
            (owners.len(), owners[0].uid.as_str(), owners[0].controller),
            (1, UID, Some(true)),
            "{}",
            object.name()
        );
    }
}

#[test]
fn an_operator_outside_leaves_the_admin_listener_to_certificates() {
    let mut desired = valid(json!({}));
    desired.env.operator_namespace = None;
    let objects = desired.build(&stage(pool(3, 0)));
    let rules = objects.iter().find_map(|object| match object {
        Object::NetworkPolicy(policy) => policy.spec.as_ref()?.ingress.clone(),
        _ => None,
    });
    let open = rules.unwrap().into_iter().filter(|it| it.from.is_none());
    let ports = open.flat_map(|rule| rule.ports.unwrap());
    let names = json!(Vec::from_iter(ports.map(|it| it.port)));
    let names = names.as_array().unwrap();
    assert!(names.contains(&json!("admin")) && names.contains(&json!("health")));
    assert!(!names.contains(&json!("peer")), "{names:?}");
}

/// Merged last, by field and by the key of a list; the operator's own items stay.
#[test]
fn overrides_reach_what_the_spec_does_not() {
    let spec = json!({ "podOverrides": {
        "metadata": { "labels": { "team": "storage" } },
        "spec": {
            "dnsPolicy": "Default",
            "containers": [
                { "name": "member", "env": [{ "name": "TZ", "value": "UTC" }], "lifecycle": { "preStop": { "sleep": { "seconds": 1 } } } },
                { "name": "tail", "image": "busybox:1.37" },
            ],
            "volumes": [{ "name": "extra", "emptyDir": {} }],
        },
    } });
    let template = stateful_set(&valid(spec), pool(3, 0))
        .spec
        .unwrap()
        .template;
    let meta = template.metadata.unwrap();
    assert_eq!(meta.labels.as_ref().unwrap()["team"], "storage");
    assert_eq!(
        meta.labels.as_ref().unwrap()["app.kubernetes.io/name"],
        "raft-cluster"
    );
    let pod = template.spec.unwrap();
    assert_eq!(
        pod.containers
            .iter()
            .map(|container| container.name.as_str())
            .collect::<Vec<_>>(),
        ["member", "tail"]
    );
    let member = &pod.containers[0];
    assert_eq!(
        member.image.as_deref(),
        Some("quorate.dev/raft-cluster:0.1.0")
    );
    let names: Vec<_> = member
        .env
        .iter()
        .flatten()
        .map(|variable| variable.name.as_str())
        .collect();
    assert!(
        names.contains(&"TZ") && names.contains(&"QUORATE_NAME"),
        "{names:?}"
    );
    assert!(member.lifecycle.is_some() && member.readiness_probe.is_some());
    // A namespace that enforces `restricted` admits it as it is.
    let added = pod.containers[1].security_context.as_ref().unwrap();
    let dropped = added.capabilities.as_ref().unwrap().drop.as_ref();
    assert_eq!(
        (added.allow_privilege_escalation, dropped),
        (Some(false), Some(&vec!["ALL".to_owned()]))
    );
    assert_eq!(pod.volumes.unwrap().len(), 7);
    assert_eq!(pod.dns_policy.as_deref(), Some("Default"));
}
