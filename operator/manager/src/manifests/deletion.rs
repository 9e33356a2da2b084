//! An admission policy against accidental data loss: a resource whose volumes are deleted with it needs a confirmation annotation
//! before deletion. CRD validation cannot do this, because it does not run on deletes.

use k8s_openapi::api::admissionregistration::v1::{
    MatchCondition, MatchResources, NamedRuleWithOperations, ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding, ValidatingAdmissionPolicyBindingSpec,
    ValidatingAdmissionPolicySpec, Validation,
};
use quorate_plan::{AnyKind, Registry};
use serde_json::Value;

use super::metadata::cluster_scoped;

/// Its value is the resource's own name, so that a copied file confirms nothing.
const CONFIRMATION: &str = "quorate.dev/confirm-deletion";
const POLICY: &str = "quorate-confirm-deletion";

/// The policy that checks each deletion.
pub(super) fn policy(kinds: Registry) -> serde_json::Result<ValidatingAdmissionPolicy> {
    let mut resources = Vec::new();
    for kind in kinds {
        if holds_data(*kind)? {
            resources.push(kind.names().plural.clone());
        }
    }
    let only = |what: &str| Some(vec![what.to_owned()]);
    // Namespace deletion is exempt: it deletes all volumes anyway, and would otherwise hang forever.
    let confirmed = format!(
        "has(namespaceObject.metadata.deletionTimestamp) || \
         oldObject.metadata.?annotations[?'{CONFIRMATION}'].orValue('') == oldObject.metadata.name"
    );
    let remedy = format!(
        "'deleting ' + oldObject.metadata.name + ' also deletes its volumes and all their data; to confirm, first run: \
         kubectl annotate --overwrite ' + request.resource.resource + ' ' + oldObject.metadata.name + ' -n ' + request.namespace + \
         ' {CONFIRMATION}=' + oldObject.metadata.name"
    );
    Ok(ValidatingAdmissionPolicy {
        metadata: cluster_scoped(POLICY),
        spec: Some(ValidatingAdmissionPolicySpec {
            failure_policy: Some("Fail".to_owned()),
            match_constraints: Some(MatchResources {
                resource_rules: Some(vec![NamedRuleWithOperations {
                    api_groups: only("quorate.dev"),
                    api_versions: only("*"),
                    operations: only("DELETE"),
                    resources: Some(resources),
                    ..NamedRuleWithOperations::default()
                }]),
                ..MatchResources::default()
            }),
            match_conditions: Some(vec![MatchCondition {
                name: "its-volumes-go-with-it".to_owned(),
                expression:
                    "oldObject.spec.?storage.retention.whenDeleted.orValue('Retain') == 'Delete'"
                        .to_owned(),
            }]),
            validations: Some(vec![Validation {
                expression: confirmed,
                message_expression: Some(remedy),
                reason: Some("Forbidden".to_owned()),
                message: None,
            }]),
            ..ValidatingAdmissionPolicySpec::default()
        }),
        status: None,
    })
}

/// Binds the policy in all namespaces.
pub(super) fn binding() -> ValidatingAdmissionPolicyBinding {
    ValidatingAdmissionPolicyBinding {
        metadata: cluster_scoped(POLICY),
        spec: Some(ValidatingAdmissionPolicyBindingSpec {
            policy_name: Some(POLICY.to_owned()),
            validation_actions: Some(vec!["Deny".to_owned()]),
            ..ValidatingAdmissionPolicyBindingSpec::default()
        }),
    }
}

/// Whether the kind's volumes hold data worth protecting. Kinds with disposable volumes delete them by default.
fn holds_data(kind: &dyn AnyKind) -> serde_json::Result<bool> {
    let definition = serde_json::to_value(kind.crd())?;
    let kept = definition.pointer(
        "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/storage/default/retention/whenDeleted",
    );
    Ok(kept.and_then(Value::as_str) == Some("Retain"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raft_cluster_holds_data_and_a_cache_does_not() {
        let policy = policy(quorate_plan::kinds()).unwrap();
        let constraints = policy.spec.unwrap().match_constraints.unwrap();
        let matched_resources = constraints.resource_rules.unwrap().remove(0).resources;
        let matched_resources = matched_resources.unwrap();
        assert!(
            matched_resources.contains(&"raftclusters".to_owned()),
            "{matched_resources:?}"
        );
        assert!(
            !matched_resources.contains(&"caches".to_owned()),
            "{matched_resources:?}"
        );
    }
}
