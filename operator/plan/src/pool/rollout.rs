//! A new revision goes to one member at a time, from the top: the partition says how far it may reach, also when a
//! node dies. Who must hand over first does, to the lowest ordinal: it is restarted last.

use std::time::Duration;

use super::census::Member;
use super::crew::{Crew, Loss};
use super::predicates::may_restart;
use super::repair::restart;
use super::step::{Reason, Refusing, Step};
use super::stuck;
use super::view::View;
use crate::Refusal;
use crate::planted::planted;

/// How long a new pod may take before the operator says that it does not start.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);

/// A node that fails ends a process once.
const MOST_RESTARTS: i32 = 3;

/// Whether any pod is not at the newest revision, or another template is about to be published.
pub fn is_needed(view: &View<'_>) -> bool {
    highest_outdated(view).is_some() || view.publishes
}

/// While another phase is busy no member may be restarted beside: what was granted and not used is taken back.
pub fn take_back(view: &View<'_>) -> Step {
    let granted = highest_outdated(view).filter(|ordinal| *ordinal >= view.partition());
    match granted.filter(|_| !view.publishes) {
        Some(ordinal) => Step::default().partition(view.pool.name.name, ordinal + 1),
        None => Step::default(),
    }
}

/// The next member gets the new revision, when the last one is back.
pub fn roll(crew: &dyn Crew<'_>) -> Step {
    let view = crew.view();
    if view.publishes {
        return Step::waits(
            Reason::UPGRADING,
            "the new revision is published, and fenced off",
        );
    }
    if view.replicas().is_none() {
        let has_run = view.lacks_set() || view.old.is_some_and(|old| old.stable.is_some());
        return match has_run {
            true => Step::waits(Reason::REPAIRING, "recreating the missing StatefulSet"),
            false => Step::waits(Reason::FORMING, "creating the StatefulSet"),
        };
    }
    if view.replicas() != Some(view.base(crew.floor()).replicas) {
        return Step::waits(
            Reason::REPAIRING,
            "restoring the StatefulSet's replica count, which was changed outside the operator",
        );
    }
    match highest_outdated(view) {
        Some(ordinal) if updated(view, ordinal) >= share(view) => hold(crew, ordinal),
        Some(ordinal) => upgrade(crew, ordinal),
        None => settle(crew),
    }
}

/// How many members may run the newest revision now. What is not noted yet has not begun.
fn share(view: &View<'_>) -> i32 {
    let Some(course) = view.course().filter(|_| view.is_between_revisions()) else {
        return i32::MAX;
    };
    match course.progress(view.old) {
        Some(progress) => course.step(progress).map_or(i32::MAX, |step| step.members),
        None => 0,
    }
}

/// How many run it, where this is the highest that does not.
fn updated(view: &View<'_>, outdated: i32) -> i32 {
    view.replicas().unwrap_or(0) - 1 - outdated
}

/// Whether so many members run the newest revision, or all, and are back.
pub fn has_reached(crew: &dyn Crew<'_>, members: i32) -> bool {
    let view = crew.view();
    match highest_outdated(view) {
        Some(ordinal) => {
            updated(view, ordinal) >= members && previous_is_back(crew, ordinal).is_ok()
        }
        None => previous_is_back(crew, -1).is_ok(),
    }
}

/// No more members get it for now; those that did are waited for.
fn hold(crew: &dyn Crew<'_>, ordinal: i32) -> Step {
    let fence = Step::default().partition(crew.view().pool.name.name, ordinal + 1);
    match previous_is_back(crew, ordinal) {
        Ok(()) => fence,
        Err(refused) => {
            let stopped = stop(crew, &refused);
            let waits = Step::attempt(Reason::UPGRADING, Err(refused), "", None);
            waits.and(stopped).and(fence)
        }
    }
}

/// The first member that had time to come up with the newest revision and did not, or ends again and again, with what it lacks.
pub fn ailing(crew: &dyn Crew<'_>) -> Option<String> {
    let view = crew.view();
    view.members.values().rev().find_map(|member| {
        let why = match member.restarts() {
            _ if is_late(crew, member) => lack(crew, member),
            restarts if restarts >= MOST_RESTARTS && view.is_at_update(member) => {
                format!("it ended {restarts} times")
            }
            _ => return None,
        };
        Some(format!("{}: {why}", view.pod_name(member.ordinal)))
    })
}

/// What a member lacks that did not come up.
pub fn lack<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> String {
    let view = crew.view();
    let wrong = other_version(view, member).map(|why| format!("it {why}"));
    let wrong = wrong.or_else(|| stuck::not_starting(view, member));
    let lacks = || member.silence.unwrap_or_else(|| crew.lacks(member));
    wrong.unwrap_or_else(|| lacks().to_owned())
}

