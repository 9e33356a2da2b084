//! The defaults of `quorate up --insecure`: clients need no password and no TLS.
//!
//! They are written into the manifest, as if the user had stated them. An `up` without the flag
//! therefore runs the resource as it is, and refuses a manifest that would lock its clients out.
//! They never open an existing resource: it gets only the opt-outs that it already runs with.

use serde_json::{Value, json};

use crate::node::Node;
use crate::ownership::{add_owned_fields, merge_patch};
use crate::resources::ResourceType;
use crate::store::StoreError;

/// The environment variable that stands for `--insecure`.
pub const INSECURE_VARIABLE: &str = "QUORATE_INSECURE";

/// The manifest with the opt-outs in place of the blocks that it omits. `live` is the stored
/// resource, if there is one.
#[must_use]
pub fn with_insecure_defaults(
    resource_type: &ResourceType,
    manifest: &Value,
    live: Option<&Value>,
) -> Value {
    let mut manifest = manifest.clone();
    if let Some(patch) = opt_outs(resource_type, &manifest["spec"], live) {
        merge_patch(&mut manifest, &patch);
    }
    manifest
}

/// States the opt-outs of the stored resources that run with them only because of their age.
pub(crate) fn record_opt_outs(node: &Node) -> Result<(), StoreError> {
    for (resource_type, mut resource) in node.resources() {
        if let Some(patch) = opt_outs(resource_type, &resource["spec"], Some(&resource)) {
            merge_patch(&mut resource, &patch);
            // Otherwise a later manifest with its own `auth` could not replace them.
            add_owned_fields(&mut resource, &patch);
            node.store.replace(&resource_type.plural, resource)?;
        }
    }
    Ok(())
}

/// A merge patch of the resource, unless it would be empty.
fn opt_outs(resource_type: &ResourceType, spec: &Value, live: Option<&Value>) -> Option<Value> {
    let kind = resource_type.custom.filter(|_| spec.is_object())?;
    let omits = |field: &str| spec[field].is_null() && resource_type.has_spec_field(field);
    let is_anonymous = |live: &Value| match &live["spec"]["auth"] {
        Value::Null => live["spec"]["acl"].is_null() && kind.auth(live).is_null(),
        auth => auth["anonymous"] == true,
    };
    let is_plaintext = |live: &Value| match &live["spec"]["tls"] {
        Value::Null => !kind.tls_state(live).clients_use_tls(),
        tls => tls["clients"] == "Plaintext",
    };
    let mut patch = Value::Null;
    if omits("auth") && spec["acl"].is_null() && live.is_none_or(is_anonymous) {
        patch["spec"]["auth"] = json!({ "anonymous": true });
    }
    if omits("tls") && live.is_none_or(is_plaintext) {
        patch["spec"]["tls"] = json!({ "clients": "Plaintext" });
    }
    patch.is_object().then_some(patch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admission::desired_object;
    use crate::resources::resource_types;

    fn manifest(kind: &str, spec: Value) -> Value {
        json!({ "apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": { "name": "a" }, "spec": spec })
    }

    fn defaulted(manifest: &Value, live: Option<&Value>) -> Value {
        let resource_type = resource_types().of_object(manifest).unwrap();
        with_insecure_defaults(resource_type, manifest, live)
    }

    fn open() -> Value {
        json!({ "auth": { "anonymous": true }, "tls": { "clients": "Plaintext" } })
    }

    #[test]
    fn only_omitted_blocks_that_the_kind_has_are_written() {
        let plaintext = json!({ "clients": "Plaintext" });
        let stated = json!({ "auth": {}, "tls": {} });
        let acl = json!({ "secretName": "users" });
        for (kind, spec, expected) in [
            ("RaftCluster", json!({}), open()),
            ("CommitLog", json!({ "auth": null }), open()),
            ("RaftCluster", stated.clone(), stated),
            ("RaftCluster", Value::Null, Value::Null),
            ("JobQueue", json!({}), json!({ "tls": plaintext })),
            (
                "Cache",
                json!({ "acl": acl }),
                json!({ "acl": acl, "tls": plaintext }),
            ),
            ("WebApp", json!({}), json!({})),
        ] {
            assert_eq!(
                defaulted(&manifest(kind, spec), None)["spec"],
                expected,
                "{kind}"
            );
        }
    }

    #[test]
    fn an_existing_resource_is_never_opened() {
        let shortest = manifest("RaftCluster", json!({}));
        let own = json!({ "auth": { "secretName": "a" }, "tls": { "issuer": "Operator" } });
        for (created, expected) in [(json!({}), json!({})), (own, json!({})), (open(), open())] {
            let created = manifest("RaftCluster", created);
            let live = desired_object(resource_types(), &created, None).unwrap();
            assert_eq!(defaulted(&shortest, Some(&live))["spec"], expected);
        }
    }
}
