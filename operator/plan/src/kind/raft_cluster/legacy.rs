//! The operator's support for RaftClusters created by the first release, whose object names lack the `-rcl` suffix (`demo`, not
//! `demo-rcl`).
//!
//! Such a cluster keeps its names for life. They are in its claims, in the peer addresses of its raft configuration, in its
//! certificates and in its clients' settings. Kubernetes cannot rename a claim, and a move would have
//! to copy the data, so reading these names is the smaller and safer way.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use quorate_api::RaftCluster;
use serde_json::{Value, json};

use super::constants::{NAMES, POOL};
use crate::common::claim_owner::{annotation, owner_of};
use crate::common::names::{ordinal, set_name};
use crate::pool::{KindNames, VOLUME};
use crate::{GROUP_MARK, StoredObjects};

const LEGACY_NAMES: KindNames = KindNames { tag: "", ..NAMES };

/// Whether the status says that the first release created it.
fn is_legacy(resource: &RaftCluster) -> bool {
    let status = resource.status.as_ref();
    status.is_some_and(|status| status.legacy_names)
}

/// The names of its objects.
pub(super) fn names_of(resource: &RaftCluster) -> KindNames {
    if is_legacy(resource) {
        LEGACY_NAMES
    } else {
        NAMES
    }
}

/// Sets `status.legacyNames` if the resource has a StatefulSet or claims without the tag. The objects decide, so a lost
/// status loses nothing.
pub(super) fn detect(resource: &mut Value, objects: StoredObjects<'_>) {
    let name = resource["metadata"]["name"].as_str().unwrap_or_default();
    let uid = crate::label_uid(resource);
    let untagged = set_name(name, LEGACY_NAMES, POOL);
    let has_untagged = objects.stateful_sets.contains_key(&untagged)
        || claims_of(objects, &untagged, uid).next().is_some();
    if has_untagged && !has_tagged_group(objects, name, uid)
        || has_only_retained(objects, name, uid)
    {
        resource["status"]["legacyNames"] = json!(true);
    }
}

/// Whether the only data is in untagged claims, as a deleted legacy cluster of this name leaves them, perhaps beside its empty
/// duplicates. With legacy names the new resource reports or adopts them; with tagged names it would start empty beside them.
fn has_only_retained(objects: StoredObjects<'_>, name: &str, uid: &str) -> bool {
    let prefix = format!("{VOLUME}-{}", set_name(name, LEGACY_NAMES, POOL));
    let claims = objects.claims.iter();
    let (untagged, tagged): (Vec<_>, Vec<_>) =
        claims.partition(|(name, _)| ordinal(&prefix, name).is_some());
    let is_duplicate = |claim: &PersistentVolumeClaim| {
        owner_of(claim) != Some(uid) && annotation(claim, GROUP_MARK).is_none()
    };
    objects.stateful_sets.is_empty()
        && !untagged.is_empty()
        && tagged.into_iter().all(|(_, claim)| is_duplicate(claim))
}

/// Whether a member with a tagged name founded or joined the group: then the data is there.
fn has_tagged_group(objects: StoredObjects<'_>, name: &str, uid: &str) -> bool {
    claims_of(objects, &set_name(name, NAMES, POOL), uid).any(|claim| {
        let annotations = claim.metadata.annotations.as_ref();
        annotations.is_some_and(|annotations| annotations.contains_key(GROUP_MARK))
    })
}

/// The claims of a StatefulSet of this name that the resource with this UID owns.
fn claims_of<'a>(
    objects: StoredObjects<'a>,
    set: &str,
    uid: &'a str,
) -> impl Iterator<Item = &'a PersistentVolumeClaim> + use<'a> {
    let prefix = format!("{VOLUME}-{set}");
    objects.claims.iter().filter_map(move |(name, claim)| {
        (owner_of(claim)? == uid && ordinal(&prefix, name).is_some()).then_some(claim)
    })
}

#[cfg(test)]
mod tests {
    use super::super::RaftClusters;
    use super::*;
    use crate::OWNER_UID;
    use crate::{Desired, Env, Observed, Stage};

    const UID: &str = "resource";

    /// StatefulSets, and claims with their owner's UID and whether their member is in the group.
    fn observed(sets: &[&str], claims: &[(&str, &str, bool)]) -> Observed {
        fn object<T: serde::de::DeserializeOwned>(name: &str, mut metadata: Value) -> (String, T) {
            metadata["name"] = json!(name);
            metadata["uid"] = json!(format!("uid-{name}"));
            let object = serde_json::from_value(json!({ "metadata": metadata }));
            (name.to_owned(), object.unwrap())
        }
        let claims = claims.iter().map(|(name, owner, in_group)| {
            let annotations = in_group.then(|| json!({ GROUP_MARK: "1" }));
            let metadata = json!({ "labels": { OWNER_UID: owner }, "annotations": annotations });
            object(name, metadata)
        });
        Observed {
            stateful_sets: sets.iter().map(|set| object(set, json!({}))).collect(),
            claims: claims.collect(),
            ..Observed::default()
        }
    }

    fn migrated(observed: &Observed) -> RaftCluster {
        let mut resource = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RaftCluster",
            "metadata": { "name": "demo", "namespace": "default", "uid": UID }, "spec": {},
        });
        let objects = StoredObjects {
            stateful_sets: &observed.stateful_sets,
            claims: &observed.claims,
        };
        detect(&mut resource, objects);
        serde_json::from_value(resource).unwrap()
    }

    #[test]
    fn a_cluster_is_legacy_if_its_data_has_untagged_names() {
        let (old, new) = ("data-demo-0", "data-demo-rcl-0");
        for (sets, claims, expected) in [
            (&[][..], &[][..], false),
            (&["demo-rcl"], &[(new, UID, true)], false),
            (&["demo"], &[], true),
            (&[], &[(old, UID, true)], true),
            (&[], &[(old, "a deleted resource", true)], true),
            (&["demo-rcl"], &[(old, "a deleted resource", true)], false),
            (&[], &[(old, "deleted", true), (new, UID, false)], false),
            (&[], &[(old, "gone", true), (new, "gone", false)], true),
            (&[], &[(old, "gone", true), (new, "gone", true)], false),
            (&["demo-rcl"], &[(old, UID, true), (new, UID, false)], true),
            (&["demo"], &[(old, UID, false), (new, UID, true)], false),
        ] {
            let resource = migrated(&observed(sets, claims));
            assert_eq!(is_legacy(&resource), expected, "{sets:?} {claims:?}");
        }
    }

    #[test]
    fn a_legacy_cluster_keeps_its_names() {
        let env = Env {
            cluster_domain: "cluster.local".into(),
            default_image: "member:1".into(),
            is_ipv6: false,
            operator_namespace: None,
            platform: crate::Platform::Kubernetes,
        };
        let resource = migrated(&observed(&["demo"], &[]));
        let desired = Desired::<RaftClusters>::of(resource, &env).unwrap();
        let pools = std::collections::BTreeMap::new();
        let objects: Vec<_> = desired.build(&Stage { pools }).into_iter().collect();
        let names: std::collections::BTreeSet<_> = objects.iter().map(|it| it.name()).collect();
        assert_eq!(
            names,
            ["demo", "demo-client", "demo-config", "demo-peers"].into()
        );
        let text = serde_json::to_string(&objects).unwrap();
        assert!(!text.contains("-rcl"));
        assert!(text.contains(r#"allowedHosts: \"demo-client,"#));
    }
}
