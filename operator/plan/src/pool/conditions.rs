//! The common status of a resource: the Ready, Progressing and Degraded conditions, and rollout progress.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_api::{ConditionType, Progress, Rollout, Status, condition, set_condition};
use quorate_wire::{
    BAD_CERTIFICATES, DISK_FULL, DISK_SLOW, DISK_STALLED, EXPIRED_CERTIFICATES, MemberState,
};

use super::census::Member;
use super::crew::Crew;
use super::pace;
use super::predicates::spares_clients;
use super::rollout;
use super::spread;
use super::step::{Reason, Step, Told};
use super::stuck;
use super::view::{View, is_synced};
use super::volumes;
use crate::{Applied, Event, Invalid, Objects, Refusal};

/// Updates the status fields common to all kinds. Returns a warning event if the resource has become degraded.
pub fn tell(
    crews: &[&dyn Crew<'_>],
    step: &Step,
    generation: Option<i64>,
    status: &mut Status,
) -> Option<Event> {
    let trouble = crews.iter().find_map(|crew| trouble(*crew, step));
    status.observed_generation = generation;
    status.rollout = rollout_report(crews, step);
    if let Some(progress) = status.rollout.as_mut().and_then(|r| r.progress.as_mut()) {
        progress.fill_aliases();
    }
    let budget = crews.first().and_then(|crew| crew.view().budget);
    // Whole percents, to avoid constant status writes.
    let left = budget.and_then(|budget| budget.left);
    status.budget_left = left.map(|left| format!("{:.0}%", (left * 100.0).floor()));
    status.error_budget_remaining = status.budget_left.clone();
    let refused = crews
        .first()
        .and_then(|crew| spares_clients(crew.view()).err());
    status.chaos_refused_by = refused.map(|(refusal, _)| refusal.name().to_owned());
    conditions(crews, step, trouble.as_ref(), generation, status);
    let ready = condition(&status.conditions, ConditionType::Ready);
    if let Some(first) = crews.first()
        && ready.is_some_and(|ready| ready.status == "True")
    {
        status.stable = Some(first.view().pool.release.clone());
        keep_templates(crews, status);
    }
    news(crews, trouble?)
}

/// A revision can be `Ready` on every member and still fail its clients, so the one before it is remembered too.
fn keep_templates(crews: &[&dyn Crew<'_>], status: &mut Status) {
    let running = crews.iter().filter_map(|crew| crew.view().template());
    let running: Vec<_> = running.map(str::to_owned).collect();
    if running == status.stable_templates {
        return;
    }
    let left = std::mem::replace(&mut status.stable_templates, running);
    // A revision that the user reverted is not a rollback target.
    let went_back = status.earlier_templates == status.stable_templates;
    status.earlier_templates = if went_back { Vec::new() } else { left };
}

/// Adds the fields that depend on applied objects. `Ready` is false until the StatefulSet controller has observed the latest
/// generation. The selector is that of the first pool, which `kubectl scale` scales.
pub fn finish(pools: &[super::Pool], applied: &Objects<Applied>, status: &mut Status) {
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
    if sets.all(is_synced) {
        return;
    }
    let conditions = status.conditions.iter_mut();
    for ready in conditions.filter(|c| c.type_ == "Ready" && c.status == "True") {
        ready.status = "False".into();
        ready.reason = Reason::WAITING.0.into();
        ready.message = "the StatefulSet controller has not observed the latest spec yet".into();
    }
}

/// Sets the conditions of a resource with an invalid spec.
pub fn invalid(faults: &[Invalid], generation: Option<i64>, now: Timestamp, status: &mut Status) {
    status.observed_generation = generation;
    let words = faults
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("; ");
    for (type_, holds) in [
        (ConditionType::Progressing, false),
        (ConditionType::Degraded, true),
        (ConditionType::Ready, false),
    ] {
        set_condition(
            &mut status.conditions,
            type_,
            holds,
            Reason::INVALID_SPEC.0,
            &words,
            generation,
            Time(now),
        );
    }
}

fn conditions(
    crews: &[&dyn Crew<'_>],
    step: &Step,
    trouble: Option<&Told>,
    generation: Option<i64>,
    status: &mut Status,
) {
    let now = crews.first().map(|crew| crew.view().now);
    let now = Time(now.unwrap_or(Timestamp::UNIX_EPOCH));
    let mut set = |type_, holds, (reason, words): Told| {
        set_condition(
            &mut status.conditions,
            type_,
            holds,
            reason.0,
            &words,
            generation,
            now.clone(),
        );
    };
    let is_paused = step.is_busy_with(Reason::PAUSED);
    match step.busy.clone() {
        Some(busy) => set(ConditionType::Progressing, !is_paused, busy),
        None => set(
            ConditionType::Progressing,
            false,
            (Reason::AS_SPECIFIED, "no change is in progress".to_owned()),
        ),
    }
    match trouble.cloned() {
        Some(trouble) => set(ConditionType::Degraded, true, trouble),
        None => set(
            ConditionType::Degraded,
            false,
            (Reason::HEALTHY, "no problems were found".to_owned()),
        ),
    }
    match crews.iter().find_map(|crew| unready(*crew, step, trouble)) {
        None => {
            let reason = if is_paused {
                Reason::PAUSED
            } else {
                Reason::AS_SPECIFIED
            };
            let words: Vec<_> = crews.iter().map(|crew| crew.whole()).collect();
            set(ConditionType::Ready, true, (reason, words.join("; ")));
        }
        Some(why) => set(ConditionType::Ready, false, why),
    }
}

/// The cause for the `Degraded` condition: something that needs a repair or the user.
fn trouble(crew: &dyn Crew<'_>, step: &Step) -> Option<Told> {
    let view = crew.view();
    let mut refusals = step.refusals.iter();
    if let Some(foreign) = refusals.find(|refused| refused.refusal == Refusal::ForeignClaim) {
        return Some((Reason::FOREIGN_CLAIM, foreign.message.clone()));
    }
    let found = damaged(view)
        .or_else(|| stopped(crew, step))
        .or_else(|| bad_disk(view))
        .or_else(|| bad_certificates(view))
        .or_else(|| stuck::reason(view))
        .or_else(|| problem(view, DISK_SLOW, Reason::DISK_SLOW));
    if found.is_some() {
        return found;
    }
    if let Some(outage) = crew.outage() {
        return outage.trouble.map(|words| (outage.reason, words));
    }
    if let Some(told) = taken_back(view) {
        return Some(told);
    }
    if step.is_busy_with(Reason::UPGRADING) {
        return None;
    }
    match crew.weakness() {
        Some(words) => Some((Reason::MEMBER_UNAVAILABLE, words)),
        // Problems caused by clients have the lowest priority.
        None => other_version(view)
            .or_else(|| volumes::expansion_failure(view))
            .or_else(|| spread::violation(view))
            .or_else(|| own_problem(view, false)),
    }
}

/// The spec still requests a revision that was rolled back. The user must change it or retry.
fn taken_back(view: &View<'_>) -> Option<Told> {
    let rollout = view
        .old?
        .rollout
        .as_ref()
        .filter(|_| view.is_taken_back())?;
    let why = rollout.progress.as_ref().map(|progress| &progress.message);
    let (image, name) = (&rollout.target.image, view.pool.owner.name());
    let kind = view.pool.owner.kind().to_ascii_lowercase();
    let words = format!(
        "the revision with {image} was rolled back: {}. The spec still requests it: change the spec, or retry with `quorate rollout retry {kind}/{name}`",
        why.map_or("", String::as_str)
    );
    Some((Reason::ROLLED_BACK, words))
}

fn damaged(view: &View<'_>) -> Option<Told> {
    let damaged = view
        .members
        .values()
        .filter(|member| member.state() == Some(MemberState::Damaged));
    let words: Vec<_> = damaged
        .map(|member| {
            let why = member.status.and_then(|status| status.reason.as_deref());
            let pod = view.pod_name(member.ordinal);
            format!("{pod} is damaged: {}", why.unwrap_or_default())
        })
        .collect();
    (!words.is_empty()).then(|| (Reason::MEMBER_DAMAGED, words.join("; ")))
}

fn stopped(crew: &dyn Crew<'_>, step: &Step) -> Option<Told> {
    let view = crew.view();
    let (_, ordinal) = step
        .stopped
        .filter(|(pool, _)| *pool == view.pool.name.name)?;
    let pod = view.pod_name(ordinal);
    let why = rollout::lack(crew, &view.member(ordinal));
    let words =
        format!("the upgrade stopped at {pod}: {why}. See its log, then fix or revert the spec");
    Some((Reason::UPGRADE_STOPPED, words))
}

/// A warning event for a new degradation, except transient ones and those that a refusal reports. None on a stale
/// observation, whose status does not show what was already reported.
fn news(crews: &[&dyn Crew<'_>], (reason, message): Told) -> Option<Event> {
    let view = crews.first()?.view();
    let is_everyday = [
        Reason::MEMBER_UNAVAILABLE,
        Reason::NO_LEADER,
        Reason::FOREIGN_CLAIM,
    ]
    .contains(&reason);
    let is_news = !is_everyday && !view.was_told(&[reason]) && view.behind.is_empty();
    is_news.then_some(Event {
        warning: true,
        reason: reason.0,
        message,
    })
}

/// Reports members that were created from an image with the wrong version, so that no upgrade could stop at it.
/// While an upgrade is pending (for example paused), the earlier version is expected.
fn other_version(view: &View<'_>) -> Option<Told> {
    if rollout::is_needed(view) {
        return None;
    }
    view.members.values().find_map(|member| {
        let why = rollout::other_version(view, member)?;
        let words = format!(
            "{} {why}. Correct image or version",
            view.pod_name(member.ordinal)
        );
        Some((Reason::OTHER_VERSION, words))
    })
}

fn bad_certificates(view: &View<'_>) -> Option<Told> {
    if let Some(fault) = view.secret {
        return Some((Reason::BAD_CERTIFICATES, fault.message.clone()));
    }
    let told = expired(view).or_else(|| problem(view, BAD_CERTIFICATES, Reason::BAD_CERTIFICATES));
    let (reason, words) = told?;
    let tls = view.pool.tls.as_ref();
    let secret = tls.map_or("", |tls| &tls.secret_name);
    Some((reason, format!("correct the Secret {secret}: {words}")))
}

/// A member with expired certificates serves no clients, although the group keeps running.
fn expired(view: &View<'_>) -> Option<Told> {
    problem(view, EXPIRED_CERTIFICATES, Reason::BAD_CERTIFICATES)
}

/// A stalled or full disk, or a kind-specific problem that affects readiness.
fn bad_disk(view: &View<'_>) -> Option<Told> {
    problem(view, DISK_STALLED, Reason::DISK_STALLED)
        .or_else(|| problem(view, DISK_FULL, Reason::DISK_FULL))
        .or_else(|| own_problem(view, true))
}

/// The first kind-specific problem of this severity.
fn own_problem(view: &View<'_>, is_grave: bool) -> Option<Told> {
    let own = view.pool.program.problems.iter();
    own.filter(|own| own.is_grave == is_grave)
        .find_map(|own| problem(view, own.code, Reason(own.code)))
}

/// The first member that reports the problem with this code.
fn problem(view: &View<'_>, code: &str, reason: Reason) -> Option<Told> {
    view.members.values().find_map(|member| {
        let mut problems = member
            .status
            .into_iter()
            .flat_map(|status| &status.problems);
        let found = problems.find(|problem| problem.code == code)?;
        let pod = view.pod_name(member.ordinal);
        Some((reason, format!("{pod}: {}", found.message)))
    })
}

/// Why the resource is not Ready.
fn unready(crew: &dyn Crew<'_>, step: &Step, trouble: Option<&Told>) -> Option<Told> {
    let view = crew.view();
    if let Some(outage) = crew.outage() {
        let busy = || step.busy.as_ref().map(|(_, words)| words.clone());
        let why = || (outage.reason, busy().unwrap_or(outage.brief));
        return Some(trouble.cloned().unwrap_or_else(why));
    }
    if view.lacks_set() && view.pool.paused {
        let words = "its StatefulSet is gone: neither it nor deleted pods are recreated until spec.paused is false";
        return Some((Reason::PAUSED, words.to_owned()));
    }
    let busy = step.busy.as_ref();
    if let Some(busy) = busy.filter(|(reason, _)| *reason != Reason::PAUSED) {
        // What blocks progress is more useful than the current phase.
        let own = view.pool.program.problems;
        let is_beside = |reason: &Reason| {
            let mut own = own.iter().filter(|own| !own.is_grave);
            [Reason::MEMBER_UNAVAILABLE, Reason::SPREAD_VIOLATED].contains(reason)
                || own.any(|own| own.code == reason.0)
        };
        let cause = trouble.filter(|(reason, _)| !is_beside(reason));
        return Some(cause.unwrap_or(busy).clone());
    }
    let lacking = crew
        .incomplete()
        .or_else(|| bad_disk(view))
        .or_else(|| expired(view))
        .or_else(|| other_version(view));
    if lacking.is_some() {
        return lacking;
    }
    if view.is_between_revisions()
        || rollout::is_needed(view)
        || pace::is_under_way(view)
        || view.replicas() != Some(view.wanted())
    {
        return Some((Reason::WAITING, "a change is in progress".to_owned()));
    }
    if let Some(told) = taken_back(view) {
        return Some(told);
    }
    let ready = view.ready_pods();
    (ready < view.wanted()).then(|| {
        let words = format!("{ready} of {} pods are ready for clients", view.wanted());
        (Reason::WAITING, words)
    })
}

/// The status of a rollout that is in progress or was rolled back.
fn rollout_report(crews: &[&dyn Crew<'_>], step: &Step) -> Option<Rollout> {
    let view = crews.first()?.view();
    if view.is_taken_back() {
        return still_taken_back(crews, view);
    }
    let course = view.pool.course.as_ref();
    let course = course.filter(|course| course.spec.is_some());
    let noted = course.and_then(|course| course.progress(view.old));
    let progress = step.progress.as_ref().or(noted);
    let both = course.zip(progress);
    let is_unfinished =
        both.is_some_and(|(course, progress)| pace::is_unfinished(course, progress));
    let is_under_way = |crew: &&dyn Crew<'_>| {
        let view = crew.view();
        view.is_between_revisions() || rollout::is_needed(view)
    };
    if !is_unfinished && !crews.iter().any(is_under_way) {
        return None;
    }
    let updated = count(crews, |crew, member| {
        let view = crew.view();
        !view.publishes && member.revision() == view.update_revision() && crew.counts(member)
    });
    Some(Rollout {
        target: view.pool.release.clone(),
        updated,
        progress: progress.cloned(),
    })
}

/// Keeps the rolled-back status across unrelated spec changes, and across operator versions that build other templates.
fn still_taken_back(crews: &[&dyn Crew<'_>], view: &View<'_>) -> Option<Rollout> {
    let old = view.old?.rollout.as_ref()?;
    let course = view.pool.course.as_ref()?;
    let progress = old.progress.clone().map(|progress| Progress {
        template: course.template.clone(),
        generation: course.generation,
        ..progress
    });
    let updated = count(crews, |crew, member| {
        let view = crew.view();
        member.pod.is_some() && !view.publishes && !view.is_at_update(member)
    });
    Some(Rollout {
        target: old.target.clone(),
        updated,
        progress,
    })
}

fn count(
    crews: &[&dyn Crew<'_>],
    is_such: impl for<'a> Fn(&dyn Crew<'a>, &Member<'a>) -> bool,
) -> i32 {
    let such = crews.iter().map(|crew| {
        let members = crew.view().members.values();
        members.filter(|member| is_such(*crew, member)).count()
    });
    i32::try_from(such.sum::<usize>()).unwrap_or(i32::MAX)
}
