//! Repair actions, and replacement of pods that the StatefulSet controller does not replace.

use super::census::Member;
use super::crew::Crew;
use super::predicates::may_replace;
use super::step::{Reason, Step};
use crate::Action;

/// Replaces the pod if it [`is_stranded`].
pub fn left_behind<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Step {
    if !is_left_behind(crew, member) {
        return Step::default();
    }
    let pod = crew.view().pod_name(member.ordinal);
    let words = format!("replacing {pod}, which is unhealthy at an abandoned revision");
    Step::attempt(
        Reason::REPAIRING,
        may_replace(crew, member),
        words,
        restart(member),
    )
}

/// Whether a pod is unhealthy at an abandoned revision, after a broken upgrade was reverted or superseded. The StatefulSet
/// controller ignores it below the partition. Above the partition, the rollout reaches it.
pub fn is_left_behind<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> bool {
    let view = crew.view();
    let known = member.revision().is_some() && view.current_revision().is_some();
    known
        && member.ordinal < view.partition()
        && member.revision() != view.current_revision()
        && !member.is_terminating()
        && !crew.is_healthy(member)
}

/// Runs one repair at a time. A refused repair does not block the others, because it may be waiting for one of them.
pub fn one_by_one<'m, 'a: 'm>(
    members: impl Iterator<Item = &'m Member<'a>>,
    repair: impl Fn(&Member<'a>) -> Step,
) -> Step {
    let mut wanted = Step::default();
    for member in members {
        wanted = wanted.and(repair(member));
        if !wanted.actions.is_empty() {
            break;
        }
    }
    wanted
}

/// Deletes the claim, then the pod. The claim's finalizer waits for the pod, and the next pod waits for a new claim.
pub fn wipe(member: &Member<'_>) -> Vec<Action> {
    let claim = member
        .claim
        .filter(|claim| claim.metadata.deletion_timestamp.is_none());
    let claim = claim.and_then(|claim| {
        Some(Action::DeleteClaim {
            name: claim.metadata.name.clone()?,
            uid: claim.metadata.uid.clone()?,
        })
    });
    claim.into_iter().chain(restart(member)).collect()
}

/// Deletes the pod, which its StatefulSet recreates.
pub fn restart(member: &Member<'_>) -> Option<Action> {
    let pod = member.pod.filter(|_| !member.is_terminating())?;
    Some(Action::DeletePod {
        name: pod.metadata.name.clone()?,
        uid: pod.metadata.uid.clone()?,
    })
}
