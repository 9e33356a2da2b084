//! Tells a value that a user wrote from the same value as a default. The API server stores both
//! alike, but it records which client set a field.

use serde_json::Value;

use super::has;
use crate::Platform;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Whether a user has stated a field of a stored resource. In doubt, the field counts as stated.
///
/// - After a server-side apply, a defaulted field has no manager.
/// - After a client-side apply, it belongs to the manager of the annotation, which has the manifest.
/// - Any other write owns the defaults that it causes, so they cannot be recognised.
pub(crate) fn is_stated(resource: &Value, pointer: &str, platform: Platform) -> bool {
    if !has(resource, pointer) {
        return false;
    }
    let metadata = &resource["metadata"];
    let managers = metadata["managedFields"].as_array();
    // `quorate up` checks the manifest at admission, and records no other write.
    let Some(managers) = managers.filter(|it| !it.is_empty() && platform != Platform::Local) else {
        return true;
    };
    let manifest = metadata["annotations"][LAST_APPLIED].as_str();
    let manifest = manifest.and_then(|it| serde_json::from_str::<Value>(it).ok());
    // Stating a value that the field already has changes no owner.
    if manifest.as_ref().is_some_and(|it| has(it, pointer)) {
        return true;
    }
    managers.iter().any(|manager| {
        let wrote_manifest = manifest.is_some()
            && owns(
                manager,
                ["metadata", "annotations", LAST_APPLIED].into_iter(),
            );
        !wrote_manifest && owns(manager, pointer.split('/').skip(1))
    })
}

fn owns<'a>(manager: &Value, mut path: impl Iterator<Item = &'a str>) -> bool {
    path.try_fold(&manager["fieldsV1"], |fields, name| {
        fields.get(format!("f:{name}"))
    })
    .is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_default_is_recognised_after_either_kind_of_apply() {
        let manager = |owns_field: bool, owns_manifest: bool| {
            let mut fields = json!({ "f:spec": { "f:backup": { "f:schedule": {} } } });
            if owns_field {
                fields["f:spec"]["f:backup"]["f:keep"] = json!({});
            }
            if owns_manifest {
                fields["f:metadata"]["f:annotations"][format!("f:{LAST_APPLIED}")] = json!({});
            }
            json!({ "fieldsV1": fields })
        };
        let states = Some(r#"{"spec":{"backup":{"keep":7}}}"#);
        let omits = Some(r#"{"spec":{"backup":{}}}"#);
        let (owner, other) = (manager(true, false), manager(false, false));
        let (applier, idle_applier) = (manager(true, true), manager(false, true));
        for (case, managers, manifest, expected) in [
            ("server-side, stated", json!([owner]), None, true),
            ("server-side, omitted", json!([other]), None, false),
            ("client-side, stated", json!([applier]), states, true),
            ("client-side, omitted", json!([applier]), omits, false),
            ("stated later", json!([other, idle_applier]), states, true),
            ("patched", json!([idle_applier, owner]), omits, true),
            ("no record", Value::Null, omits, true),
        ] {
            let resource = json!({
                "metadata": { "managedFields": managers, "annotations": { LAST_APPLIED: manifest } },
                "spec": { "backup": { "keep": 7 } },
            });
            let stated = |pointer, platform| is_stated(&resource, pointer, platform);
            let keep = "/spec/backup/keep";
            assert_eq!(stated(keep, Platform::Kubernetes), expected, "{case}");
            assert!(stated(keep, Platform::Local), "{case}");
            assert!(!stated("/spec/absent", Platform::Local), "{case}");
        }
    }
}
