//! The annotations that record which resource owns a PersistentVolumeClaim, and which cluster's data it holds.
//!
//! Members write the cluster ID to their disks and refuse a disk or a peer with another one. It is the UID of the resource that
//! created the data, and only a rebuild changes it: a resource that adopts claims takes over their cluster ID.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::Value;

use super::owner::{OWNER_UID, label_uid};

/// Annotation of a resource: `true` lets it adopt the claims and the orphaned objects that an
/// earlier resource of the same name left.
pub const ADOPT_CLAIMS: &str = "quorate.dev/adopt-claims";

/// Annotation of a claim: the UID of the resource that adopted it last. It overrides the label [`OWNER_UID`].
pub(crate) const ADOPTED_BY: &str = "quorate.dev/adopted-by";

/// Annotation of a claim: the cluster ID, if that is not the UID of the claim's owner.
pub(crate) const CLUSTER_ID: &str = "quorate.dev/cluster-id";

/// Annotation of a voter's claim: its address in the raft configuration. The address includes the namespace and the cluster
/// domain, so the data can be adopted only where both are the same.
pub(crate) const PEER_ADDRESS: &str = "quorate.dev/peer-address";

/// The value of a claim's annotation.
pub(crate) fn annotation<'a>(claim: &'a PersistentVolumeClaim, key: &str) -> Option<&'a str> {
    let annotations = claim.metadata.annotations.as_ref()?;
    annotations.get(key).map(String::as_str)
}

/// The UID of the resource that owns a claim.
pub(crate) fn owner_of(claim: &PersistentVolumeClaim) -> Option<&str> {
    let creator = || claim.metadata.labels.as_ref()?.get(OWNER_UID);
    annotation(claim, ADOPTED_BY).or_else(|| creator().map(String::as_str))
}

/// The cluster ID that the resource with this UID adopted. Any of its claims decides, because a new claim is annotated only
/// after its pod has started.
pub(crate) fn adopted_cluster_id<'a>(
    claims: impl IntoIterator<Item = &'a PersistentVolumeClaim>,
    uid: &str,
) -> Option<&'a str> {
    claims
        .into_iter()
        .filter(|claim| owner_of(claim) == Some(uid))
        .find_map(|claim| annotation(claim, CLUSTER_ID))
}

/// Derives `status.adoptedUid` and `status.adoptedClusterId` from the resource's objects, so that a
/// lost status loses neither.
pub(crate) fn restore_adoption(
    resource: &mut Value,
    sets: &BTreeMap<String, StatefulSet>,
    claims: &BTreeMap<String, PersistentVolumeClaim>,
) {
    // Unlike a pod template, a claim template cannot be edited.
    let templates = sets
        .values()
        .filter_map(|set| set.spec.as_ref()?.volume_claim_templates.as_ref());
    if let Some(uid) = templates.flatten().find_map(owner_of)
        && uid != label_uid(resource)
    {
        resource["status"]["adoptedUid"] = uid.into();
    }
    let status = &resource["status"];
    let id = adopted_cluster_id(claims.values(), label_uid(resource))
        .or(status["adoptedClusterId"].as_str())
        .or(status["adoptedUid"].as_str());
    if let Some(id) = id.map(Value::from) {
        resource["status"]["adoptedClusterId"] = id;
    }
}
