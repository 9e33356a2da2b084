//! How a recreated resource adopts the PersistentVolumeClaims that an earlier resource of the same name left.
//!
//! The operator annotates the claims with their new owner and their cluster ID, and then starts a pod on each. The members
//! keep their identities and their raft configuration, so the rest is an ordinary restart of the whole cluster.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::claims::patch_claim;
use super::observed_members::Member;
use super::step::{Reason, Step};
use super::view::View;
use crate::GROUP_MARK;
use crate::common::claim_owner::{
    ADOPT_CLAIMS, ADOPTED_BY, CLUSTER_ID, PEER_ADDRESS, adopted_cluster_id, annotation, owner_of,
};
use crate::lost_status::is_marked;

/// Annotates the claims that the resource may adopt. No object is applied in that reconcile: it would carry the wrong cluster ID.
pub(super) fn adopt(view: &View<'_>) -> Option<Step> {
    if !view.pool.adopts_claims {
        return None;
    }
    let cluster_id = adoptable_cluster(view).ok()?;
    let claims: Vec<_> = leftover_claims(view)
        .filter(|claim| cluster_of(view, claim) == Some(cluster_id))
        .collect();
    let annotations = [
        (ADOPTED_BY, view.pool.owner.label_uid()),
        (CLUSTER_ID, cluster_id),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()));
    // Claims without a cluster ID come first. If the operator stops in between, they could not learn it from the others.
    let mut ordered = claims.clone();
    ordered.sort_by_key(|claim| annotation(claim, CLUSTER_ID).is_some());
    let actions = ordered
        .into_iter()
        .filter_map(|claim| patch_claim(view, claim, annotations.clone().into()));
    let message = format!(
        "adopting {} with the data of cluster {cluster_id}",
        names(claims.iter().copied())
    );
    Some(Step::attempt(Reason::ADOPTING, Ok(()), message, actions))
}

/// Starts a pod on every adopted claim at once, even beyond the spec's size: any of them may hold the only copy of some data.
/// The ordinary scale-in removes the extra members afterwards.
pub(super) fn start(view: &View<'_>) -> Option<Step> {
    view.pool.owner.adopted_cluster_id()?;
    let has_been_ready = view.old_status.is_some_and(|old| old.stable.is_some());
    let is_unstarted = view.replicas().map_or(!has_been_ready, |pods| pods == 0);
    let last = view
        .members
        .values()
        .rfind(|member| member.claim.is_some())?;
    let replicas = (last.ordinal + 1)
        .max(view.wanted())
        .min(view.max_replicas());
    if !is_unstarted || view.pods() > 0 || replicas == 0 {
        return None;
    }
    // A StatefulSet created before the adoption has a revision with the wrong cluster ID. Without pods, the new revision
    // becomes the current one and no rollout follows.
    let is_outdated = view.has_new_template || view.is_between_revisions();
    let (pool, message) = (view.pool.name.name, "starting pods on the adopted claims");
    let step = Step::waits(Reason::ADOPTING, message).partition(pool, 0);
    Some(step.replicas(pool, if is_outdated { 0 } else { replicas }))
}

/// The message of the `ForeignClaim` refusal for these claims.
pub(super) fn refusal_message(view: &View<'_>, claims: &[&str]) -> String {
    let adoption = match adoptable_cluster(view) {
        Ok(_) => format!("To adopt it, annotate this resource with {ADOPT_CLAIMS}=true"),
        Err(reason) => format!("{ADOPT_CLAIMS}=true cannot adopt it: {reason}"),
    };
    format!(
        "an earlier resource left its data in {}. {adoption}. To start without that data, delete the claims or give this \
         resource another name",
        claims.join(", ")
    )
}

/// The cluster whose claims can be adopted, or why there is none.
fn adoptable_cluster<'a>(view: &View<'a>) -> Result<&'a str, String> {
    let first = leftover_claims(view).next();
    let first = first.ok_or("Kubernetes is deleting the claims")?;
    if view.pool.storage.is_none() {
        return Err("this resource's mode uses no volumes. Create it in the earlier mode".into());
    }
    let own = view.members.values().filter_map(|member| member.claim);
    let own = names(own);
    let cluster_id = match own.is_empty() && view.pods() == 0 {
        true => cluster_of(view, first).ok_or("the claims name no earlier owner")?,
        false => view.pool.owner.cluster_id(),
    };
    let holds_cluster = |member: &&Member<'a>| {
        let claim = member
            .leftover_claim
            .filter(|claim| is_retained(view, claim));
        claim.is_some_and(|claim| cluster_of(view, claim) == Some(cluster_id))
    };
    let mut members = view.members.values().filter(holds_cluster).peekable();
    if members.peek().is_none() {
        return Err(format!(
            "this resource already has data of another cluster in {own}. Delete the resource and those claims, then create \
             it with the annotation"
        ));
    }
    members.try_for_each(|member| check_peer_address(view, member))?;
    let missing = &view.pool.missing_for_old_claims;
    if !missing.is_empty() && !leftover_claims(view).any(|claim| is_marked(&claim.metadata)) {
        return Err(format!(
            "its members ran with the defaults of a release before 0.7.0, and {}",
            missing.join("; ")
        ));
    }
    Ok(cluster_id)
}

/// A voter must come back at the address in its raft configuration. A copy in another namespace would connect to the members
/// of the original, under identities that they trust.
fn check_peer_address(view: &View<'_>, member: &Member<'_>) -> Result<(), String> {
    let recorded = |key| {
        member
            .leftover_claim
            .and_then(|claim| annotation(claim, key))
    };
    let pod = view.pod_name(member.ordinal);
    let address = view.pool.peer_address(view.env, &pod);
    match (address, recorded(PEER_ADDRESS)) {
        (None, _) if recorded(GROUP_MARK).is_some() => Err(format!(
            "{pod} was one of several members, and this resource has a single one. Set the earlier size: {} claims are left",
            leftover_claims(view).count()
        )),
        (Some(address), Some(earlier)) if address != earlier => Err(format!(
            "the members know {pod} as {earlier}, not as {address}. Restore it under the earlier namespace and cluster domain"
        )),
        _ => Ok(()),
    }
}

/// The retained claims of earlier resources, by ordinal.
fn leftover_claims<'a>(view: &View<'a>) -> impl Iterator<Item = &'a PersistentVolumeClaim> {
    let members = view.members.values();
    let claims = members.filter_map(|member| member.leftover_claim);
    claims.filter(|claim| is_retained(view, claim))
}

/// Whether the claim of an earlier resource stays. The garbage collector deletes one with an owner reference to the earlier
/// resource.
fn is_retained(view: &View<'_>, claim: &PersistentVolumeClaim) -> bool {
    let mut owners = claim.metadata.owner_references.iter().flatten();
    claim.metadata.deletion_timestamp.is_none()
        && !owners.any(|owner| owner.kind == view.pool.owner.kind())
}

/// The ID of the cluster whose data the claim of an earlier resource holds.
fn cluster_of<'a>(view: &View<'a>, claim: &'a PersistentVolumeClaim) -> Option<&'a str> {
    let owner = owner_of(claim)?;
    Some(adopted_cluster_id(leftover_claims(view), owner).unwrap_or(owner))
}

fn names<'a>(claims: impl Iterator<Item = &'a PersistentVolumeClaim>) -> String {
    let names = claims.filter_map(|claim| claim.metadata.name.as_deref());
    names.collect::<Vec<_>>().join(", ")
}
