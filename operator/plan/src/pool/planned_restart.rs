//! Recognizes an outage that the operator's own restart causes, as that of a sole member does.
//!
//! Such an outage is no cause for `Degraded`. It stops being planned when a new pod is overdue or
//! comes back empty, and the deadline of the wait covers a pod that is never created.

use quorate_api::{ConditionType, condition};
use quorate_wire::MemberState;

use super::availability::is_starting;
use super::member_set::MemberSet;
use super::observed_members::Member;
use super::rollout;
use super::step::{Reason, Step};
use super::view::View;
use crate::WaitLimit;

/// Whether a planned restart explains an outage that would otherwise be `Degraded`.
pub(super) fn explains_outage(member_sets: &[&dyn MemberSet<'_>], step: &Step) -> bool {
    // A paused resource or rollout restarts nothing, and its wait has no deadline.
    let is_paused = step.wait_limit == WaitLimit::Intended;
    let is_explained = |member_set: &&dyn MemberSet<'_>| {
        let view = member_set.view();
        let outage = member_set.outage();
        outage.is_some_and(|it| it.degraded_message.is_some())
            && is_replacing_pods(view)
            && lacks_only_restarting_members(view)
    };
    !is_paused && member_sets.iter().any(is_explained)
}

/// The revisions no longer differ once a revert or a restart of all members has deleted the pods,
/// so the stored conditions count too.
fn is_replacing_pods(view: &View<'_>) -> bool {
    let was_upgrading = |type_| {
        let stored = view
            .old_status
            .and_then(|old| condition(&old.conditions, type_));
        stored.is_some_and(|it| it.reason == Reason::UPGRADING.name())
    };
    !view.pool.is_held
        && (view.is_between_revisions()
            || was_upgrading(ConditionType::Progressing)
            || was_upgrading(ConditionType::Ready))
}

/// A larger group keeps its quorum through the restart of one member.
fn lacks_only_restarting_members(view: &View<'_>) -> bool {
    let size = view.replicas().unwrap_or(view.wanted());
    let members = (0..size).map(|ordinal| view.member(ordinal));
    let others: Vec<_> = members.filter(|it| !is_restarting(view, it)).collect();
    match others.as_slice() {
        [] => size > 0,
        [other] => size == 2 && other.state() == Some(MemberState::Running),
        _ => false,
    }
}

fn is_restarting(view: &View<'_>, member: &Member<'_>) -> bool {
    // The member's status may be older than its pod's readiness.
    let has_just_started = member.is_ready()
        && member
            .age(view.now)
            .is_some_and(|it| it <= rollout::START_TIMEOUT);
    (is_starting(view, member) || has_just_started) && member.state() != Some(MemberState::Empty)
}
