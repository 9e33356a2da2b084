//! Tells a slow member from a lost one. This affects only the conditions: for every safety check, a
//! member that missed its last poll has no status.

use std::time::Duration;

use quorate_api::{ConditionType, Status, condition};

use super::claims::get;
use super::member_set::MemberSet;
use super::observed_members::Member;
use super::rollout::{self, START_TIMEOUT};
use super::step::{Reason, ReasonMessage};
use super::stuck::has_elapsed;
use super::view::View;
use crate::{INCARNATION, LEFT, Platform};

/// How long a symptom must last while the pods stay Ready, as those of a dead node do for most of a
/// minute. With a poll before and after it, a failure is reported within 30 s.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(10);

/// The causes of `Degraded` that a missed poll or an election can produce.
const SYMPTOMS: [Reason; 3] = [
    Reason::MEMBER_UNAVAILABLE,
    Reason::NO_LEADER,
    Reason::UPGRADE_STOPPED,
];

/// A symptom that no readiness probe confirms yet. `Degraded` keeps its value meanwhile.
pub(super) struct Unconfirmed {
    pub symptom: ReasonMessage,
    /// Whether `Ready` stays true, and `Progressing` keeps its value.
    pub stays_ready: bool,
}

impl Unconfirmed {
    /// `problem` and `not_ready` are the causes that this observation alone would report.
    pub fn of(
        member_sets: &[&dyn MemberSet<'_>],
        problem: Option<&ReasonMessage>,
        not_ready: Option<&ReasonMessage>,
        generation: Option<i64>,
    ) -> Option<Self> {
        let views = || member_sets.iter().map(|member_set| member_set.view());
        let first = views().next()?;
        let old = first.old_status?;
        let since = condition(&old.conditions, ConditionType::Unconfirmed);
        let since = since.map(|it| &it.last_transition_time);
        if since.is_some() && has_elapsed(first, since, CONFIRMATION_DELAY) {
            return None;
        }
        let symptom = problem.filter(|(reason, _)| SYMPTOMS.contains(reason));
        let waiting = not_ready.filter(|(reason, _)| *reason == Reason::WAITING);
        if was_ready(old, generation) && views().all(is_steady) {
            return Some(Self {
                symptom: symptom.or(waiting)?.clone(),
                stays_ready: true,
            });
        }
        let members = || views().flat_map(|view| view.members.values());
        let is_slow = members().any(|member| member.process().is_silent_and_ready())
            && !members().any(|member| is_silent(member) && !member.is_ready());
        // The rollout's own leadership transfers and promotions make an updated member unhealthy
        // for a moment.
        let may_change_role = symptom.is_some_and(|(reason, _)| *reason == Reason::UPGRADE_STOPPED)
            && (member_sets.iter()).all(|it| rollout::late_members_have_served(*it));
        let is_confirmed = first.was_degraded_by(&SYMPTOMS)
            || first.was_degraded_by(&[Reason::PROGRESS_DEADLINE_EXCEEDED]);
        let is_doubtful = (is_slow || may_change_role) && !is_confirmed;
        Some(Self {
            symptom: symptom.filter(|_| is_doubtful)?.clone(),
            stays_ready: false,
        })
    }
}

fn was_ready(status: &Status, generation: Option<i64>) -> bool {
    condition(&status.conditions, ConditionType::Ready)
        .is_some_and(|ready| ready.status == "True" && ready.observed_generation == generation)
}

/// Whether the pool has exactly its wanted pods, all of them Ready and at the newest revision.
fn is_steady(view: &View<'_>) -> bool {
    let mut members = (0..view.wanted()).map(|ordinal| view.member(ordinal));
    view.replicas() == Some(view.wanted())
        && !view.is_between_revisions()
        && !rollout::is_needed(view)
        && members.all(|member| member.is_ready() && !member.is_terminating())
}

fn is_silent(member: &Member<'_>) -> bool {
    member.status.is_none() && member.has_served() && !member.is_terminating()
}

/// Whether a pod outlives its grace period, as one on a dead node does. On Kubernetes the deletion
/// timestamp is the end of that period. `quorate up` has no node that could die.
fn is_stuck_terminating(view: &View<'_>, member: &Member<'_>) -> bool {
    let deadline = member
        .pod
        .and_then(|pod| pod.metadata.deletion_timestamp.as_ref());
    view.env.platform != Platform::Local
        && deadline.is_some()
        && has_elapsed(view, deadline, START_TIMEOUT)
}

/// Whether a scale-in has taken the member out of the pool. Its pod and its claim may still exist.
pub(crate) fn is_removed(view: &View<'_>, member: &Member<'_>) -> bool {
    let has_left = get(member, LEFT).is_some_and(|id| get(member, INCARNATION) == Some(id));
    let is_beyond_set = view.replicas().is_some_and(|it| member.ordinal >= it);
    member.ordinal >= view.wanted() && (has_left || is_beyond_set)
}

/// Names the members that have served and no longer respond. No change in progress explains that.
pub(crate) fn unresponsive_members(view: &View<'_>) -> Option<ReasonMessage> {
    let members = view.members.values();
    let is_missed = |member: &Member<'_>| is_silent(member) && !is_removed(view, member);
    let lost = members.filter(|member| is_missed(member) || is_stuck_terminating(view, member));
    let lost: Vec<_> = lost.collect();
    let cause = lost.first()?.status_error?;
    let names: Vec<_> = lost.iter().map(|it| view.pod_name(it.ordinal)).collect();
    let message = format!("no response from {}: {cause}", names.join(", "));
    Some((Reason::MEMBER_UNAVAILABLE, message))
}

/// Whether the member's pod is being created or replaced, and is not overdue.
pub(crate) fn is_starting(view: &View<'_>, member: &Member<'_>) -> bool {
    if member.pod.is_none() {
        return view.set.is_some() || !view.pool.paused;
    }
    if member.is_terminating() {
        return !is_stuck_terminating(view, member);
    }
    !member.has_served() && !rollout::is_overdue(view, member)
}
