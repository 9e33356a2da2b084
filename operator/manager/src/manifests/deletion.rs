//! An admission policy against accidental data loss: a resource whose volumes are deleted with it needs a confirmation annotation
//! before deletion. CRD validation cannot do this, because it does not run on deletes.

use k8s_openapi::api::admissionregistration::v1::{
    MatchCondition, MatchResources, NamedRuleWithOperations, ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding, ValidatingAdmissionPolicyBindingSpec,
    ValidatingAdmissionPolicySpec, Validation,
};
use quorate_plan::{CONFIRM_DELETION, Registry};

use super::metadata::cluster_scoped;

const POLICY: &str = "quorate-confirm-deletion";
/// A resource that has turned persistence off keeps no data on its volumes.
const DELETES_DATA: &str = "oldObject.spec.?storage.retention.whenDeleted.orValue('Retain') == 'Delete' && \
                            oldObject.spec.?persistence.enabled.orValue(true)";

/// The policy that checks each deletion.
pub(super) fn policy(kinds: Registry) -> ValidatingAdmissionPolicy {
    let with_volumes = kinds.iter().filter(|kind| kind.has_members());
    let resources = with_volumes
        .map(|kind| kind.names().plural.clone())
        .collect();
    let only = |what: &str| Some(vec![what.to_owned()]);
    // Namespace deletion is exempt: it deletes all volumes anyway, and would otherwise hang forever.
    let confirmed = format!(
        "has(namespaceObject.metadata.deletionTimestamp) || \
         oldObject.metadata.?annotations[?'{CONFIRM_DELETION}'].orValue('') == oldObject.metadata.name"
    );
    let remedy = format!(
        "'deleting ' + oldObject.metadata.name + ' also deletes its volumes and all their data; to confirm, first run: \
         kubectl annotate --overwrite ' + request.resource.resource + ' ' + oldObject.metadata.name + ' -n ' + request.namespace + \
         ' {CONFIRM_DELETION}=' + oldObject.metadata.name"
    );
    ValidatingAdmissionPolicy {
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
                expression: DELETES_DATA.to_owned(),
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
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_with_volumes_needs_confirmation() {
        let policy = policy(quorate_plan::kinds());
        let constraints = policy.spec.unwrap().match_constraints.unwrap();
        let resources = constraints.resource_rules.unwrap().remove(0).resources;
        let resources = resources.unwrap();
        for (plural, is_matched) in [("raftclusters", true), ("caches", true), ("webapps", false)] {
            assert_eq!(
                resources.contains(&plural.to_owned()),
                is_matched,
                "{plural}"
            );
        }
    }
}
