//! Deletes the objects of a managed certificate that members no longer use. A later issuer may get
//! the same names, and must not find this one's key there.

use serde_json::Value;

use crate::pool::build::CERTIFICATE_COMPONENT;
use crate::{Action, DependencyReader, Pool};

/// The deletions that remain before the standby side can be forgotten.
pub(super) fn deletions(pool: &Pool, reader: &mut DependencyReader<'_>) -> Vec<Action> {
    let state = &pool.tls_state;
    let Some(old) = state
        .standby_certificate()
        .filter(|it| it.is_managed() && state.is_last_phase())
    else {
        return Vec::new();
    };
    let is_owned =
        |object: &&Value| object["metadata"]["ownerReferences"][0]["uid"] == pool.owner.uid();
    let has_cert_manager = old.spec.cert_manager.is_some();
    let certificate = has_cert_manager
        .then(|| reader.get("certificates", &old.secret))
        .flatten();
    // cert-manager gives its Secret no owner.
    let is_issued = |secret: &Value| {
        has_cert_manager
            && certificate.as_ref().is_none_or(is_owned)
            && secret["metadata"]["annotations"]["cert-manager.io/certificate-name"] == old.secret
    };
    let is_generated = |secret: &Value| {
        let metadata = serde::Deserialize::deserialize(&secret["metadata"]);
        metadata.is_ok_and(|it| pool.owner.has_generated(&it, CERTIFICATE_COMPONENT))
    };
    let secret = reader.get("secrets", &old.secret);
    let published = reader.get("configmaps", &format!("{}-ca", state.base));
    let published = published.filter(|_| state.published_ca().is_none());
    let objects = [
        (
            "cert-manager.io/v1",
            "Certificate",
            certificate.filter(is_owned),
        ),
        (
            "v1",
            "Secret",
            secret.filter(|it| is_generated(it) || is_issued(it)),
        ),
        ("v1", "ConfigMap", published.filter(is_owned)),
    ];
    let deletions = objects
        .into_iter()
        .filter_map(|(api_version, kind, object)| {
            let metadata = &object?["metadata"];
            Some(Action::DeleteObject {
                api_version: api_version.into(),
                kind,
                name: metadata["name"].as_str()?.into(),
                uid: metadata["uid"].as_str()?.into(),
            })
        });
    deletions.collect()
}
