//! Admission policies against privilege escalation: the author of a WebApp or StreamProcessor needs
//! the rights that the operator uses on their behalf.
//!
//! The API server's cost limits allow two authorization checks per expression and 28 per policy.
//! So each check is a validation of its own, and a WebApp has two policies.

use quorate_plan::{AnyKind, Reference, Registry};
use serde_json::{Map, Value, json};

use super::metadata::cluster_scoped;

const MONITORED: &str = "object.spec.?monitoring.enabled.orValue(false)";
const HAS_RULES: &str = "object.spec.?monitoring.enabled.orValue(false) || has(object.spec.slo)";

/// The API group and resource of each generated object, and the condition for generating it.
const GENERATED: [(&str, &str, &str); 13] = [
    ("apps", "deployments", "!has(object.spec.rollout)"),
    ("argoproj.io", "rollouts", "has(object.spec.rollout)"),
    (
        "argoproj.io",
        "analysistemplates",
        "has(object.spec.rollout)",
    ),
    ("", "services", "true"),
    ("policy", "poddisruptionbudgets", "true"),
    ("networking.k8s.io", "networkpolicies", "true"),
    ("", "secrets", "size(variables.uses) > 0"),
    (
        "autoscaling",
        "horizontalpodautoscalers",
        "object.spec.?autoscaling.enabled.orValue(false)",
    ),
    ("monitoring.coreos.com", "servicemonitors", MONITORED),
    ("monitoring.coreos.com", "prometheusrules", HAS_RULES),
    ("", "configmaps", HAS_RULES),
    ("networking.k8s.io", "ingresses", "has(object.spec.ingress)"),
    (
        "gateway.networking.k8s.io",
        "httproutes",
        "has(object.spec.httpRoute)",
    ),
];

/// The policies for `kinds`, each followed by its binding.
pub(super) fn admission_policies(kinds: Registry) -> Vec<Value> {
    let mut policies = web_app_policies(kinds);
    policies.extend(
        kinds
            .iter()
            .filter_map(|it| reference_policy(*it))
            .flatten(),
    );
    policies
}

/// For a kind that names another resource. It covers every login, because the default one is a
/// super user.
fn reference_policy(kind: &dyn AnyKind) -> Option<[Value; 2]> {
    let Reference { plural, field, .. } = kind.reference()?;
    let used = format!("has(object.spec.{field}) ? string(object.spec.{field}.name) : ''");
    let validation = json!({
        "expression": format!(
            "variables.used == '' || authorizer.group('quorate.dev').resource('{plural}')\
             .namespace(request.namespace).name(variables.used).check('update').allowed()"
        ),
        "messageExpression": format!(
            "'spec.{field}: you may not update {plural}/' + variables.used + '; ask for that right'"
        ),
        "reason": "Forbidden",
    });
    Some(policy(
        &format!("quorate-{}-uses", kind.kind_names().app),
        &kind.names().plural,
        json!([{ "name": "used", "expression": used }]),
        json!([validation]),
    ))
}

fn web_app_policies(kinds: Registry) -> Vec<Value> {
    let Some(kind) = kinds.iter().find(|it| it.names().kind == "WebApp") else {
        return Vec::new();
    };
    let max_uses = json!(kind.crd())
        .pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/uses/maxItems")
        .and_then(Value::as_u64)
        .expect("spec.uses is bounded");
    let plurals: Map<_, _> = kinds
        .iter()
        .map(|it| (it.names().kind.clone(), json!(it.names().plural)))
        .collect();
    let uses = json!({ "name": "uses", "expression": "object.spec.?uses.orValue([])" });
    let plurals = json!({ "name": "plurals", "expression": json!(plurals).to_string() });
    [
        policy(
            "quorate-web-app-objects",
            "webapps",
            json!([uses]),
            GENERATED.into_iter().map(may_create).collect(),
        ),
        policy(
            "quorate-web-app-uses",
            "webapps",
            json!([uses, plurals]),
            (0..max_uses).map(may_update).collect(),
        ),
    ]
    .concat()
}

fn may_create((group, resource, condition): (&str, &str, &str)) -> Value {
    let mut expression = format!(
        "authorizer.group('{group}').resource('{resource}').namespace(request.namespace).check('create').allowed()"
    );
    if condition != "true" {
        expression = format!("({condition}) ? {expression} : true");
    }
    let name = format!("{resource}.{group}");
    let message = format!(
        "you may not create {} in this namespace, and this WebApp generates them; ask for that right",
        name.trim_end_matches('.')
    );
    json!({ "expression": expression, "message": message, "reason": "Forbidden" })
}

/// An unknown kind is checked under its own name, which only a wildcard rule allows.
fn may_update(index: u64) -> Value {
    let used = format!("variables.uses[{index}]");
    json!({
        "expression": format!(
            "size(variables.uses) <= {index} || authorizer.group('quorate.dev')\
             .resource(variables.plurals[?{used}.kind].orValue({used}.kind))\
             .namespace(request.namespace).name({used}.name).check('update').allowed()"
        ),
        "messageExpression": format!(
            "'spec.uses: you may not update ' + {used}.kind + ' ' + {used}.name + '; check its kind, or ask for that right'"
        ),
        "reason": "Forbidden",
    })
}

fn policy(name: &str, plural: &str, variables: Value, validations: Value) -> [Value; 2] {
    let policy = json!({
        "failurePolicy": "Fail",
        "matchConstraints": { "resourceRules": [{
            "apiGroups": ["quorate.dev"], "apiVersions": ["*"], "resources": [plural],
            "operations": ["CREATE", "UPDATE"],
        }] },
        // The garbage collector must be able to remove its finalizers.
        "matchConditions": [{ "name": "spec-changes", "expression": "oldObject == null || object.spec != oldObject.spec" }],
        "variables": variables,
        "validations": validations,
    });
    let binding = json!({ "policyName": name, "validationActions": ["Deny"] });
    [("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)].map(|(kind, spec)| {
        json!({ "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": cluster_scoped(name), "spec": spec })
    })
}
