//! Moves leadership and load to the canaries before analysis, so that the new revision is tested under real work.

use quorate_wire::GiveWay;

use super::census::Member;
use super::crew::Crew;
use super::step::Step;
use crate::Action;

/// Whether the pool has a single leader and a canary is eligible to replace it.
pub(super) fn could_lead(crew: &dyn Crew<'_>) -> bool {
    crew.leader().is_some() && new(crew).any(|member| crew.may_lead(member))
}

/// Transfers leadership to a healthy canary.
pub(super) fn leadership(crew: &dyn Crew<'_>) -> Step {
    let heir = new(crew).find(|member| crew.may_lead(member) && crew.is_healthy(member));
    heir.map(|member| crew.lead_by(member)).unwrap_or_default()
}

/// For pools with many leaders: describes the load that a canary is missing, with the step that moves it there.
/// Load held by another canary does not count as missing.
pub(super) fn share(crew: &dyn Crew<'_>) -> Option<(String, Step)> {
    let view = crew.view();
    new(crew).find_map(|member| {
        let lacking = member.status?.lacking_share.as_ref()?;
        let holder = lacking.held_by.as_ref().and_then(|pod| view.ordinal(pod));
        let holder = holder.map(|ordinal| view.member(ordinal));
        if holder.is_some_and(|holder| view.is_at_update(&holder)) {
            return None;
        }
        let asked = holder
            .filter(|_| crew.is_healthy(member))
            .and_then(|holder| {
                Action::ask(&view.pod_name(holder.ordinal), &holder, GiveWay {}.into())
            });
        let words = format!("{}: {}", view.pod_name(member.ordinal), lacking.message);
        Some((words, Step::acts(asked)))
    })
}

/// The updated members, highest ordinal first.
fn new<'c, 'a>(crew: &'c dyn Crew<'a>) -> impl Iterator<Item = &'c Member<'a>> {
    let view = crew.view();
    let members = view.members.values().rev();
    members.filter(|member| view.is_at_update(member))
}
