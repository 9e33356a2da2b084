//! The operator's safety checks before it restarts or removes a pod. A failed check (a refusal) becomes a condition, an event and
//! a metric label.

use std::time::Duration;

use quorate_wire::RestartBlocker;

use super::adoption;
use super::deleted_claims::deleted_claim;
use super::member_set::{Disruption, MemberSet};
use super::observed_members::Member;
use super::process_state::ProcessState;
use super::spec::IGNORE_BLOCKERS;
use super::step::{RefusalMessage, refuse};
use super::view::View;
use crate::Refusal;
use crate::planted::planted;

/// How long a serving pod of an abandoned revision may finish its work.
const REVERT_GRACE_PERIOD: Duration = Duration::from_secs(60);

/// Refuses every change while the resource is paused or the observation is stale.
pub fn may_reconcile(view: &View<'_>) -> Result<(), RefusalMessage> {
    if view.pool.paused {
        return refuse(
            Refusal::Paused,
            "spec.paused is true: nothing is changed until it is false",
        );
    }
    if !view.unobserved_writes.is_empty() {
        return refuse(
            Refusal::CachesBehind,
            format!(
                "waiting until the operator's cache shows {}",
                view.unobserved_writes.join(", ")
            ),
        );
    }
    if !view.set_is_synced() {
        return refuse(
            Refusal::CachesBehind,
            "the StatefulSet controller has not observed the latest spec yet",
        );
    }
    Ok(())
}

/// Checks that no pod below `replicas` would mount the claim of an earlier resource.
pub fn may_create_pods(view: &View<'_>, replicas: i32) -> Result<(), RefusalMessage> {
    let leftover = |below: i32| {
        let below = view.members.range(..below);
        below.filter_map(|(_, member)| member.leftover_claim?.metadata.name.as_deref())
    };
    if leftover(replicas).next().is_none() {
        return Ok(());
    }
    // Those beyond the spec's size hold the earlier data too, so the user must learn of them.
    let claims: Vec<_> = leftover(i32::MAX).collect();
    refuse(
        Refusal::ForeignClaim,
        adoption::refusal_message(view, &claims),
    )
}

/// Checks that a member can start again, reports no restart blocker, and is not needed by the others.
pub fn may_restart<'a>(
    member_set: &dyn MemberSet<'a>,
    member: &Member<'a>,
) -> Result<(), RefusalMessage> {
    has_usable_certificates(member_set.view(), member)?;
    // Before the member's own blockers, whose messages name neither a silent member nor the consent.
    member_set.keeps_data(member, Disruption::Restart)?;
    let view = member_set.view();
    let mut is_rolled_back = !view.is_between_revisions() || view.is_rolled_back();
    if planted!(BudgetBlocksRollback) {
        is_rolled_back = !view.is_between_revisions();
    }
    if is_rolled_back {
        is_unblocked_for_revert(member_set, member)?;
    } else {
        is_idle(member_set, member)?;
        // This member's revision may be what burns the budget. Blocking the restart would keep it running.
        let mut may_fix_burn = view.is_superseded(member) || view.is_reverting();
        if planted!(BudgetBlocksRollback) {
            may_fix_burn = false;
        }
        if !may_fix_burn {
            error_budget_allows_rollout(view)?;
        }
    }
    member_set.may_disrupt(member, Disruption::Restart)
}

/// A running process keeps its loaded certificates. After a restart it needs those in the Secret.
fn has_usable_certificates(view: &View<'_>, member: &Member<'_>) -> Result<(), RefusalMessage> {
    let fatal = view.certificate_problem.filter(|problem| problem.is_fatal);
    match fatal.filter(|_| member.status.is_some() && !view.pool.ignores_blockers) {
        None => Ok(()),
        Some(problem) => {
            let pod = view.pod_name(member.ordinal);
            let message = format!("{pod} could not start after a restart: {}", problem.message);
            refuse(Refusal::BadCertificates, message)
        }
    }
}

/// Checks that an unhealthy pod of an abandoned revision may be replaced. One that fails to start always may,
/// unless that would delete its volume.
pub fn may_replace<'a>(
    member_set: &dyn MemberSet<'a>,
    member: &Member<'a>,
) -> Result<(), RefusalMessage> {
    if member.fails_to_start() {
        return match deleted_claim(member) {
            Some(_) => member_set.keeps_data(member, Disruption::Restart),
            None => Ok(()),
        };
    }
    is_unblocked_for_revert(member_set, member)?;
    member_set.may_disrupt(member, Disruption::Restart)
}

