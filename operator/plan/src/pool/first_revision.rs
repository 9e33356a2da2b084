//! Replaces a first revision that was superseded before it ever served. A rolling update could not:
//! its first updated member may need the others to become ready.

use super::observed_members::Member;
use super::repair::restart;
use super::rollout::START_TIMEOUT;
use super::step::{Reason, Step};
use super::view::View;
use crate::planted::planted;

/// Whether the pool has a newer revision than its first, and no member has ever served.
pub(super) fn is_abandoned(view: &View<'_>) -> bool {
    let ran = |member: &Member<'_>| {
        let is_up = member.status.map_or(member.is_ready(), |it| it.ready);
        if planted!(RecreatesPodsThatServed) {
            return is_up;
        }
        is_up || member.has_served()
    };
    let is_superseded = view.is_between_revisions() && !view.has_new_template;
    is_superseded && !view.has_been_ready() && !view.members.values().any(ran)
}

/// Recreates all pods at the newest revision. The controller may take seconds to act, so this first
/// waits for members that are only starting or briefly down.
pub(super) fn replace(view: &View<'_>) -> Step {
    if !is_abandoned(view) {
        return Step::default();
    }
    let pods = Vec::from_iter(view.members.values().filter(|it| it.pod.is_some()));
    let outdated = Vec::from_iter(pods.iter().copied().filter(|it| !view.is_updated(it)));
    let mut is_broken = is_broken(&pods);
    let mut are_late = pods.iter().all(|member| {
        member.fails_to_start() || member.age(view.now).is_some_and(|age| age > START_TIMEOUT)
    });
    if planted!(RecreatesPodsThatServed) {
        is_broken = true;
        are_late = true;
    }
    if !is_broken && outdated.is_empty() && view.partition() == 0 {
        return Step::default();
    }
    if view.lacks_pods() || !are_late {
        let message = "waiting to see whether the first revision runs";
        return Step::waits(Reason::FORMING, message);
    }
    let pool = view.pool.name.name;
    let message = "recreating the pods, because their revision never ran and was superseded";
    let step = Step::waits(Reason::FORMING, message).partition(pool, 0);
    if is_broken {
        // Pods below a later partition return at the StatefulSet's current revision. Without pods,
        // the controller makes the newest revision the current one.
        return step.replicas(pool, 0);
    }
    // Such pods may only wait for a node or a Secret, so the pool keeps its size.
    step.and(Step::with_actions(outdated.into_iter().filter_map(restart)))
}

/// Whether no pod can be running: there is none, or all have a revision that fails to start.
fn is_broken(pods: &[&Member<'_>]) -> bool {
    let fails = |revision| {
        pods.iter()
            .any(|it| it.revision() == revision && it.fails_to_start())
    };
    pods.iter().all(|member| fails(member.revision()))
}