fn upgrade(crew: &dyn Crew<'_>, ordinal: i32) -> Step {
    let view = crew.view();
    let (member, pool) = (view.member(ordinal), view.pool.name.name);
    let granted = ordinal >= view.partition();
    let allowed = previous_is_back(crew, ordinal).and_then(|()| may_restart(crew, &member));
    // What was granted while it could be spared is taken back until it can be again.
    let fence = || Step::default().partition(pool, ordinal + 1);
    match allowed {
        Ok(()) => {
            let pod = view.pod_name(ordinal);
            let price = crew.price(&member);
            // The progress message is what `quorate plan` prints.
            let impact = price.as_ref().map(|price| format!("; {price}"));
            let impact = impact.unwrap_or_default();
            let price = price.map(|price| {
                let words = format!("{pod} restarts: {price}");
                Step::told(Reason::UPGRADING, words)
            });
            // The controller does this too, but not while some other pod is not ready.
            let deletion = restart(&member).filter(|_| granted);
            Step::acts(deletion)
                .and(price.unwrap_or_default())
                .and(Step::waits(
                    Reason::UPGRADING,
                    match view.is_taken_back() {
                        true => format!("{pod} goes back to what ran before{impact}"),
                        false => format!("{pod} gets the new revision{impact}"),
                    },
                ))
                .partition(pool, ordinal)
        }
        Err(refused) => {
            if let Some(prepared) = crew.prepare(&member, Loss::Restart, &refused) {
                return prepared.and(fence());
            }
            let stopped = stop(crew, &refused);
            let waits = Step::attempt(Reason::UPGRADING, Err(refused), "", None).and(stopped);
            if granted { waits.and(fence()) } else { waits }
        }
    }
}

/// Every pod is at the newest revision: nothing is left to fence. The last one to be restarted is waited for like the
/// others.
fn settle(crew: &dyn Crew<'_>) -> Step {
    let view = crew.view();
    let mut all = 0..view.replicas().unwrap_or(0);
    let step = if all.all(|ordinal| view.is_at_update(&view.member(ordinal))) {
        Step::default().partition(view.pool.name.name, 0)
    } else {
        Step::default()
    };
    if !view.is_between_revisions() {
        return step;
    }
    match previous_is_back(crew, -1) {
        Ok(()) => step,
        Err(refused) => {
            let stopped = stop(crew, &refused);
            step.and(Step::attempt(Reason::UPGRADING, Err(refused), "", None))
                .and(stopped)
        }
    }
}

/// The members above this one are there at the new revision, and count.
fn previous_is_back(crew: &dyn Crew<'_>, ordinal: i32) -> Result<(), Refusing> {
    if planted!(UpgradesTwoAtOnce) {
        return Ok(());
    }
    let view = crew.view();
    let above = ordinal + 1..view.replicas().unwrap_or(0);
    let stays = |ordinal: &i32| *ordinal < view.wanted() || crew.stays(*ordinal);
    for member in above.filter(stays).map(|above| view.member(above)) {
        let pod = view.pod_name(member.ordinal);
        let wait = |words: String| Err((Refusal::PreviousNotReady, words));
        if member.status.is_none() || !view.is_at_update(&member) {
            return wait(format!(
                "{pod} is not back: {}",
                member
                    .silence
                    .unwrap_or("it has no pod at the new revision")
            ));
        }
        if let Some(why) = other_version(view, &member) {
            return wait(format!("{pod} {why}"));
        }
        if !crew.is_healthy(&member) && !crew.waits_to_join(&member) {
            return wait(format!("{pod} is back, but not caught up"));
        }
    }
    Ok(())
}

/// Says that the revision goes no further, once the member had time to start.
fn stop<'a>(crew: &dyn Crew<'a>, refused: &Refusing) -> Step {
    let view = crew.view();
    let late = |member: &&Member<'a>| is_late(crew, member);
    let stopped = view.members.values().rev().find(late);
    Step {
        stopped: stopped
            .filter(|_| refused.0 == Refusal::PreviousNotReady)
            .map(|member| (view.pool.name.name, member.ordinal)),
        ..Step::default()
    }
}

/// A member that had time to start at the newest revision, and did not get there.
fn is_late<'a>(crew: &dyn Crew<'a>, member: &Member<'a>) -> bool {
    let view = crew.view();
    let old_enough = member.age(view.now).is_some_and(|age| age > PATIENCE);
    let arrived = crew.is_healthy(member) && other_version(view, member).is_none();
    old_enough && view.is_at_update(member) && !arrived
}

/// A binary of another version than the one specified.
pub fn other_version(view: &View<'_>, member: &Member<'_>) -> Option<String> {
    let wanted = view.pool.release.version.as_ref()?;
    let version = &member.status?.version;
    (version != wanted).then(|| {
        format!("reports version {version}, not {wanted}: the image is not what its name says")
    })
}

fn highest_outdated(view: &View<'_>) -> Option<i32> {
    if planted!(KeepsTheRejected) && view.is_taken_back() {
        return None;
    }
    let replicas = view.replicas()?;
    let outdated = |ordinal: &i32| {
        let member = view.member(*ordinal);
        // One that is gone comes back at the newest revision above the partition.
        match member.pod {
            Some(_) => !view.is_at_update(&member),
            None => *ordinal < view.partition() && view.is_between_revisions(),
        }
    };
    (0..replicas).rev().find(outdated)
}
