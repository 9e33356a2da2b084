//! The operator's rolling update, one pod at a time from the highest ordinal. The StatefulSet's `partition` limits which pods get
//! the new revision, even if a node dies. A leader first transfers leadership to the lowest ordinal, which restarts last.

use std::time::Duration;

use super::availability::is_starting;
use super::first_revision;
use super::member_set::{Disruption, MemberSet};
use super::observed_members::Member;
use super::predicates::may_restart;
use super::repair::restart;
use super::step::{Reason, RefusalMessage, Step};
use super::stuck;
use super::view::View;
use crate::Refusal;
use crate::planted::planted;
use crate::wait::LONG_TIMEOUT;

/// How long a new pod may take before the operator says that it does not start.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Restarts after which a canary counts as unhealthy. A node failure causes only one.
const MAX_RESTARTS: i32 = 3;

/// Whether any pod is not at the newest revision, or another template is about to be published.
pub fn is_needed(view: &View<'_>) -> bool {
    highest_outdated(view).is_some() || view.has_new_template
}

/// Raises the partition to revoke an unused restart permission, so that no member restarts while another phase is busy.
pub fn revoke_restart(view: &View<'_>) -> Step {
    // No member serves, and a pod that is being replaced would return at the abandoned revision.
    if view.partition() == 0 && first_revision::is_abandoned(view) {
        return Step::default();
    }
    let granted = highest_outdated(view).filter(|ordinal| *ordinal >= view.partition());
    match granted.filter(|_| !view.has_new_template) {
        Some(ordinal) => Step::default().partition(view.pool.name.name, ordinal + 1),
        None => Step::default(),
    }
}

/// Updates the next member once the previous one has recovered.
pub fn roll(member_set: &dyn MemberSet<'_>) -> Step {
    roll_with(member_set, &|_| Step::default())
}

/// [`roll`] with a phase for the member that may restart now, such as a drain. The restart waits
/// while that phase is busy.
pub fn roll_with(member_set: &dyn MemberSet<'_>, before_restart: &dyn Fn(i32) -> Step) -> Step {
    let view = member_set.view();
    if view.has_new_template {
        return Step::waits(
            Reason::UPGRADING,
            "applying the new revision without restarting pods yet",
        );
    }
    if view.replicas().is_none() {
        let has_run = view.lacks_set() || view.old_status.is_some_and(|old| old.stable.is_some());
        return match has_run {
            true => Step::waits(Reason::REPAIRING, "recreating the missing StatefulSet"),
            false => Step::waits(Reason::FORMING, "creating the StatefulSet"),
        };
    }
    if view.replicas() != Some(view.base_stage(member_set.min_replicas()).replicas) {
        return Step::waits(
            Reason::REPAIRING,
            "restoring the StatefulSet's replica count, which was changed outside the operator",
        );
    }
    match highest_outdated(view) {
        Some(_) if view.pool.is_held => revoke_restart(view),
        Some(ordinal) if updated(view, ordinal) >= max_updated(view) => hold(member_set, ordinal),
        Some(ordinal) => upgrade(member_set, ordinal, before_restart),
        None => settle(member_set),
    }
}

/// Whether a canary step limits the number of members at the new revision.
pub fn is_limited(view: &View<'_>) -> bool {
    max_updated(view) < i32::MAX
}

/// How many members may run the new revision now. With canary steps, zero until the rollout is
/// recorded in status.
fn max_updated(view: &View<'_>) -> i32 {
    let Some(plan) = view.rollout_plan().filter(|_| view.is_between_revisions()) else {
        return i32::MAX;
    };
    match plan.progress(view.old_status) {
        Some(progress) => plan
            .step(progress)
            .map_or(i32::MAX, |step| step.members - view.earlier_members),
        None if plan.spec.steps.is_empty() => i32::MAX,
        None => 0,
    }
}

/// The number of updated members, given the highest outdated ordinal.
fn updated(view: &View<'_>, outdated: i32) -> i32 {
    view.replicas().unwrap_or(0) - 1 - outdated
}

/// Whether at least `members` members, or all, run the newest revision, and the last one restarted has recovered.
pub fn has_reached(member_set: &dyn MemberSet<'_>, members: i32) -> bool {
    let view = member_set.view();
    match highest_outdated(view) {
        Some(ordinal) => {
            updated(view, ordinal) >= members && previous_is_back(member_set, ordinal).is_ok()
        }
        None => previous_is_back(member_set, -1).is_ok(),
    }
}