/// Checks the blockers of a member on an abandoned revision. A serving one gets [`REVERT_GRACE_PERIOD`] to finish its work,
/// and stays while it is needed. One that does not serve might never finish, so only its data can keep it, in
/// [`MemberSet::keeps_data`].
fn is_unblocked_for_revert<'a>(
    member_set: &dyn MemberSet<'a>,
    member: &Member<'a>,
) -> Result<(), RefusalMessage> {
    if !member.is_ready() {
        return Ok(());
    }
    let view = member_set.view();
    let time = view.time_since_rollback().or_else(|| member.age(view.now));
    is_unblocked(
        member_set,
        member,
        time.is_none_or(|time| time <= REVERT_GRACE_PERIOD),
    )
}

/// Checks that the member reports no restart blocker, except those that the member set overrides.
pub fn is_idle<'a>(
    member_set: &dyn MemberSet<'a>,
    member: &Member<'a>,
) -> Result<(), RefusalMessage> {
    is_unblocked(member_set, member, true)
}

/// Without `honours_soft_blockers`, only blockers with `blocks_rollback` and sole copies count.
fn is_unblocked<'a>(
    member_set: &dyn MemberSet<'a>,
    member: &Member<'a>,
    honours_soft_blockers: bool,
) -> Result<(), RefusalMessage> {
    if member_set.view().pool.ignores_blockers {
        return Ok(());
    }
    let counts = |blocker: &&RestartBlocker| match blocker.blocks_rollback {
        true if planted!(RestartsSoleCopy) => false,
        true => true,
        false => honours_soft_blockers && !member_set.overrides_blocker(&blocker.code),
    };
    let blockers = match member.process() {
        ProcessState::Responding(status) => &status.restart_blockers[..],
        ProcessState::Silent {
            why,
            is_ready: true,
        } if honours_soft_blockers && !member_set.can_assess_unreachable(member) => {
            let pod = member_set.view().pod_name(member.ordinal);
            let message = format!(
                "{pod} is Ready, but its restart blockers are unknown: {why}. To continue anyway, \
                 set the annotation {IGNORE_BLOCKERS}: \"true\""
            );
            return refuse(Refusal::MemberSilent, message);
        }
        // It may still hold data in memory, which `MemberSet::keeps_data` protects.
        ProcessState::Silent { .. } => &[],
        ProcessState::NotRunning | ProcessState::Deleted => &[],
    };
    if let Some(reason) = member_set.sole_copy(member) {
        let pod = member_set.view().pod_name(member.ordinal);
        return refuse(Refusal::RestartBlocked, format!("{pod}: {reason}"));
    }
    match blockers.iter().find(counts) {
        None => Ok(()),
        Some(blocker) => {
            let pod = member_set.view().pod_name(member.ordinal);
            let message = format!("{pod}: {}", blocker.message);
            refuse(Refusal::RestartBlocked, message)
        }
    }
}

/// Refuses user-requested disruptions and scheduled chaos experiments while the error budget burns or is unknown.
/// Repairs and rollbacks skip this check, because they may be the fix.
pub fn error_budget_allows(view: &View<'_>) -> Result<(), RefusalMessage> {
    check_error_budget(view.budget, view.pool.ignores_blockers)
}

/// The same check for a rollout. The refusals that burn the budget must not block the edit that ends them.
pub(super) fn error_budget_allows_rollout(view: &View<'_>) -> Result<(), RefusalMessage> {
    if super::problems::rollout_may_cure_refusals(view) {
        return Ok(());
    }
    error_budget_allows(view)
}

/// [`error_budget_allows`] for a resource without pools.
pub fn check_error_budget(
    budget: Option<crate::ErrorBudget>,
    is_overridden: bool,
) -> Result<(), RefusalMessage> {
    let is_burning = budget.map_or(Some(false), |budget| budget.is_burning);
    if is_overridden || is_burning == Some(false) {
        return Ok(());
    }
    if is_burning.is_none() {
        let message = format!(
            "the error budget is unknown, because Prometheus gave no complete answer; the operator's log has the cause. \
             Restore Prometheus, or continue without it by setting the annotation {IGNORE_BLOCKERS}: \"true\""
        );
        return refuse(Refusal::BudgetUnknown, message);
    }
    let message = format!(
        "the error budget is burning fast enough to page, so no member is restarted or removed. To override, set the annotation \
         {IGNORE_BLOCKERS}: \"true\""
    );
    refuse(Refusal::BudgetBurns, message)
}

/// Checks that the StatefulSet may be recreated. All members must be healthy and updated, because the new StatefulSet
/// knows no other revision.
pub fn may_recreate_set(member_set: &dyn MemberSet<'_>) -> Result<(), RefusalMessage> {
    member_set.may_orphan_pods()?;
    let view = member_set.view();
    let mut pods = view.members.values().filter(|member| member.pod.is_some());
    let settled = !view.is_between_revisions()
        && pods.all(|member| member.revision() == view.update_revision());
    if settled {
        Ok(())
    } else {
        refuse(
            Refusal::PreviousNotReady,
            "recreating the StatefulSet needs all its pods at one revision",
        )
    }
}
