//! Runs each CRD's validation test cases against its CEL rules, both as an API server does and through the operator's own
//! validation.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use kube::core::cel::{CompiledSchema, apply_defaults, compile_schema, validate_compiled};
use quorate_api::cases::{Case, RejectedBy};
use quorate_plan::testing::all;
use quorate_plan::{AnyKind, Env, Invalid, Rejected};
use quorate_wire::Limit;
use serde_json::{Value, json};

fn env() -> Env {
    Env {
        cluster_domain: "cluster.local".into(),
        default_image: "member:0.1.0".into(),
        is_ipv6: false,
        operator_namespace: None,
        platform: quorate_plan::Platform::Kubernetes,
    }
}

fn cases(kind: &dyn AnyKind) -> Vec<Case> {
    serde_saphyr::from_str(kind.example().cases).unwrap()
}

fn resource(kind: &dyn AnyKind, case: &Case, spec: &Value) -> Value {
    let mut resource = case.resource(&kind.names().kind, spec);
    resource["metadata"]["uid"] = json!("uid");
    resource
}

fn schema(kind: &dyn AnyKind) -> Value {
    let mut versions = kind.crd().spec.versions;
    let schema = versions.swap_remove(0).schema.unwrap();
    serde_json::to_value(schema.open_api_v3_schema.unwrap()).unwrap()
}

/// The errors that an API server would return: decoding (by the Rust types), then the CEL rules.
fn refusals(kind: &dyn AnyKind, case: &Case, rules: &CompiledSchema) -> (RejectedBy, Vec<String>) {
    let object = resource(kind, case, &case.spec);
    if let Err(Rejected::Schema(text)) = kind.validate(&object, &env()) {
        return (RejectedBy::Schema, vec![text]);
    }
    let old = case.old.as_ref().map(|old| resource(kind, case, old));
    let broken = validate_compiled(rules, &object, old.as_ref()).err();
    let messages = broken.into_iter().flatten().map(|error| error.message);
    (RejectedBy::Rule, messages.collect())
}

#[test]
fn the_cel_rules_give_each_case_its_expected_result() {
    for kind in all() {
        let rules = compile_schema(&schema(kind));
        for case in cases(kind) {
            let (by, messages) = refusals(kind, &case, &rules);
            let report = format!("{}, {}: {messages:?}", kind.names().kind, case.case);
            match (&case.error, case.by) {
                (None, _) | (Some(_), RejectedBy::Guard) => {
                    assert!(messages.is_empty(), "{report}")
                }
                (Some(error), expected) => {
                    assert_eq!((by, messages.len()), (expected, 1), "{report}");
                    assert!(messages[0].contains(error.as_str()), "{report}");
                }
            }
        }
    }
}

#[test]
fn validation_gives_each_case_its_expected_error() {
    for kind in all() {
        for case in cases(kind) {
            let new = resource(kind, &case, &case.spec);
            let errors = match kind.validate(&new, &env()) {
                Err(Rejected::Schema(_)) if case.by == RejectedBy::Schema => continue,
                Err(Rejected::Schema(text)) => panic!("{}: {text}", case.case),
                Err(Rejected::Invalid(errors)) => errors,
                Ok(_) => Vec::new(),
            };
            let old = case.old.as_ref().map(|old| resource(kind, &case, old));
            let changed = old.and_then(|old| kind.validate_update(&old, &new).err());
            let errors = errors.into_iter().chain(changed.into_iter().flatten());
            let errors: Vec<_> = errors.map(|error: Invalid| error.to_string()).collect();
            let report = format!("{}, {}: {errors:?}", kind.names().kind, case.case);
            match &case.error {
                None => assert!(errors.is_empty(), "{report}"),
                // Schema errors are worded differently.
                Some(_) if case.by == RejectedBy::Schema => assert!(!errors.is_empty(), "{report}"),
                Some(error) => {
                    assert_eq!(errors.len(), 1, "{report}");
                    assert!(errors[0].contains(error.as_str()), "{report}");
                }
            }
        }
    }
}

/// A rule that several kinds share may be covered by a case of any of them.
#[test]
fn every_rule_compiles_and_some_case_breaks_it() {
    let (mut rules, mut broken) = (BTreeSet::new(), BTreeSet::new());
    for kind in all() {
        let schema = schema(kind);
        let compiled = compile_schema(&schema);
        assert!(!compiled.has_errors(), "{}", kind.names().kind);
        let before = rules.len();
        messages(&schema, &mut rules);
        assert!(rules.len() > before, "{} has no rule", kind.names().kind);
        let below = kind.example().limits.iter();
        let below = below.map(|limit| with(limit, limit.min - 1));
        let tried = cases(kind).into_iter().chain(below);
        broken.extend(tried.flat_map(|case| refusals(kind, &case, &compiled).1));
    }
    let untried: Vec<_> = rules.difference(&broken).collect();
    assert!(untried.is_empty(), "no case breaks {untried:?}");
}

