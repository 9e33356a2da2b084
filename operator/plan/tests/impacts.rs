//! The edits that delete stored data or change who has access, for every kind: their warnings, and which need consent.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use kube::core::cel::{compile_schema, validate_compiled};
use quorate_plan::{AnyKind, Env, Platform, Rejected, check_consent, kinds, stateful_kinds};
use serde::Deserialize;
use serde_json::{Value, json};

/// An edit from the running spec `old` to the manifest `new`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    kind: String,
    old: Value,
    new: Value,
    /// Whether release 0.6.0 recorded `old`.
    #[serde(default)]
    released: bool,
    /// The start of each warning.
    #[serde(default)]
    warns: Vec<String>,
    /// A part of the refusal, if the edit needs consent.
    refused: Option<String>,
}

fn kind(name: &str) -> &'static dyn AnyKind {
    *kinds().iter().find(|it| it.names().kind == name).unwrap()
}

fn env() -> Env {
    Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member:1".into(),
        is_ipv6: false,
        operator_namespace: None,
        platform: Platform::Kubernetes,
    }
}

fn resource(kind: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": "quorate.dev/v1alpha1", "kind": kind,
        "metadata": { "name": "a", "namespace": "default", "uid": "u" }, "spec": spec,
    })
}

/// The record of a spec in the status. Only those of earlier releases lack `tls.clients`.
fn recorded(spec: &Value) -> String {
    let mut spec = spec.clone();
    if spec["tls"]["clients"].is_null() {
        spec["tls"]["clients"] = json!("Tls");
    }
    spec.to_string()
}

/// Fills in the defaults of a schema, as an API server does.
fn fill(schema: &Value, value: &mut Value) {
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        if let Some(default) = property.get("default") {
            fields.entry(name).or_insert_with(|| default.clone());
        }
        if let Some(field) = fields.get_mut(name) {
            fill(property, field);
        }
    }
}

