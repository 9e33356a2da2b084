//! How the operator replaces Raft members whose data is corrupt or lost. Repair has priority over upgrades: an upgrade would
//! either wait forever for the broken member, or take a second voter down.

use quorate_wire::{ChangeMember, GroupRequest, MemberState, Quarantine};

use super::predicates::{may_remove, may_replace_disk, may_wipe};
use super::{Group, LeaderView, marks};
use crate::Action;
use crate::planted::planted;
use crate::pool::claims::{annotate, get};
use crate::pool::repair::{one_by_one, replace_if_stuck, restart, wipe};
use crate::pool::{Disruption, Member, MemberSet, Reason, Step};

impl<'a> Group<'a> {
    /// Repairs members first, then removes unknown and lost identities from the configuration.
    pub fn repair(&self) -> Step {
        let members = one_by_one(self.view.members.values(), |member| {
            self.repair_member(member)
        });
        if !members.actions.is_empty() {
            return members;
        }
        let unknown = self.remove_unknown_learner();
        if unknown.busy.is_some() {
            return members.and(unknown);
        }
        members.and(self.remove_lost())
    }

    fn repair_member(&self, member: &Member<'a>) -> Step {
        let pod = self.view.pod_name(member.ordinal);
        // A member beyond the desired size and outside the configuration is about to be removed anyway.
        let stays = member.ordinal < self.view.wanted() || self.is_configured(member.ordinal);
        match member.state().filter(|_| stays) {
            Some(MemberState::Damaged) => {
                let why = member.status.and_then(|status| status.reason.as_deref());
                let why = why.unwrap_or("no reason reported");
                let (becomes, allowed, actions) = match self.quarantine(member) {
                    Some(actions) => ("quarantining its data", may_wipe(self, member), actions),
                    None => (
                        "replacing its disk and deleting its data",
                        may_replace_disk(self, member),
                        wipe(member),
                    ),
                };
                let message = format!("{pod} is damaged: {becomes} ({why})");
                Step::attempt(Reason::REPAIRING, allowed, message, actions)
            }
            // Its data is quarantined. It generates a new identity when it restarts.
            Some(MemberState::Removed) => {
                let message =
                    format!("restarting {pod} as an empty member; its old data is quarantined");
                let allowed = self.keeps_data(member, Disruption::Restart);
                Step::attempt(Reason::REPAIRING, allowed, message, restart(member))
            }
            Some(MemberState::Empty) if self.is_retired(member) => {
                let message = format!(
                    "{pod} was removed before it joined the group: replacing its empty disk"
                );
                let allowed = may_replace_disk(self, member);
                Step::attempt(Reason::REPAIRING, allowed, message, wipe(member))
            }
            _ => replace_if_stuck(self, member),
        }
    }

    /// Whether this identity's removal was requested. It is never added again, even if it never wrote anything.
    pub(super) fn is_retired(&self, member: &Member<'_>) -> bool {
        let Some(id) = member.id() else { return false };
        let removed = get(member, marks::REMOVED) == Some(id);
        if planted!(AddsRemovedIdentity) {
            return false;
        }
        removed && self.leader_view.is_some() && self.part(id).is_none()
    }

    /// Removes an identity whose disk now holds another one. An unreachable member is not considered lost.
    fn remove_lost(&self) -> Step {
        let Some(lead) = &self.leader_view else {
            return Step::default();
        };
        let lost = self.configured().find(|(ordinal, configured)| {
            let member = self.view.member(*ordinal);
            match member.state() {
                Some(MemberState::Empty | MemberState::Running) => {
                    member.id() != Some(configured.id.as_str())
                }
                None if planted!(RemovesTheUnreachable) => member.pod.is_some(),
                _ => false,
            }
        });
        let Some((ordinal, configured)) = lost else {
            return Step::default();
        };
        let pod = self.view.pod_name(ordinal);
        let message = format!(
            "{pod} has a new disk or identity: removing its old identity {} from the group",
            configured.id
        );
        let allowed = may_remove(self, &pod, &configured.id);
        let actions = self.remove(lead, ordinal, &configured.id);
        Step::attempt(Reason::REPAIRING, allowed, message, actions)
    }

    /// Removes a learner that an external change added, like any other drift.
    fn remove_unknown_learner(&self) -> Step {
        let (Some(lead), Some(unknown)) = (&self.leader_view, self.unknown_learner()) else {
            return Step::default();
        };
        let (id, name, address) = (&unknown.id, &unknown.name, &unknown.address);
        let message = format!(
            "the learner {name} ({id}) at {address} is not a member of this cluster: removing it"
        );
        let allowed = may_remove(self, name, id);
        Step::attempt(
            Reason::REPAIRING,
            allowed,
            message,
            self.removal_request(lead, id),
        )
    }

    /// Annotates the claim, then requests the removal. If the operator dies in between, the annotation has no effect while the
    /// identity is in the configuration.
    pub(super) fn remove(&self, lead: &LeaderView<'_>, ordinal: i32, id: &str) -> Vec<Action> {
        let annotation = annotate(&self.view, &self.view.member(ordinal), marks::REMOVED, id);
        annotation
            .into_iter()
            .chain(self.removal_request(lead, id))
            .collect()
    }

    fn removal_request(&self, lead: &LeaderView<'_>, id: &str) -> Option<Action> {
        let change = ChangeMember {
            configuration_index: lead.configuration.index,
        };
        let request = GroupRequest::Remove {
            id: id.to_owned(),
            change,
        };
        self.leader_request(lead, request)
    }

    /// Asks a member with corrupt data to move it to a quarantine directory, after which it reports `Removed`. This happens once
    /// per disk: a disk that damaged the data of two identities does not get a third.
    fn quarantine(&self, member: &Member<'_>) -> Option<Vec<Action>> {
        let id = member
            .id()
            .filter(|_| member.status.is_some_and(|status| status.can_quarantine))?;
        let earlier = get(member, marks::QUARANTINED);
        if earlier.is_some_and(|earlier| earlier != id) {
            return None;
        }
        let request = GroupRequest::Quarantine(Quarantine {
            incarnation: id.to_owned(),
        });
        // Only a claim can record the quarantine.
        member.claim?;
        let action = self.member_request(member, request)?;
        let annotation = annotate(&self.view, member, marks::QUARANTINED, id);
        Some(annotation.into_iter().chain([action]).collect())
    }
}
