//! Safety checks for disruptive actions, common to all kinds. Each refusal becomes a condition, an event and a metric label.

use std::time::Duration;

use quorate_wire::RestartBlocker;

use super::adoption;
use super::census::Member;
use super::crew::{Crew, Loss};
use super::spec::IGNORE_BLOCKERS;
use super::step::{Refusing, refuse};
use super::view::View;
use crate::Refusal;
use crate::planted::planted;

/// How long a serving pod of an abandoned revision may finish its work.
const REVERT_PATIENCE: Duration = Duration::from_secs(60);

/// Refuses every change while the resource is paused or the observation is stale.
pub fn may_work(view: &View<'_>) -> Result<(), Refusing> {
    if view.pool.paused {
        return refuse(
            Refusal::Paused,
            "spec.paused is true: nothing is changed until it is false",
        );
    }
    if !view.behind.is_empty() {
        return refuse(
            Refusal::CachesBehind,
            format!(
                "the observation does not show {} yet",
                view.behind.join(", ")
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
pub fn may_populate(view: &View<'_>, replicas: i32) -> Result<(), Refusing> {
    let foreign = |below: i32| {
        let below = view.members.range(..below);
        below.filter_map(|(_, member)| member.foreign_claim?.metadata.name.as_deref())
    };
    if foreign(replicas).next().is_none() {
        return Ok(());
    }
    // Also list the claims of later pods, so that the user learns of all at once.
    let claims: Vec<_> = foreign(replicas.max(view.wanted())).collect();
    refuse(
        Refusal::ForeignClaim,
        adoption::refusal_message(view, &claims),
    )
}

/// Checks that a member can start again, reports no restart blocker, and is not needed by the others.
pub fn may_restart<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Result<(), Refusing> {
    comes_back(crew.view(), member)?;
    let view = crew.view();
    let is_rolled_back =
        !view.is_between_revisions() || view.is_taken_back() && !planted!(BudgetBlocksTheWayBack);
    if is_rolled_back {
        had_its_time(crew, member)?;
    } else {
        is_idle(crew, member)?;
        // This member's revision may be what burns the budget. Blocking the restart would keep it running.
        let may_cure = view.is_overtaken(member) || view.returns();
        if !may_cure || planted!(BudgetBlocksTheWayBack) {
            spares_clients(view)?;
        }
    }
    crew.may_lose(member, Loss::Restart)
}

/// A running process keeps its loaded certificates. After a restart it needs those in the Secret.
fn comes_back(view: &View<'_>, member: &Member<'_>) -> Result<(), Refusing> {
    let useless = view.secret.filter(|fault| fault.useless);
    match useless.filter(|_| member.status.is_some() && !view.pool.heedless) {
        None => Ok(()),
        Some(fault) => {
            let pod = view.pod_name(member.ordinal);
            let words = format!("{pod} could not start after a restart: {}", fault.message);
            refuse(Refusal::BadCertificates, words)
        }
    }
}

/// Checks that an unhealthy pod of an abandoned revision may be replaced. One that fails to start always may.
pub fn may_replace<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Result<(), Refusing> {
    if member.does_not_start() {
        return Ok(());
    }
    had_its_time(crew, member)?;
    crew.may_lose(member, Loss::Restart)
}

/// Checks the blockers of a member on an abandoned revision. A serving one gets [`REVERT_GRACE_PERIOD`] to finish its work,
/// and stays while it is needed. One that does not serve might never finish, so it is not waited for.
fn had_its_time<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Result<(), Refusing> {
    if !member.is_ready() {
        return Ok(());
    }
    let view = crew.view();
    let time = view.taken_back_for().or_else(|| member.age(view.now));
    is_unblocked(
        crew,
        member,
        time.is_none_or(|time| time <= REVERT_PATIENCE),
    )
}

/// Checks that the member reports no restart blocker, except those that the member set overrides.
pub fn is_idle<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Result<(), Refusing> {
    is_unblocked(crew, member, true)
}

/// Without `honours_soft_blockers`, only blockers with `is_needed` and sole copies count.
fn is_unblocked<'a>(
    crew: &dyn Crew<'a>,
    member: &Member<'a>,
    is_spared: bool,
) -> Result<(), Refusing> {
    if crew.view().pool.heedless {
        return Ok(());
    }
    let counts = |blocker: &&RestartBlocker| match blocker.is_needed {
        true => !planted!(RestartsTheNeeded),
        false => is_spared && !crew.judges_itself(&blocker.code),
    };
    // A terminating member is expected not to respond.
    let is_silent = member.status.is_none() && member.is_ready() && !member.is_terminating();
    if is_spared && is_silent && !crew.vouches_for(member) {
        let pod = crew.view().pod_name(member.ordinal);
        let why = member.silence.unwrap_or("its status was not queried yet");
        let words = format!("{pod} is Ready, but its restart blockers are unknown: {why}");
        return refuse(Refusal::MemberSilent, words);
    }
    if let Some(reason) = crew.sole_copy(member) {
        let pod = crew.view().pod_name(member.ordinal);
        return refuse(Refusal::RestartBlocked, format!("{pod}: {reason}"));
    }
    let blockers = member.status.map(|status| &status.restart_blockers);
    match blockers.into_iter().flatten().find(counts) {
        None => Ok(()),
        Some(blocker) => {
            let pod = crew.view().pod_name(member.ordinal);
            let words = format!("{pod}: {}", blocker.message);
            refuse(Refusal::RestartBlocked, words)
        }
    }
}

/// Refuses user-requested disruptions and scheduled chaos experiments while the error budget burns or is unknown.
/// Repairs and rollbacks skip this check, because they may be the fix.
pub fn spares_clients(view: &View<'_>) -> Result<(), Refusing> {
    let burns = view.budget.map_or(Some(false), |budget| budget.burns);
    if view.pool.heedless || burns == Some(false) {
        return Ok(());
    }
    if burns.is_none() {
        let words = format!(
            "the error budget is unknown, because Prometheus gave no complete answer; the operator's log has the cause. \
             Restore Prometheus, or continue without it by setting the annotation {IGNORE_BLOCKERS}: \"true\""
        );
        return refuse(Refusal::BudgetUnknown, words);
    }
    let words = format!(
        "the error budget is burning fast enough to page, so no member is restarted or removed. To override, set the annotation \
         {IGNORE_BLOCKERS}: \"true\""
    );
    refuse(Refusal::BudgetBurns, words)
}

/// Checks that the StatefulSet may be recreated. All members must be healthy and updated, because the new StatefulSet
/// knows no other revision.
pub fn may_renew(crew: &dyn Crew<'_>) -> Result<(), Refusing> {
    crew.may_be_without_set()?;
    let view = crew.view();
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