fn schema(kind: &dyn AnyKind) -> Value {
    json!(kind.crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"].take()
}

/// A resource whose members run the spec `old`.
fn edited(kind: &str, old: &Value, new: &Value) -> Value {
    let mut resource = resource(kind, new);
    resource["status"] = json!({ "stableSpec": recorded(old) });
    if let Some(sql) = old.get("sql") {
        let reset = old["reset"].as_str().unwrap_or_default();
        resource["status"]["accepted"] = json!({ "sql": sql, "reset": reset });
    }
    resource
}

fn refusal(resource: &Value) -> Option<String> {
    let kind = kind(resource["kind"].as_str().unwrap());
    match kind.validate(resource, &env()) {
        Ok(desired) => desired.hold().map(str::to_owned),
        Err(rejected) => Some(rejected.to_string()),
    }
}

#[test]
fn every_kind_warns_of_deletions_and_refuses_those_by_default() {
    let cases: Vec<Case> = serde_saphyr::from_str(include_str!("impacts.yaml")).unwrap();
    assert_eq!(
        BTreeSet::from_iter(cases.iter().map(|it| &it.kind)),
        BTreeSet::from_iter(kinds().iter().map(|it| &it.names().kind))
    );
    for case in &cases {
        let kind = kind(&case.kind);
        let mut running = case.old.clone();
        if case.released {
            kind.convert_recorded_spec(&mut running);
        }
        let old = edited(&case.kind, &running, &running);
        let new = resource(&case.kind, &case.new);
        assert_eq!(refusal(&old), None, "{case:?}");
        assert_eq!(kind.impacts(&old, &old), [], "{case:?}");

        let impacts = kind.impacts(&old, &new);
        let mut warnings = kind.warnings(&new);
        warnings.extend(impacts.iter().map(ToString::to_string));
        let mut pairs = warnings.iter().zip(&case.warns);
        assert!(
            warnings.len() == case.warns.len() && pairs.all(|(it, start)| it.starts_with(start)),
            "{case:?}: {warnings:#?}"
        );

        let by_apply = check_consent(kind, &old, &new, &new)
            .err()
            .map(|it| it.to_string());
        match (&by_apply, &case.refused) {
            (Some(found), Some(expected)) => assert!(found.contains(expected), "{case:?}: {found}"),
            (found, expected) => assert_eq!(found, expected, "{case:?}"),
        }
        // Every tool leaves the same object: the manifest with the CRD's defaults.
        let mut stored = edited(&case.kind, &running, &case.new);
        fill(&schema(kind), &mut stored);
        match (refusal(&stored), by_apply) {
            (Some(held), Some(refused)) => {
                let lines = refused.strip_prefix("the resource is invalid: ").unwrap();
                assert!(held.ends_with(lines), "{case:?}: {held}");
            }
            // The API server lets only a drained region go, so its volumes hold nothing.
            (None, Some(refused)) if refused.contains("spec.regions") => {}
            (held, refused) => assert_eq!(held, refused, "{case:?}"),
        }
    }
}

/// The operator evaluates the rules on a spec with all defaults, but an API server lacks some.
#[test]
fn the_rules_of_every_crd_accept_a_stored_spec_without_the_operators_defaults() {
    let backup = json!({ "volume": { "claimName": "b" } });
    let two = json!({ "mode": "Cluster", "replicas": 2 });
    let mut cases = vec![
        ("RaftCluster", json!({ "history": {}, "backup": backup })),
        ("Cache", json!({ "backup": backup })),
        ("Cache", two),
        ("Cache", json!({ "mode": "Replicated" })),
    ];
    cases.extend(
        stateful_kinds()
            .iter()
            .map(|it| (it.names().kind.as_str(), json!({}))),
    );
    let errors = |name: &str, spec: &Value| {
        let (schema, mut stored) = (schema(kind(name)), resource(name, spec));
        fill(&schema, &mut stored);
        validate_compiled(&compile_schema(&schema), &stored, Some(&stored)).err()
    };
    for (name, spec) in cases {
        let errors = errors(name, &spec);
        assert!(errors.is_none(), "{name} {spec}: {errors:?}");
    }
    // Without `shards`, this cluster has only two members.
    assert!(errors("Cache", &json!({ "mode": "Cluster", "replicas": 1 })).is_some());
}

#[test]
fn a_spec_that_only_the_new_defaults_make_invalid_is_held() {
    let queue = kind("JobQueue");
    let held = |old: &Value, new: &Value, is_released: bool| {
        let mut resource = edited("JobQueue", old, new);
        if is_released {
            resource["status"]["stableSpec"] = json!(old.to_string());
        }
        let Err(Rejected::Invalid(errors)) = queue.validate(&resource, &env()) else {
            panic!("{new} is valid");
        };
        Some(queue.hold(&resource, &errors, &env())?.hold()?.to_owned())
    };
    let tenants = json!([{ "name": "a" }, { "name": "b" }]);
    let shared = json!({ "tenants": tenants, "workerPools": [{ "name": "worker" }] });
    let message = held(&shared, &shared, true).unwrap();
    assert!(
        message.contains("`tls: {}`") && message.contains("shared: true"),
        "{message}"
    );

    let mut with_tls = shared.clone();
    with_tls["tls"] = json!({ "secretName": "own" });
    assert!(held(&with_tls, &with_tls, true).is_some());
    // An invalid edit is not a consequence of the upgrade.
    assert_eq!(held(&json!({ "tenants": tenants }), &shared, false), None);
}

#[test]
fn an_omitted_field_is_compared_with_what_the_members_run() {
    let spec = |ms: i64| json!({ "topics": { "retentionMs": ms } });
    let stored = edited("CommitLog", &spec(999_000_000), &json!({}));
    let error = refusal(&stored).unwrap();
    assert!(error.contains("{retentionMs: 999000000}"), "{error}");

    // Once the members run the default, omitting it changes nothing.
    let mut settled = stored.clone();
    settled["status"]["appliedSpec"] = json!(recorded(&spec(604_800_000)));
    assert_eq!(refusal(&settled), None);

    // Nor does it after a rollback to the default.
    let mut rolled_back = stored.clone();
    rolled_back["status"] = json!({
        "appliedSpec": recorded(&spec(999_000_000)),
        "stableSpec": recorded(&spec(604_800_000)),
        "conditions": [{
            "type": "Degraded", "status": "True", "reason": "RolledBack", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }],
    });
    assert_eq!(refusal(&rolled_back), None);
}

#[test]
fn a_bad_topic_config_is_refused_unless_the_brokers_already_run_with_it() {
    let spec = |topic: &str, configs: &Value| json!({ "declaredTopics": [{ "name": topic, "configs": configs }] });
    for (configs, expected) in [
        (
            json!({ "retention.ms": "-1", "segment.mss": "1000" }),
            "unknown topic config segment.mss; did you mean `segment.ms`?",
        ),
        (
            json!({ "retention.ms": "7d" }),
            r#"retention.ms=7d: must be a number of at least -1; write "604800000""#,
        ),
        (json!({ "retention.bytes": "1Gi" }), r#"write "1073741824""#),
        (json!({ "cleanup.policy": "Compact" }), "compact or both"),
        (
            json!({ "max.message.bytes": "99000000" }),
            "maxRequestBytes",
        ),
        (
            json!({ "flush.ms": "1", "flush.messages": i64::MAX.to_string() }),
            "to sync every record",
        ),
    ] {
        let bad = spec("a", &configs);
        for new in [
            resource("CommitLog", &bad),
            edited("CommitLog", &spec("b", &configs), &bad),
        ] {
            let error = refusal(&new).unwrap();
            assert!(error.ends_with(expected), "{error}");
        }
        let mut scaled = bad.clone();
        scaled["brokers"] = json!(3);
        assert_eq!(refusal(&edited("CommitLog", &bad, &scaled)), None);
    }
}