#[test]
fn every_limit_is_the_one_of_its_row() {
    for kind in all() {
        let (limits, spec) = (kind.example().limits, (kind.example().defaults)());
        let blocks: BTreeSet<_> = limits.iter().map(Limit::block).collect();
        let fields = blocks.iter().flat_map(|block| {
            let keys = spec[block].as_object().unwrap().keys();
            keys.map(move |key| format!("{block}.{key}"))
        });
        let rows = limits.iter().map(|limit| limit.field.to_owned());
        assert_eq!(
            fields.collect::<BTreeSet<_>>(),
            rows.collect::<BTreeSet<_>>()
        );
        let rules = compile_schema(&schema(kind));
        for limit in limits {
            assert_eq!(spec[limit.block()][limit.key()], limit.default, "{limit:?}");
            let refused = |value| {
                let report = refusals(kind, &with(limit, value), &rules).1;
                let text = format!("{} {};", limit.field, limit.requirement());
                report.iter().any(|report| report.starts_with(&text))
            };
            assert!(refused(limit.min - 1), "{limit:?}");
            assert!(!refused(limit.min), "{limit:?}");
            assert!(!refused(limit.max), "{limit:?}");
            if let Some(beyond) = limit.max.checked_add(1) {
                assert!(refused(beyond), "{limit:?}");
            }
        }
    }
}

fn with(limit: &Limit, value: i64) -> Case {
    let block = json!({ limit.key(): value });
    let case = json!({ "case": limit.field, "spec": { limit.block(): block } });
    serde_json::from_value(case).unwrap()
}

/// A string that a rule reads must be bounded, or the API server refuses the CRD for the rule's estimated cost.
#[test]
fn every_string_list_and_map_under_a_rule_is_bounded() {
    for kind in all() {
        walk(
            &schema(kind)["properties"]["spec"],
            "spec",
            &mut |path, node| {
                let is_map = node["additionalProperties"].is_object();
                let bound = match node["type"].as_str() {
                    Some("string") if node["enum"].is_null() => "maxLength",
                    Some("array") => "maxItems",
                    Some("object") if is_map => "maxProperties",
                    _ => return,
                };
                // The values of annotations and selectors are read by no rule.
                let is_bounded = node.get(bound).is_some() || path.ends_with("{}");
                assert!(is_bounded, "{}: {path} has no bound", kind.names().kind);
            },
        );
    }
}

/// kubectl keeps the whole object in an annotation of at most 262,144 bytes.
#[test]
fn the_crds_stay_small() {
    for kind in all() {
        let size = serde_json::to_vec(&kind.crd()).unwrap().len();
        assert!(size < 98_304, "{}: {size} bytes", kind.names().kind);
    }
}

#[test]
fn the_defaults_of_the_schema_are_those_of_the_types() {
    for kind in all() {
        let empty = json!({ "metadata": { "name": "demo" }, "spec": {} });
        let mut by_schema = apply_defaults(&schema(kind), &empty);
        kind.fill_defaults(&mut by_schema);
        // The operator must see whether a manifest states these, so the schema has no default.
        let mut by_type = (kind.example().defaults)();
        let fields = by_type.as_object_mut().unwrap();
        assert_eq!(fields.remove("tls"), Some(json!({ "clients": "Tls" })));
        assert!(
            fields
                .remove("auth")
                .is_none_or(|it| it["anonymous"].is_null())
        );
        assert_eq!(by_schema["spec"], by_type);
    }
}

/// The API server warns of formats that it does not know, and skips no rule for a null.
#[test]
fn the_schema_has_no_unknown_format_and_no_nullable_field_in_the_spec() {
    for kind in all() {
        walk(
            &schema(kind)["properties"]["spec"],
            "spec",
            &mut |path, node| {
                if let Some(format) = node["format"].as_str() {
                    assert!(["int32", "int64"].contains(&format), "{path}: {format}");
                }
            },
        );
        let bare = (kind.example().defaults)().to_string();
        assert!(!bare.contains("null"), "{bare}");
    }
}

#[test]
fn the_scale_subresource_and_the_columns_point_at_fields_that_exist() {
    for kind in all() {
        let version = kind.crd().spec.versions.swap_remove(0);
        let scale = version.subresources.unwrap().scale.unwrap();
        let columns = version.additional_printer_columns.unwrap_or_default();
        let paths = [scale.spec_replicas_path, scale.status_replicas_path].into_iter();
        let paths = paths.chain(scale.label_selector_path);
        let paths = paths.chain(columns.into_iter().map(|column| column.json_path));
        let schema = schema(kind);
        for path in paths.filter(|path| !path.starts_with(".metadata")) {
            let steps = path.split(['.', '[']).skip(1);
            let fields = steps.take_while(|step| !step.starts_with('?'));
            let node = fields.fold(&schema, |node, step| match step {
                "0]" => &node["items"],
                _ => &node["properties"][step],
            });
            assert!(node.is_object(), "{path} names no field");
        }
    }
}

fn messages(node: &Value, found: &mut BTreeSet<String>) {
    walk(node, "", &mut |_, node| {
        let rules = node["x-kubernetes-validations"].as_array();
        let rules = rules.into_iter().flatten();
        found.extend(rules.map(|rule| rule["message"].as_str().unwrap().to_owned()));
    });
}

fn walk(node: &Value, path: &str, visit: &mut dyn FnMut(&str, &Value)) {
    visit(path, node);
    for (name, child) in node["properties"].as_object().into_iter().flatten() {
        walk(child, &format!("{path}.{name}"), visit);
    }
    for (key, step) in [("items", "[]"), ("additionalProperties", "{}")] {
        if let Some(child) = node.get(key).filter(|child| child.is_object()) {
            walk(child, &format!("{path}{step}"), visit);
        }
    }
}
