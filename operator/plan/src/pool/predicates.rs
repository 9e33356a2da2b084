//! What must hold before each disruptive act, whatever the kind. Every refusal names itself: it becomes a condition, an
//! event and a metric label.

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

/// So long a pod that serves and whose revision is given up may finish what it is at.
const REVERT_PATIENCE: Duration = Duration::from_secs(60);

/// Anything may be changed at all.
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
            "the StatefulSet's controller has not seen its latest spec yet",
        );
    }
    Ok(())
}

/// A pod may be made for each ordinal below `replicas`: no claim of an earlier resource would come into its hands.
pub fn may_populate(view: &View<'_>, replicas: i32) -> Result<(), Refusing> {
    let foreign = |below: i32| {
        let below = view.members.range(..below);
        below.filter_map(|(_, member)| member.foreign_claim?.metadata.name.as_deref())
    };
    if foreign(replicas).next().is_none() {
        return Ok(());
    }
    // Those too that the next pods would come upon: else each is heard of only when the one before it is gone.
    let claims: Vec<_> = foreign(replicas.max(view.wanted())).collect();
    refuse(
        Refusal::ForeignClaim,
        adoption::refusal_message(view, &claims),
    )
}

/// A member may be restarted: it would come back, it does nothing that a restart would interrupt (nor the handing over
/// before it), and the others go on without it.
pub fn may_restart<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Result<(), Refusing> {
    comes_back(crew.view(), member)?;
    let view = crew.view();
    let is_rolled_back =
        !view.is_between_revisions() || view.is_taken_back() && !planted!(BudgetBlocksTheWayBack);
    if is_rolled_back {
        had_its_time(crew, member)?;
    } else {
        is_idle(crew, member)?;
        // What burns the budget may be what this one runs, which would else keep it.
        let may_cure = view.is_overtaken(member) || view.returns();
        if !may_cure || planted!(BudgetBlocksTheWayBack) {
            spares_clients(view)?;
        }
    }
    crew.may_lose(member, Loss::Restart)
}

/// A process that runs goes on with the certificates that it has; the next one needs those that are there.
fn comes_back(view: &View<'_>, member: &Member<'_>) -> Result<(), Refusing> {
    let useless = view.secret.filter(|fault| fault.useless);
    match useless.filter(|_| member.status.is_some() && !view.pool.heedless) {
        None => Ok(()),
        Some(fault) => {
            let pod = view.pod_name(member.ordinal);
            let words = format!(
                "{pod} would not come back from a restart: {}",
                fault.message
            );
            refuse(Refusal::BadCertificates, words)
        }
    }
}

/// A pod that is not healthy may be replaced, as its revision is given up. Where its process does not start nobody goes
/// without it.
pub fn may_replace<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Result<(), Refusing> {
    if member.does_not_start() {
        return Ok(());
    }
    had_its_time(crew, member)?;
    crew.may_lose(member, Loss::Restart)
}

/// Whether a member whose revision is given up need not be waited for: one that serves may finish what it is at, for a
/// little while, and stays while it is needed; one that does not serve may never finish it.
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

/// The member names nothing that a restart would interrupt, but for what is judged by the others' account.
pub fn is_idle<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> Result<(), Refusing> {
    is_unblocked(crew, member, true)
}

/// Where a member is not `spared`, it goes unless it is needed.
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
    // Who is on its way already is silent for that.
    let is_silent = member.status.is_none() && member.is_ready() && !member.is_terminating();
    if is_spared && is_silent && !crew.vouches_for(member) {
        let pod = crew.view().pod_name(member.ordinal);
        let why = member.silence.unwrap_or("it was not asked yet");
        let words = format!("{pod} serves, and does not say whether it is needed: {why}");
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

/// Clients suffer enough: what was asked for by hand waits, and so do scheduled experiments. A repair does not, nor the way back to
/// what ran before: else the refusal would keep the cure away.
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
        "so many requests fail or are slow that somebody is paged: no member is taken away until that ends, or the annotation \
         {IGNORE_BLOCKERS}: \"true\" says to go on"
    );
    refuse(Refusal::BudgetBurns, words)
}

/// The StatefulSet may be taken away for a moment: every member is healthy, and at its newest revision, for the next one
/// knows no other.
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
            "the StatefulSet is made anew when all its pods are at one revision",
        )
    }
}