/// Holds the partition, and waits for the updated members.
fn hold(member_set: &dyn MemberSet<'_>, ordinal: i32) -> Step {
    let fence = Step::default().partition(member_set.view().pool.name.name, ordinal + 1);
    match previous_is_back(member_set, ordinal) {
        Ok(()) => fence,
        Err(refused) => {
            let stopped = mark_stalled(member_set, &refused);
            let waits = Step::attempt(Reason::UPGRADING, Err(refused), "", None);
            waits.and(stopped).and(fence)
        }
    }
}

/// Describes the first updated member that did not become healthy in time, or restarts repeatedly.
pub fn unhealthy_canary(member_set: &dyn MemberSet<'_>) -> Option<String> {
    let view = member_set.view();
    let mut stable = view
        .old_status
        .iter()
        .flat_map(|old| &old.internal.stable_templates);
    // The rollout changes only other pools, so a fault here is no reason to roll it back.
    if !view.is_between_revisions() && stable.any(|it| Some(it.as_str()) == view.template()) {
        return None;
    }
    view.members.values().rev().find_map(|member| {
        let why = match member.restarts() {
            _ if is_late(member_set, member) => failure_reason(member_set, member),
            restarts if restarts >= MAX_RESTARTS && view.is_updated(member) => {
                format!("it restarted {restarts} times")
            }
            _ => return None,
        };
        Some(format!("{}: {why}", view.pod_name(member.ordinal)))
    })
}

/// Why a member did not become healthy.
pub fn failure_reason<'a>(member_set: &dyn MemberSet<'a>, member: &Member<'a>) -> String {
    let view = member_set.view();
    let wrong = version_mismatch(view, member).map(|why| format!("it {why}"));
    let wrong = wrong.or_else(|| stuck::not_starting(view, member));
    let lacks = || {
        member
            .status_error
            .unwrap_or_else(|| member_set.unhealthy_reason(member))
    };
    wrong.unwrap_or_else(|| lacks().to_owned())
}

fn upgrade(
    member_set: &dyn MemberSet<'_>,
    ordinal: i32,
    before_restart: &dyn Fn(i32) -> Step,
) -> Step {
    let view = member_set.view();
    let (member, pool) = (view.member(ordinal), view.pool.name.name);
    let granted = ordinal >= view.partition();
    let allowed =
        previous_is_back(member_set, ordinal).and_then(|()| may_restart(member_set, &member));
    // Revokes the restart permission while the member cannot be spared.
    let fence = || Step::default().partition(pool, ordinal + 1);
    match allowed {
        Ok(()) => {
            let prepared = before_restart(ordinal);
            if prepared.is_busy() {
                return prepared.and(fence());
            }
            let pod = view.pod_name(ordinal);
            let restart_impact = member_set.restart_impact(&member);
            // The progress message is what `quorate plan` prints.
            let impact = restart_impact
                .as_ref()
                .map(|restart_impact| format!("; {restart_impact}"));
            let impact = impact.unwrap_or_default();
            let restart_impact = restart_impact.map(|restart_impact| {
                let message = format!("{pod} restarts: {restart_impact}");
                Step::event(Reason::UPGRADING, message)
            });
            // The controller does this too, but not while some other pod is not ready.
            let deletion = restart(&member).filter(|_| granted);
            prepared
                .and(Step::with_actions(deletion))
                .and(restart_impact.unwrap_or_default())
                .and(Step::waits(
                    Reason::UPGRADING,
                    match view.is_rolled_back() {
                        true => format!("rolling {pod} back to the stable revision{impact}"),
                        false => format!("updating {pod} to the new revision{impact}"),
                    },
                ))
                .partition(pool, ordinal)
        }
        Err(refused) => {
            if let Some(prepared) = member_set.prepare(&member, Disruption::Restart, &refused) {
                return prepared.and(fence());
            }
            let stopped = mark_stalled(member_set, &refused);
            let waits = Step::attempt(Reason::UPGRADING, Err(refused), "", None).and(stopped);
            if granted { waits.and(fence()) } else { waits }
        }
    }
}

/// Lowers the partition to 0 once every pod is updated, and waits for the last restarted member.
fn settle(member_set: &dyn MemberSet<'_>) -> Step {
    let view = member_set.view();
    let mut all = 0..view.replicas().unwrap_or(0);
    let step = if all.all(|ordinal| view.is_updated(&view.member(ordinal))) {
        Step::default().partition(view.pool.name.name, 0)
    } else {
        Step::default()
    };
    if !view.is_between_revisions() {
        return step;
    }
    match previous_is_back(member_set, -1) {
        Ok(()) => step,
        Err(refused) => {
            let stopped = mark_stalled(member_set, &refused);
            step.and(Step::attempt(Reason::UPGRADING, Err(refused), "", None))
                .and(stopped)
        }
    }
}

