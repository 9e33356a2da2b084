//! Recognizes the StatefulSets and claims of a release before 0.7.0, beside a resource that was
//! restored without the status that recorded its spec.
//!
//! The operator marks these objects with [`DEFAULTS`] once it has applied a spec by today's
//! defaults. Beside an unmarked StatefulSet, the record is rebuilt, so that the resource is
//! [held](crate::hold) like any other. Unmarked claims do not show how their members ran, so they
//! are adopted only once the manifest states the fields whose defaults have changed.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Volume;
use kube::core::ObjectMeta;
use quorate_api::Revisions;
use serde_json::{Value, json};

use crate::common::auth::{CLIENT_CA_VOLUME, PASSWORD_VOLUME, USERS_VOLUME};
use crate::common::owner::IMAGE;
use crate::{AnyKind, Invalid, impact};

/// Annotation of a StatefulSet or a claim: the release by whose defaults its spec was read.
pub(crate) const DEFAULTS: (&str, &str) = ("quorate.dev/defaults", "0.7");

/// The volumes with which members check clients, and the field of `auth` that names each one's Secret.
const AUTH_VOLUMES: [(&str, &str); 3] = [
    (PASSWORD_VOLUME, "secretName"),
    (USERS_VOLUME, "usersSecretName"),
    (CLIENT_CA_VOLUME, "clientCaSecretName"),
];

pub(crate) fn is_marked(metadata: &ObjectMeta) -> bool {
    let annotations = metadata.annotations.as_ref();
    annotations.is_some_and(|it| it.contains_key(DEFAULTS.0))
}

/// Records what unmarked StatefulSets run, in the form of 0.6.0, unless the resource has been Ready.
pub(crate) fn restore_record(resource: &mut Value, sets: &[&StatefulSet]) {
    let is_old = !sets.is_empty() && !sets.iter().any(|set| is_marked(&set.metadata));
    if !is_old || !resource["status"]["stable"].is_null() || !resource["spec"].is_object() {
        return;
    }
    let templates = sets
        .iter()
        .filter_map(|set| Some(&set.spec.as_ref()?.template));
    let pods = templates.clone().filter_map(|it| it.spec.as_ref());
    let volumes: Vec<_> = pods.flat_map(|pod| pod.volumes.iter().flatten()).collect();
    let mut spec = resource["spec"].clone();
    let (auth, tls) = (auth(&spec["auth"], &volumes), tls(&spec["tls"], &volumes));
    replace(&mut spec, "auth", auth);
    replace(&mut spec, "tls", tls);

    let has_served = sets.iter().any(|set| {
        let status = set.status.as_ref();
        status.and_then(|it| it.ready_replicas) > Some(0)
    });
    let mut images =
        templates.filter_map(|it| it.metadata.as_ref()?.annotations.as_ref()?.get(IMAGE));
    let status = &mut resource["status"];
    // Whatever a reconcile recorded before it adopted the StatefulSets has never run.
    replace(Revisions::json_mut(status), "appliedSpec", None);
    replace(status, "tls", None);
    match images.next().filter(|_| has_served) {
        Some(image) => {
            status["stable"] = json!({ "image": image });
            Revisions::json_mut(status)["stableSpec"] = json!(spec.to_string());
        }
        None => Revisions::json_mut(status)["appliedSpec"] = json!(spec.to_string()),
    }
}

/// The members' `auth`. The manifest may have gained or lost that block since they started.
fn auth(written: &Value, volumes: &[&Volume]) -> Option<Value> {
    AUTH_VOLUMES.iter().find_map(|(name, field)| {
        let volume = volumes.iter().find(|it| it.name == *name)?;
        let secret = volume.secret.as_ref()?.secret_name.as_ref()?;
        Some(if written[field] == **secret {
            written.clone()
        } else {
            json!({ *field: secret })
        })
    })
}

/// The members' `tls`, likewise.
fn tls(written: &Value, volumes: &[&Volume]) -> Option<Value> {
    let volume = volumes.iter().find(|it| it.name == "tls")?;
    let mut tls = written.clone();
    replace(&mut tls, "clients", None);
    let issuers = ["secretName", "issuer", "certManager"];
    if issuers.iter().any(|field| !tls[field].is_null()) {
        return Some(tls);
    }
    // Only some keys of the operator's own Secret are mounted.
    let own = volume.secret.as_ref().filter(|it| it.items.is_none());
    Some(match own {
        Some(secret) => json!({ "secretName": secret.secret_name }),
        None => json!({ "issuer": "Operator" }),
    })
}

fn replace(object: &mut Value, field: &str, value: Option<Value>) {
    if let Some(fields) = object.as_object_mut() {
        match value {
            Some(value) => fields.insert(field.into(), value),
            None => fields.remove(field),
        };
    }
}

/// The consents that the manifest lacks, if 0.6.0 ran it before.
pub(crate) fn missing_consents(kind: &dyn AnyKind, resource: &Value) -> Vec<Invalid> {
    let mut old = resource.clone();
    replace(&mut old, "status", None);
    if let Some(tls) = old.pointer_mut("/spec/tls") {
        replace(tls, "clients", None);
    }
    kind.convert_recorded_spec(&mut old["spec"]);
    impact::missing_consents(&kind.impacts(&old, resource), resource)
}
