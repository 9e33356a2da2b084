//! Repairs damaged and lost members. Repair has priority over upgrades: an upgrade would either wait forever for the broken
//! member, or take a second voter down.

use quorate_wire::{ChangeMember, GroupRequest, MemberState, SetAside};

use super::predicates::{may_remove, may_replace_disk, may_wipe};
use super::{Group, Lead, marks};
use crate::Action;
use crate::planted::planted;
use crate::pool::claims::{get, note};
use crate::pool::repair::{left_behind, one_by_one, restart, wipe};
use crate::pool::{Crew, Member, Reason, Step};

impl<'a> Group<'a> {
    /// Repairs members first, then removes unknown and lost identities from the configuration.
    pub fn repair(&self) -> Step {
        let members = one_by_one(self.view.members.values(), |member| self.mend(member));
        if !members.actions.is_empty() {
            return members;
        }
        let stranger = self.remove_stranger();
        if stranger.busy.is_some() {
            return members.and(stranger);
        }
        members.and(self.remove_lost())
    }

    fn mend(&self, member: &Member<'a>) -> Step {
        let pod = self.view.pod_name(member.ordinal);
        // A member beyond the desired size and outside the configuration is about to be removed anyway.
        let stays = member.ordinal < self.view.wanted() || self.stays(member.ordinal);
        match member.state().filter(|_| stays) {
            Some(MemberState::Damaged) => {
                let why = member.status.and_then(|status| status.reason.as_deref());
                let why = why.unwrap_or("no reason reported");
                let (becomes, allowed, acts) = match self.set_aside(member) {
                    Some(acts) => ("quarantining its data", may_wipe(self, member), acts),
                    None => (
                        "replacing its disk and deleting its data",
                        may_replace_disk(self, member),
                        wipe(member),
                    ),
                };
                let words = format!("{pod} is damaged: {becomes} ({why})");
                Step::attempt(Reason::REPAIRING, allowed, words, acts)
            }
            // Its data is quarantined. It generates a new identity when it restarts.
            Some(MemberState::Removed) => {
                let words =
                    format!("restarting {pod} as an empty member; its old data is quarantined");
                Step::attempt(Reason::REPAIRING, Ok(()), words, restart(member))
            }
            Some(MemberState::Empty) if self.is_spent(member) => {
                let words = format!(
                    "{pod} was removed before it joined the group: replacing its empty disk"
                );
                let allowed = may_replace_disk(self, member);
                Step::attempt(Reason::REPAIRING, allowed, words, wipe(member))
            }
            _ => left_behind(self, member),
        }
    }

    /// Whether this identity's removal was requested. It is never added again, even if it never wrote anything.
    pub(super) fn is_spent(&self, member: &Member<'_>) -> bool {
        let Some(id) = member.id() else { return false };
        let removed = get(member, marks::REMOVED) == Some(id);
        removed && self.lead.is_some() && self.part(id).is_none() && !planted!(AddsRemovedIdentity)
    }

    /// Removes an identity whose disk now holds another one. An unreachable member is not considered lost.
    fn remove_lost(&self) -> Step {
        let Some(lead) = &self.lead else {
            return Step::default();
        };
        let lost = self.configured().find(|(ordinal, configured)| {
            let member = self.view.member(*ordinal);
            match member.state() {
                Some(MemberState::Empty | MemberState::Running) => {
                    member.id() != Some(configured.id.as_str())
                }
                Some(_) => false,
                None => planted!(RemovesTheUnreachable) && member.pod.is_some(),
            }
        });
        let Some((ordinal, configured)) = lost else {
            return Step::default();
        };
        let pod = self.view.pod_name(ordinal);
        let words = format!(
            "{pod} has a new disk or identity: removing its old identity {} from the group",
            configured.id
        );
        let allowed = may_remove(self, &pod, &configured.id);
        let acts = self.remove(lead, ordinal, &configured.id);
        Step::attempt(Reason::REPAIRING, allowed, words, acts)
    }

    /// Removes a learner that an external change added, like any other drift.
    fn remove_stranger(&self) -> Step {
        let (Some(lead), Some(stranger)) = (&self.lead, self.stranger()) else {
            return Step::default();
        };
        let (id, name, address) = (&stranger.id, &stranger.name, &stranger.address);
        let words = format!(
            "the learner {name} ({id}) at {address} is not a member of this cluster: removing it"
        );
        let allowed = may_remove(self, name, id);
        Step::attempt(
            Reason::REPAIRING,
            allowed,
            words,
            self.ask_removal(lead, id),
        )
    }

    /// Annotates the claim, then requests the removal. If the operator dies in between, the annotation has no effect while the
    /// identity is in the configuration.
    pub(super) fn remove(&self, lead: &Lead<'_>, ordinal: i32, id: &str) -> Vec<Action> {
        let mark = note(&self.view, &self.view.member(ordinal), marks::REMOVED, id);
        mark.into_iter().chain(self.ask_removal(lead, id)).collect()
    }

    fn ask_removal(&self, lead: &Lead<'_>, id: &str) -> Option<Action> {
        let change = ChangeMember {
            configuration_index: lead.configuration.index,
        };
        let request = GroupRequest::Remove {
            id: id.to_owned(),
            change,
        };
        self.ask_leader(lead, request)
    }

    /// Asks a damaged member to quarantine its data, after which it reports `Removed`. This happens once per disk: a disk that
    /// damaged the data of two identities does not get a third.
    fn set_aside(&self, member: &Member<'_>) -> Option<Vec<Action>> {
        let id = member
            .id()
            .filter(|_| member.status.is_some_and(|status| status.can_set_aside))?;
        let earlier = get(member, marks::SET_ASIDE);
        if earlier.is_some_and(|earlier| earlier != id) {
            return None;
        }
        let request = GroupRequest::SetAside(SetAside {
            incarnation: id.to_owned(),
        });
        // Only a claim can record the quarantine.
        member.claim?;
        let ask = self.ask(member, request)?;
        let mark = note(&self.view, member, marks::SET_ASIDE, id);
        Some(mark.into_iter().chain([ask]).collect())
    }
}