/// Checks that the members above this ordinal are updated and healthy.
fn previous_is_back(member_set: &dyn MemberSet<'_>, ordinal: i32) -> Result<(), RefusalMessage> {
    if planted!(UpgradesTwoAtOnce) {
        return Ok(());
    }
    let view = member_set.view();
    let above = ordinal + 1..view.replicas().unwrap_or(0);
    let stays = |ordinal: &i32| *ordinal < view.wanted() || member_set.is_configured(*ordinal);
    for member in above.filter(stays).map(|above| view.member(above)) {
        let pod = view.pod_name(member.ordinal);
        let wait = |message: String| Err((Refusal::PreviousNotReady, message));
        if member.status.is_none() || !view.is_updated(&member) {
            // Status requests fail during every restart, so their errors matter only once it is late.
            if is_starting(view, &member) || !is_overdue(view, &member) {
                return wait(format!("waiting for {pod} to restart"));
            }
            return wait(format!(
                "{pod} has not recovered from its restart: {}",
                member
                    .status_error
                    .unwrap_or("it has no pod at the new revision")
            ));
        }
        if let Some(why) = version_mismatch(view, &member) {
            return wait(format!("{pod} {why}"));
        }
        if !member_set.is_healthy(&member) && !member_set.waits_to_join(&member) {
            return wait(format!("{pod} is back, but not caught up"));
        }
    }
    Ok(())
}

/// Marks the rollout as stalled once a member has exceeded [`START_TIMEOUT`].
fn mark_stalled<'a>(member_set: &dyn MemberSet<'a>, refused: &RefusalMessage) -> Step {
    let view = member_set.view();
    let late = |member: &&Member<'a>| is_late(member_set, member);
    let stopped = view.members.values().rev().find(late);
    Step {
        stopped: stopped
            .filter(|_| refused.0 == Refusal::PreviousNotReady)
            .map(|member| (view.pool.name.name, member.ordinal)),
        ..Step::default()
    }
}

/// Whether an updated member is still unhealthy after [`START_TIMEOUT`].
fn is_late<'a>(member_set: &dyn MemberSet<'a>, member: &Member<'a>) -> bool {
    let view = member_set.view();
    let arrived = member_set.is_healthy(member) && version_mismatch(view, member).is_none();
    is_overdue(view, member) && view.is_updated(member) && !arrived
}

/// Whether every late member has served at the new revision, and still reports the right version.
pub(super) fn late_members_have_served(member_set: &dyn MemberSet<'_>) -> bool {
    let view = member_set.view();
    let mut late = view.members.values().filter(|it| is_late(member_set, it));
    late.all(|member| {
        member.has_served() && member.status.is_some() && version_mismatch(view, member).is_none()
    })
}

/// Whether a pod has had its time to start. The startup probe limits a process that still opens its
/// data, which takes long on a slow disk. Loading or copying data takes as long as it advances.
pub(super) fn is_overdue(view: &View<'_>, member: &Member<'_>) -> bool {
    // An image pull shows no progress, so only an error ends the wait for it early.
    let may_pull = member.pod.is_some_and(stuck::is_being_created)
        && stuck::not_starting(view, member).is_none();
    let timeout = if may_pull {
        LONG_TIMEOUT
    } else {
        START_TIMEOUT
    };
    member.age(view.now).is_some_and(|age| age > timeout)
        && !member.is_in_startup()
        && !view.is_recovering(member)
}

/// A binary of another version than the one specified.
pub fn version_mismatch(view: &View<'_>, member: &Member<'_>) -> Option<String> {
    let wanted = view.pool.release.version.as_ref()?;
    let version = &member.status?.version;
    (version != wanted).then(|| {
        format!("reports version {version}, not {wanted}: the image does not match spec.version")
    })
}

fn highest_outdated(view: &View<'_>) -> Option<i32> {
    if planted!(RollbackKeepsPods) && view.is_rolled_back() {
        return None;
    }
    (0..view.replicas()?)
        .rev()
        .find(|ordinal| is_outdated(view, *ordinal))
}

/// Whether the member must restart to get the StatefulSet's newest revision.
pub fn is_outdated(view: &View<'_>, ordinal: i32) -> bool {
    let member = view.member(ordinal);
    // A missing pod above the partition is recreated at the newest revision.
    match member.pod {
        Some(_) => !view.is_updated(&member),
        None => ordinal < view.partition() && view.is_between_revisions(),
    }
}
