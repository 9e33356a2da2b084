//! Claims that were deleted under a running member. Kubernetes keeps such a claim only as long as
//! the pod, so a restart of that member is a wipe.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::data_risks::with_consent_hint;
use super::observed_members::Member;
use super::step::{Reason, ReasonMessage, RefusalMessage, refuse};
use super::view::View;
use crate::Refusal;

/// The member's claim, if only its pod keeps it. A pod without a node keeps none.
pub(super) fn deleted_claim<'a>(member: &Member<'a>) -> Option<&'a PersistentVolumeClaim> {
    let pod = member.pod.filter(|_| !member.is_terminating())?;
    let mut conditions = pod
        .status
        .iter()
        .flat_map(|it| it.conditions.iter().flatten());
    let is_unscheduled = conditions.any(|it| it.type_ == "PodScheduled" && it.status == "False");
    member
        .claim
        .filter(|claim| claim.metadata.deletion_timestamp.is_some() && !is_unscheduled)
}

/// The cause for `Degraded`, with every such claim.
pub(super) fn degradation(view: &View<'_>) -> Option<ReasonMessage> {
    let found = view.members.values().filter_map(|it| describe(view, it));
    let found = found.reduce(|first, next| format!("{first}; {next}"))?;
    let message = format!(
        "{found}. To keep the data, take a backup or set the volume's reclaim policy to Retain \
         before the pod restarts"
    );
    Some((Reason::CLAIM_DELETED, message))
}

/// Checks that a restart keeps the member's volume, that `has_other_copy`, or that the user has
/// accepted the loss.
pub(crate) fn may_restart(
    view: &View<'_>,
    member: &Member<'_>,
    has_other_copy: impl FnOnce() -> bool,
) -> Result<(), RefusalMessage> {
    match describe(view, member) {
        Some(cause) if !view.pool.ignores_blockers && !has_other_copy() => {
            let message = format!("{cause}, and it may hold the only copy of its data");
            refuse(Refusal::RestartBlocked, with_consent_hint(&message))
        }
        _ => Ok(()),
    }
}

fn describe(view: &View<'_>, member: &Member<'_>) -> Option<String> {
    let claim = deleted_claim(member)?;
    let name = claim.metadata.name.as_deref()?;
    let volume = claim.spec.as_ref().and_then(|it| it.volume_name.as_deref());
    let volume = volume.map_or_else(String::new, |volume| format!(" {volume}"));
    let pod = view.pod_name(member.ordinal);
    Some(format!(
        "the claim {name} is being deleted, so {pod} loses its volume{volume} when it restarts"
    ))
}
