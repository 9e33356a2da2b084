//! Reads the specs that the operator records in a resource's status.
//!
//! A record has every default filled in, so it says what the members run whatever today's defaults
//! are. Before 0.7.0, an absent `auth` or `tls` meant that there was none. Such a record is converted
//! when it is read, and other code sees only today's form.

use kube::core::object::HasSpec;
use quorate_api::Revisions;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::history::revision;
use crate::maintenance::applied_spec;
use crate::{AnyKind, StatefulKind, kinds};

/// A recorded spec of `resource`, in today's form.
pub(crate) fn parse(resource: &Value, text: &str) -> Option<Value> {
    let mut spec: Value = serde_json::from_str(text).ok()?;
    let mut kinds = kinds().iter();
    if let Some(kind) = kinds.find(|it| resource["kind"] == it.names().kind) {
        kind.convert_recorded_spec(&mut spec);
    }
    Some(spec)
}

/// Every record since 0.7.0 has `tls.clients`.
fn is_old(spec: &Value) -> bool {
    spec.is_object() && spec["tls"]["clients"].is_null()
}

/// Whether an operator before 0.7.0 recorded the spec that the members run.
pub(crate) fn has_old_record(resource: &Value) -> bool {
    match applied_spec(resource) {
        Some(text) => serde_json::from_str(text).is_ok_and(|spec: Value| is_old(&spec)),
        // The first release recorded only its image.
        None => resource["status"]["stable"].is_object(),
    }
}

/// See [`AnyKind::convert_recorded_spec`].
pub(crate) fn convert<K: StatefulKind>(spec: &mut Value) {
    if !is_old(spec) {
        return;
    }
    for default in K::former_defaults(spec) {
        default.remove_from(spec);
    }
    K::convert_recorded_spec(spec);
    spec["tls"]["clients"] = json!(if spec["tls"].is_null() {
        "Plaintext"
    } else {
        "Tls"
    });
    let with_defaults = |spec: &Value| {
        let resource = json!({ "metadata": {}, "spec": spec });
        K::Resource::deserialize(&resource)
            .ok()
            .map(|it| json!(it.spec()))
    };
    let Some(mut converted) = with_defaults(spec) else {
        return;
    };
    if spec["auth"].is_null() && !converted["auth"].is_null() {
        converted["auth"]["anonymous"] = json!(true);
    }
    // The text of a record is compared with that of the spec, so its fields need their usual order.
    *spec = with_defaults(&converted).expect("every auth has the field anonymous");
}

/// Converts the records in the status.
pub(crate) fn migrate(kind: &dyn AnyKind, resource: &mut Value) {
    // The first release recorded only its image.
    if resource["status"]["stable"].is_object() && applied_spec(resource).is_none() {
        let spec = resource["spec"].to_string();
        Revisions::json_mut(&mut resource["status"])["stableSpec"] = json!(spec);
    }
    let old = |resource: &Value, field: &str| {
        let spec = serde_json::from_str(Revisions::json(&resource["status"])[field].as_str()?).ok();
        spec.filter(is_old)
    };
    let running = old(resource, "appliedSpec").or_else(|| old(resource, "stableSpec"));
    // The converted record would otherwise imply that the members have certificates.
    if running.is_some_and(|it| it["tls"].is_null()) && resource["status"]["tls"].is_null() {
        resource["status"]["tls"] = json!({});
    }
    for field in ["appliedSpec", "stableSpec", "previousSpec"] {
        let Some(mut spec) = old(resource, field) else {
            continue;
        };
        kind.convert_recorded_spec(&mut spec);
        if field == "previousSpec" {
            spec = revision(&spec);
        }
        Revisions::json_mut(&mut resource["status"])[field] = json!(spec.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn migrated(kind: &str, spec: &Value) -> (&'static dyn AnyKind, Value) {
        let found = kinds().iter().find(|it| it.names().kind == kind).unwrap();
        let mut resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": "a" },
            "spec": spec, "status": { "stableSpec": spec.to_string() },
        });
        migrate(*found, &mut resource);
        (*found, resource)
    }

    #[test]
    fn members_of_an_old_record_have_no_password_and_no_certificate() {
        for kind in ["RaftCluster", "CommitLog", "KvStore"] {
            let (kind, mut resource) = migrated(kind, &json!({}));
            assert_eq!(kind.auth(&resource), Value::Null);
            assert_eq!(kind.tls_state(&resource).secret(), None);
            let once = resource.clone();
            migrate(kind, &mut resource);
            assert_eq!(resource, once);
        }
    }

    #[test]
    fn an_old_record_keeps_its_password_and_certificate() {
        let spec = json!({ "auth": { "secretName": "p" }, "tls": { "secretName": "c" } });
        let (kind, resource) = migrated("RaftCluster", &spec);
        assert_eq!(kind.auth(&resource), json!({ "secretName": "p" }));
        assert_eq!(kind.tls_state(&resource).ca_secret().as_deref(), Some("c"));
    }
}
