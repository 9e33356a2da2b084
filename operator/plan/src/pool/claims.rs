//! The operator's changes to PersistentVolumeClaims: labels, annotations ("marks"), owner references and deletion after scale-in.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use quorate_api::RetentionPolicy;

use super::member_set::MemberSet;
use super::observed_members::Member;
use super::step::{Reason, Step};
use super::view::View;
use crate::common::claim_owner::{CLUSTER_ID, annotation};
use crate::common::inherited;
use crate::lost_status::{DEFAULTS, is_marked};
use crate::planted::planted;
use crate::{Action, MetadataPatch, Platform};

/// Annotations that keep Argo CD from deleting a retained claim. With label tracking, it takes an
/// object without an owner for part of the Application that `app.kubernetes.io/instance` names.
pub(crate) const PRUNE_PROTECTION: [(&str, &str); 2] = [
    (
        "argocd.argoproj.io/sync-options",
        "Prune=false,Delete=false",
    ),
    ("argocd.argoproj.io/compare-options", "IgnoreExtraneous"),
];

/// The value of an annotation on a member's claim.
pub fn get<'a>(member: &Member<'a>, mark: &str) -> Option<&'a str> {
    annotation(member.claim?, mark)
}

/// Annotates a claim and sets its owner reference by the retention policy. `None` if nothing would change.
pub fn patch_claim(
    view: &View<'_>,
    claim: &PersistentVolumeClaim,
    mut annotations: BTreeMap<String, String>,
) -> Option<Action> {
    let storage = view.pool.storage.as_ref()?;
    if let Some(id) = view.pool.owner.adopted_cluster_id() {
        let entry = annotations.entry(CLUSTER_ID.to_owned());
        entry.or_insert_with(|| id.to_owned());
    }
    if !view.pool.is_held || is_marked(&claim.metadata) {
        annotations.insert(DEFAULTS.0.into(), DEFAULTS.1.into());
    }
    let owned = storage.retention.when_deleted == RetentionPolicy::Delete;
    if !owned && view.env.platform != Platform::Local {
        for (key, value) in PRUNE_PROTECTION {
            // A value that the user set stays. Ours is repeated, or a server-side apply would drop it.
            if annotation(claim, key).is_none_or(|current| current == value) {
                annotations.insert(key.to_owned(), value.to_owned());
            }
        }
    }
    let old = claim.metadata.annotations.as_ref();
    let exists = |(key, value): (&String, &String)| old.and_then(|old| old.get(key)) == Some(value);
    let uid = view.pool.owner.uid();
    let was_owned = claim
        .metadata
        .owner_references
        .iter()
        .flatten()
        .any(|owner| owner.uid == uid);
    if annotations.iter().all(exists) && owned == was_owned
        || claim.metadata.deletion_timestamp.is_some()
    {
        return None;
    }
    Some(Action::MarkClaim {
        name: claim.metadata.name.clone()?,
        uid: claim.metadata.uid.clone()?,
        annotations,
        owned,
    })
}

/// Records an identity in an annotation of a member's claim, unless it is there already.
pub fn annotate(view: &View<'_>, member: &Member<'_>, key: &str, id: &str) -> Option<Action> {
    let annotations = [(key.to_owned(), id.to_owned())].into();
    patch_claim(view, member.claim?, annotations)
}

/// Updates the labels and annotations of every claim.
pub fn update<'a>(
    view: &View<'a>,
    marks: impl Fn(&Member<'a>) -> BTreeMap<String, String>,
) -> Step {
    let claimed = view.members.values();
    let claimed = claimed.filter_map(|member| Some((member, member.claim?)));
    // The labels come first, because a policy may refuse every other change of a claim without them.
    Step::with_actions(claimed.flat_map(|(member, claim)| {
        let marked = patch_claim(view, claim, marks(member));
        label_claim(view, claim).into_iter().chain(marked)
    }))
}

fn label_claim(view: &View<'_>, claim: &PersistentVolumeClaim) -> Option<Action> {
    let live = Some(&claim.metadata).filter(|it| it.deletion_timestamp.is_none())?;
    let wanted = inherited::metadata(&view.pool.owner.inherited);
    Some(Action::LabelClaim {
        patch: MetadataPatch::between(live, &wanted)?,
        name: live.name.clone()?,
        uid: live.uid.clone()?,
    })
}

/// Deletes the claims of scaled-in members if the retention policy says so, once neither the spec, the group nor the
/// StatefulSet includes the ordinal, and its data has moved.
pub fn release(member_set: &dyn MemberSet<'_>) -> Step {
    let view = member_set.view();
    let storage = view.pool.storage.as_ref();
    let deletes = storage.is_some_and(|s| s.retention.when_scaled == RetentionPolicy::Delete);
    let floor = member_set.min_replicas();
    let settled = view
        .replicas()
        .filter(|replicas| *replicas == view.base_stage(floor).replicas);
    let Some(replicas) = settled.filter(|_| deletes && member_set.outage().is_none()) else {
        return Step::default();
    };
    // The StatefulSet may have been scaled or recreated by hand, so its size proves no drain.
    let mut drained_from = view.pool.drained_from;
    if planted!(DeletesUndrainedClaim) {
        drained_from = Some(0);
    }
    let Some(drained_from) = drained_from else {
        return Step::default();
    };
    let first = replicas.max(floor).max(view.wanted()).max(drained_from);
    let gone = view.members.range(first..);
    let released = gone.filter_map(|(ordinal, member)| {
        let claim = member.claim.filter(|_| member.pod.is_none())?;
        if claim.metadata.deletion_timestamp.is_some() {
            return None;
        }
        let action = Action::DeleteClaim {
            name: claim.metadata.name.clone()?,
            uid: claim.metadata.uid.clone()?,
        };
        let pod = view.pod_name(*ordinal);
        let message =
            format!("{pod} was scaled in: its volume is deleted, as spec.storage.retention says");
        Some(Step::with_actions([action]).and(Step::event(Reason::SCALING, message)))
    });
    released.fold(Step::default(), Step::and)
}
