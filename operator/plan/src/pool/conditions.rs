//! What the members of a resource show: the causes for its conditions, and its rollout progress.

use jiff::Timestamp;
use quorate_api::{ConditionType, Progress, Rollout, Status};
use quorate_wire::{
    BAD_CERTIFICATES, DISK_FULL, DISK_SLOW, DISK_STALLED, EXPIRED_CERTIFICATES, MemberState,
    RECOVERY_STALLED, RESTORE_FAILED,
};

use super::availability::{Unconfirmed, unresponsive_members};
use super::canary;
use super::colocation;
use super::deleted_claims;
use super::member_set::MemberSet;
use super::observed_members::Member;
use super::planned_restart;
use super::predicates::error_budget_allows;
use super::problems::{self, is_warning, kind_problem, problem};
use super::rollout;
use super::spread;
use super::step::{Reason, ReasonMessage, Step};
use super::stuck;
use super::view::{View, is_synced};
use super::volumes;
use crate::health::{Activity, Health, Rank, Readiness};
use crate::{Applied, Event, Objects, Refusal, StatusResponse, history};

/// Updates the status fields common to all kinds. Returns what the conditions are written from.
pub fn update_status(
    member_sets: &[&dyn MemberSet<'_>],
    step: &Step,
    generation: Option<i64>,
    status: &mut Status,
) -> Health {
    update_status_with_warning(member_sets, step, None, generation, status)
}

/// [`update_status`] with a kind-specific cause for `Degraded`. It has the lowest priority, and does
/// not affect `Ready`.
pub fn update_status_with_warning(
    member_sets: &[&dyn MemberSet<'_>],
    step: &Step,
    warning: Option<ReasonMessage>,
    generation: Option<i64>,
    status: &mut Status,
) -> Health {
    let is_restart = planned_restart::explains_outage(member_sets, step);
    // Corruption in one pool comes before the symptoms that it causes in the others.
    let problems = member_sets.iter().filter_map(|member_set| {
        let found = degradation(*member_set, step, is_restart)?;
        Some(terminating_set(member_set.view(), step, found.0).unwrap_or(found))
    });
    let problem = problems.min_by_key(|(reason, _)| {
        let is_warning = member_sets.iter().any(|it| is_warning(it.view(), *reason));
        (*reason != Reason::MEMBER_DAMAGED, is_warning)
    });
    let not_ready = first_not_ready_reason(member_sets, step, problem.as_ref());
    let unconfirmed = Unconfirmed::of(
        member_sets,
        problem.as_ref(),
        not_ready.as_ref(),
        generation,
    );
    let problem = problem.filter(|_| unconfirmed.is_none());
    let warning = warning.filter(|_| unconfirmed.is_none());
    status.observed_generation = generation;
    status.rollout = rollout_status(member_sets, step);
    let budget = member_sets
        .first()
        .and_then(|member_set| member_set.view().budget);
    super::report_budget(budget, status);
    let refused = member_sets
        .first()
        .and_then(|member_set| error_budget_allows(member_set.view()).err());
    status.chaos_refused_by = refused.map(|(refusal, _)| refusal.name().to_owned());
    let health = health(member_sets, step, problem, warning, unconfirmed, status);
    colocation::report(member_sets, generation, status);
    // Until its controller has seen a new template, a StatefulSet reports every pod as updated.
    if let Some(first) = member_sets.first()
        && member_sets.iter().all(|it| it.view().set_is_synced())
        && health.is_ready()
    {
        status.stable = Some(first.view().pool.release.clone());
        record_stable_templates(member_sets, status);
    }
    health
}

/// A revision can be `Ready` on every member and still fail its clients, so the one before it is remembered too.
fn record_stable_templates(member_sets: &[&dyn MemberSet<'_>], status: &mut Status) {
    let running = member_sets
        .iter()
        .filter_map(|member_set| member_set.view().template());
    let running: Vec<_> = running.map(str::to_owned).collect();
    if running == status.internal.stable_templates {
        return;
    }
    let left = std::mem::replace(&mut status.internal.stable_templates, running);
    // A revision that the user reverted is not a rollback target.
    let rolled_back = status.internal.earlier_templates == status.internal.stable_templates;
    status.internal.earlier_templates = if rolled_back { Vec::new() } else { left };
}

/// Adds the fields that depend on applied objects. `Ready` is false until the StatefulSet controller has observed the latest
/// generation. The selector is that of the first pool, which `kubectl scale` scales.
pub fn finish_status(
    pools: &[super::Pool],
    applied: &Objects<Applied>,
    status: &mut Status,
    health: &mut Health,
) {
    let mut sets = pools
        .iter()
        .filter_map(|pool| applied.stateful_set(&pool.set));
    if let Some(first) = pools.first()
        && applied.stateful_set(&first.set).is_some()
    {
        let selector = first.selector();
        let labels = selector.iter().map(|(key, value)| format!("{key}={value}"));
        status.selector = Some(labels.collect::<Vec<_>>().join(","));
    }
    if health.is_ready() && !sets.all(is_synced) {
        let message = "the StatefulSet controller has not observed the latest spec yet";
        health.readiness = Readiness::NotReady((Reason::WAITING, message.into()));
    }
}

fn health(
    member_sets: &[&dyn MemberSet<'_>],
    step: &Step,
    problem: Option<ReasonMessage>,
    warning: Option<ReasonMessage>,
    unconfirmed: Option<Unconfirmed>,
    status: &Status,
) -> Health {
    let first = member_sets.first().map(|member_set| member_set.view());
    let now = first.map_or(Timestamp::UNIX_EPOCH, |view| view.now);
    let mut health = Health::new(&status.conditions, status.observed_generation, now);
    let stays_ready = unconfirmed.as_ref().is_some_and(|it| it.stays_ready);
    health.unconfirmed = unconfirmed.map(|it| it.symptom);
    // A phase of the first start can recur, for example in a rebuild.
    let renamed = |(reason, text): ReasonMessage| {
        let recurs = reason == Reason::FORMING && status.stable.is_some();
        (if recurs { Reason::REPAIRING } else { reason }, text)
    };
    let is_paused = step.is_busy_with(Reason::PAUSED);
    health.activity = match step.busy.clone() {
        _ if stays_ready => Activity::Unknown,
        Some(pause) if is_paused => Activity::Halted(pause),
        Some(work) => Activity::Busy(renamed(work)),
        None => Activity::Idle,
    };
    let not_ready = first_not_ready_reason(member_sets, step, problem.as_ref());
    health.add(Rank::Problem, problem.or(warning));
    health.readiness = match not_ready.filter(|_| !stays_ready) {
        Some(cause) => Readiness::NotReady(renamed(cause)),
        None => {
            let reason = if is_paused {
                Reason::PAUSED
            } else {
                Reason::AS_SPECIFIED
            };
            let degraded = health.problem();
            let text: Vec<_> = member_sets
                .iter()
                .map(|member_set| member_set.ready_message())
                .chain(degraded.map(|(reason, _)| format!("degraded by {reason}")))
                .collect();
            Readiness::Ready((reason, text.join("; ")))
        }
    };
    // Deployment tools give up on `Stalled`, so it excludes causes that may pass, such as a full node.
    health.stalled = first.and_then(rolled_back);
    health
}

/// The cause for the `Degraded` condition: something that needs a repair or the user.
/// `is_restart` is true during a planned outage of any pool, on which the others may depend.
fn degradation(
    member_set: &dyn MemberSet<'_>,
    step: &Step,
    is_restart: bool,
) -> Option<ReasonMessage> {
    let view = member_set.view();
    let mut refusals = step.refusals.iter();
    if let Some(foreign) = refusals.find(|refused| refused.refusal == Refusal::ForeignClaim) {
        return Some((Reason::FOREIGN_CLAIM, foreign.message.clone()));
    }
    let found = damaged(member_set)
        .or_else(|| problem(view, RESTORE_FAILED, Reason::RESTORE_FAILED))
        .or_else(|| stopped(member_set, step))
        .or_else(|| bad_disk(view))
        .or_else(|| bad_certificates(view))
        .or_else(|| stuck::reason(view));
    if found.is_some() {
        return found;
    }
    if let Some(outage) = member_set.outage().filter(|_| !is_restart) {
        return outage.degraded_message.map(|text| (outage.reason, text));
    }
    let dependency = step.busy.clone();
    let found = rolled_back(view)
        .or_else(|| unresponsive_members(view))
        .or_else(|| deleted_claims::degradation(view))
        .or_else(|| dependency.filter(|(reason, _)| *reason == Reason::DEPENDENCY_UNAVAILABLE))
        .or_else(|| stalled_recovery(view))
        .or_else(|| problem(view, DISK_SLOW, Reason::DISK_SLOW));
    if found.is_some() {
        return found;
    }
    if is_restart || step.is_busy_with(Reason::UPGRADING) {
        return None;
    }
    match member_set.unhealthy_members() {
        Some(text) => Some((Reason::MEMBER_UNAVAILABLE, text)),
        // Problems caused by clients have the lowest priority.
        None => version_mismatch(view)
            .or_else(|| volumes::expansion_failure(view))
            .or_else(|| spread::violation(view))
            .or_else(|| problems::warning(view)),
    }
}

/// The cause of a lost member or quorum, if the StatefulSet cannot create the missing pods.
fn terminating_set(view: &View<'_>, step: &Step, symptom: Reason) -> Option<ReasonMessage> {
    let is_cause = volumes::set_is_terminating(view)
        && !step.is_busy_with(Reason::DELETING)
        && [Reason::NO_LEADER, Reason::MEMBER_UNAVAILABLE].contains(&symptom)
        && (0..view.wanted()).any(|ordinal| view.member(ordinal).pod.is_none());
    is_cause.then(|| {
        let text = format!(
            "the StatefulSet {} is being deleted, so it creates no pods. The operator recreates it \
             once it is gone. If it stays, check its finalizers",
            view.pool.set
        );
        (Reason::STATEFUL_SET_TERMINATING, text)
    })
}

/// A member's work stands still, and no peer does work that it could be waiting for.
fn stalled_recovery(view: &View<'_>) -> Option<ReasonMessage> {
    let any_advances = view.statuses().any(|status| status.is_recovering);
    problem(view, RECOVERY_STALLED, Reason::RECOVERY_STALLED).filter(|_| !any_advances)
}

/// The spec still requests a revision that was rolled back. The user must change it or retry.
fn rolled_back(view: &View<'_>) -> Option<ReasonMessage> {
    let status = view.old_status.filter(|_| view.is_rolled_back())?;
    let rollout = status.rollout.as_ref()?;
    let why = rollout.progress.as_ref().map(|progress| &progress.message);
    let spec = status.internal.applied_spec.as_deref();
    let spec = spec.and_then(|text| serde_json::from_str(text).ok());
    let revision = history::describe_revision(spec.as_ref(), &rollout.target, status);
    let resource = view.pool.owner.qualified_name();
    let text = format!(
        "{revision} was rolled back: {}. The spec still requests it: change the spec, or retry with `quorate rollout retry {resource}`",
        why.map_or("", String::as_str)
    );
    Some((Reason::ROLLED_BACK, view.advice(&text)))
}

fn damaged(member_set: &dyn MemberSet<'_>) -> Option<ReasonMessage> {
    let view = member_set.view();
    let damaged = view
        .members
        .values()
        .filter(|member| member.state() == Some(MemberState::Damaged));
    let text: Vec<_> = damaged
        .map(|member| {
            let why = member.status.and_then(|status| status.reason.as_deref());
            let pod = view.pod_name(member.ordinal);
            format!("{pod} is damaged: {}", why.unwrap_or_default())
        })
        .chain(member_set.damage_advice())
        .collect();
    (!text.is_empty()).then(|| (Reason::MEMBER_DAMAGED, text.join("; ")))
}

fn stopped(member_set: &dyn MemberSet<'_>, step: &Step) -> Option<ReasonMessage> {
    let view = member_set.view();
    let (_, ordinal) = step
        .stopped
        .filter(|(pool, _)| *pool == view.pool.name.name)?;
    let pod = view.pod_name(ordinal);
    let why = rollout::failure_reason(member_set, &view.member(ordinal));
    let text =
        format!("the upgrade stopped at {pod}: {why}. See its log, then fix or revert the spec");
    Some((Reason::UPGRADE_STOPPED, text))
}

/// A warning event for a new degradation, except transient ones and those that a refusal reports. None on a stale
/// observation, whose status does not show what was already reported.
pub(super) fn degraded_event(member_sets: &[&dyn MemberSet<'_>], health: &Health) -> Option<Event> {
    let view = member_sets.first()?.view();
    let (reason, message) = health.problem()?.clone();
    let is_routine = [
        Reason::MEMBER_UNAVAILABLE,
        Reason::NO_LEADER,
        Reason::FOREIGN_CLAIM,
    ]
    .contains(&reason);
    // A cause of a higher rank may have given its reason to the stored condition.
    let is_known =
        view.was_degraded_by(&[reason]) || health.was_reported(ConditionType::Degraded, &message);
    let is_new = !is_routine && !is_known && view.unobserved_writes.is_empty();
    is_new.then_some(Event {
        warning: true,
        reason,
        message,
    })
}

/// Reports members that were created from an image with the wrong version, so that no upgrade could stop at it.
/// While an upgrade is pending (for example paused), the earlier version is expected.
fn version_mismatch(view: &View<'_>) -> Option<ReasonMessage> {
    if rollout::is_needed(view) {
        return None;
    }
    view.members.values().find_map(|member| {
        let why = rollout::version_mismatch(view, member)?;
        let text = format!(
            "{} {why}. Correct image or version",
            view.pod_name(member.ordinal)
        );
        Some((Reason::OTHER_VERSION, text))
    })
}

fn bad_certificates(view: &View<'_>) -> Option<ReasonMessage> {
    if let Some(problem) = view.certificate_problem {
        return Some((Reason::BAD_CERTIFICATES, problem.message.clone()));
    }
    let cause_found =
        expired(view).or_else(|| problem(view, BAD_CERTIFICATES, Reason::BAD_CERTIFICATES));
    let (reason, text) = cause_found?;
    let secret = view.pool.tls_secret_name().unwrap_or_default();
    Some((reason, format!("correct the Secret {secret}: {text}")))
}

/// A member with expired certificates serves no clients, although the group keeps running.
fn expired(view: &View<'_>) -> Option<ReasonMessage> {
    problem(view, EXPIRED_CERTIFICATES, Reason::BAD_CERTIFICATES)
}

/// A stalled or full disk, or a kind-specific problem that affects readiness.
fn bad_disk(view: &View<'_>) -> Option<ReasonMessage> {
    problem(view, DISK_STALLED, Reason::DISK_STALLED)
        .or_else(|| waiting_for_space(view))
        .or_else(|| problem(view, DISK_FULL, Reason::DISK_FULL))
        .or_else(|| kind_problem(view, true))
}

fn waiting_for_space(view: &View<'_>) -> Option<ReasonMessage> {
    let mut members = view.members.values();
    let member = members.find(|it| it.status_error == Some(StatusResponse::DISK_FULL))?;
    let name = view.pod_name(member.ordinal);
    Some((
        Reason::DISK_FULL,
        format!("{name}: {}", StatusResponse::DISK_FULL),
    ))
}

/// Why the resource is not Ready.
fn first_not_ready_reason(
    member_sets: &[&dyn MemberSet<'_>],
    step: &Step,
    problem: Option<&ReasonMessage>,
) -> Option<ReasonMessage> {
    if problem.is_none() && planned_restart::explains_outage(member_sets, step) {
        let text = "no clients are served until the planned restart has finished";
        return Some((Reason::UPGRADING, text.to_owned()));
    }
    // A lost member comes before the phase that waits for it, or Argo CD would report progress.
    let mut views = member_sets.iter().map(|member_set| member_set.view());
    let has_lost_member = views.any(|view| unresponsive_members(view).is_some());
    let lost = problem.filter(|it| has_lost_member && it.0 == Reason::MEMBER_UNAVAILABLE);
    let mut member_sets = member_sets.iter();
    lost.cloned()
        .or_else(|| member_sets.find_map(|it| not_ready_reason(*it, step, problem)))
}

fn not_ready_reason(
    member_set: &dyn MemberSet<'_>,
    step: &Step,
    problem: Option<&ReasonMessage>,
) -> Option<ReasonMessage> {
    let view = member_set.view();
    if let Some(outage) = member_set.outage() {
        let busy = || step.busy.as_ref().map(|(_, text)| text.clone());
        let why = || (outage.reason, busy().unwrap_or(outage.summary));
        return Some(problem.cloned().unwrap_or_else(why));
    }
    if view.lacks_set() && view.pool.paused {
        let text = "its StatefulSet is gone: neither it nor deleted pods are recreated until spec.paused is false";
        return Some((Reason::PAUSED, text.to_owned()));
    }
    let busy = step.busy.as_ref();
    if let Some(busy) = busy.filter(|(reason, _)| *reason != Reason::PAUSED) {
        // What blocks progress is more useful than the current phase.
        let is_beside = |reason: &Reason| {
            [Reason::MEMBER_UNAVAILABLE, Reason::SPREAD_VIOLATED].contains(reason)
                || is_warning(view, *reason)
        };
        let cause = problem.filter(|(reason, _)| !is_beside(reason));
        return Some(cause.unwrap_or(busy).clone());
    }
    let lacking = member_set
        .incomplete()
        .or_else(|| bad_disk(view))
        .or_else(|| expired(view))
        .or_else(|| version_mismatch(view));
    if lacking.is_some() {
        return lacking;
    }
    if view.is_between_revisions()
        || rollout::is_needed(view)
        || canary::is_under_way(view)
        || view.replicas() != Some(view.wanted())
    {
        return Some((Reason::WAITING, "a change is in progress".to_owned()));
    }
    if let Some(cause_found) = rolled_back(view) {
        return Some(cause_found);
    }
    let ready = view.ready_pods();
    (ready < view.wanted()).then(|| {
        let text = format!("{ready} of {} pods are ready for clients", view.wanted());
        (Reason::WAITING, text)
    })
}

/// The status of a rollout that is in progress or was rolled back.
fn rollout_status(member_sets: &[&dyn MemberSet<'_>], step: &Step) -> Option<Rollout> {
    let view = member_sets.first()?.view();
    if view.is_rolled_back() {
        return rolled_back_status(member_sets, view);
    }
    let plan = view.pool.rollout_plan.as_ref();
    let recorded = plan.and_then(|plan| plan.progress(view.old_status));
    let progress = step.progress.as_ref().or(recorded);
    let both = plan.zip(progress);
    let is_unfinished = both.is_some_and(|(plan, progress)| canary::is_unfinished(plan, progress));
    let is_under_way = |member_set: &&dyn MemberSet<'_>| {
        let view = member_set.view();
        view.is_between_revisions() || rollout::is_needed(view)
    };
    if !is_unfinished && !member_sets.iter().any(is_under_way) {
        return None;
    }
    Some(Rollout {
        target: view.pool.release.clone(),
        updated: updated_members(member_sets, view),
        progress: progress.cloned(),
    })
}

/// The number of members that have become healthy at the new revision.
///
/// A member stays counted while its pod has that revision, because no Raft member counts as healthy during a leader change.
/// No member is added while a StatefulSet's status is stale, because its update revision may still be the previous one.
fn updated_members(member_sets: &[&dyn MemberSet<'_>], view: &View<'_>) -> i32 {
    fn has_new_revision(view: &View<'_>, member: &Member<'_>) -> bool {
        !view.has_new_template && view.is_updated(member)
    }
    let healthy = count(member_sets, |member_set, member| {
        let view = member_set.view();
        view.set_is_synced() && has_new_revision(view, member) && member_set.is_active(member)
    });
    let pods = count(member_sets, |member_set, member| {
        has_new_revision(member_set.view(), member)
    });
    let recorded = view.old_status.and_then(|old| old.rollout.as_ref());
    healthy.max(recorded.map_or(0, |rollout| rollout.updated).min(pods))
}

/// Keeps the rolled-back status across unrelated spec changes, and across operator versions that build other templates.
fn rolled_back_status(member_sets: &[&dyn MemberSet<'_>], view: &View<'_>) -> Option<Rollout> {
    let old = view.old_status?.rollout.as_ref()?;
    let plan = view.pool.rollout_plan.as_ref()?;
    let progress = old.progress.clone().map(|progress| Progress {
        template: plan.template.clone(),
        generation: plan.generation,
        ..progress
    });
    let updated = count(member_sets, |member_set, member| {
        let view = member_set.view();
        member.pod.is_some() && !view.has_new_template && !view.is_updated(member)
    });
    Some(Rollout {
        target: old.target.clone(),
        updated,
        progress,
    })
}

fn count(
    member_sets: &[&dyn MemberSet<'_>],
    predicate: impl for<'a> Fn(&dyn MemberSet<'a>, &Member<'a>) -> bool,
) -> i32 {
    let such = member_sets.iter().map(|member_set| {
        let members = member_set.view().members.values();
        members
            .filter(|member| predicate(*member_set, member))
            .count()
    });
    i32::try_from(such.sum::<usize>()).unwrap_or(i32::MAX)
}
