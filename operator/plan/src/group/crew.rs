//! [`MemberSet`] for a Raft group: disruption rules and health.

use quorate_wire::{GroupRequest, MemberState, Part};

use super::lead::Lead;
use super::view::{Group, Voters};
use super::{marks, predicates, told};
use crate::Refusal;
use crate::pool::{
    Crew, Loss, Member, Outage, Reason, Refusing, Step, Told, View, is_idle, refuse,
};

impl<'a> Crew<'a> for Group<'a> {
    fn view(&self) -> &View<'a> {
        &self.view
    }

    /// Without a leader, the membership is read from the claims' annotations.
    fn floor(&self) -> i32 {
        let highest = match self.lead {
            Some(_) => self
                .configured()
                .filter(|(_, member)| member.part != Part::Learner || !self.is_strange(member))
                .map(|(ordinal, _)| ordinal)
                .max(),
            None => self
                .view
                .members
                .values()
                .filter(|member| marks::is_counted(member))
                .map(|member| member.ordinal)
                .max(),
        };
        highest.map_or(0, |ordinal| ordinal + 1)
    }

    fn stays(&self, ordinal: i32) -> bool {
        self.configured()
            .any(|(configured, _)| configured == ordinal)
    }

    /// A healthy voter, a running learner, or a serving member outside the group.
    fn is_healthy(&self, member: &Member<'a>) -> bool {
        let Some(id) = member.id() else { return false };
        match self.part(id) {
            Some(Part::Learner) => member.state() == Some(MemberState::Running),
            Some(_) => self.is_healthy_voter(id),
            None => self.is_outside(member) && member.status.is_some_and(|status| status.ready),
        }
    }

    fn waits_to_join(&self, member: &Member<'a>) -> bool {
        !self.is_outside(member) && member.state() == Some(MemberState::Empty)
    }

    fn counts(&self, member: &Member<'a>) -> bool {
        let part = member.id().and_then(|id| self.part(id));
        let is_in_place = part.is_some_and(|part| part != Part::Learner);
        (is_in_place || self.is_outside(member)) && self.is_healthy(member)
    }

    fn may_lose(&self, member: &Member<'a>, loss: Loss) -> Result<(), Refusing> {
        match loss {
            Loss::Restart => predicates::may_restart(self, member),
            Loss::Wipe => predicates::may_wipe(self, member),
            Loss::Leave => {
                predicates::may_change(self)?;
                is_idle(self, member)
            }
        }
    }

    fn prepare(&self, member: &Member<'a>, _: Loss, refused: &Refusing) -> Option<Step> {
        let leads = refused.0 == Refusal::LeaderInPlace;
        let step = || self.hand_over(member.ordinal, Reason::UPGRADING, refused);
        leads.then(step).flatten()
    }

    fn price(&self, _: &Member<'a>) -> Option<String> {
        let alone = self.lead.as_ref().is_some_and(Lead::is_alone);
        let outage = alone.then(|| "a single-member group is unavailable meanwhile".to_owned());
        outage.or_else(|| self.restarts.impact.clone())
    }

    fn sole_copy(&self, member: &Member<'a>) -> Option<&str> {
        let reason = self.restarts.sole_copies.get(&member.ordinal);
        reason.map(String::as_str)
    }

    fn leader(&self) -> Option<i32> {
        self.lead.as_ref().map(|lead| lead.ordinal)
    }

    fn may_lead(&self, member: &Member<'a>) -> bool {
        !self.is_outside(member)
    }

    fn lead_by(&self, member: &Member<'a>) -> Step {
        let Some((lead, id)) = self.lead.as_ref().zip(member.id()) else {
            return Step::default();
        };
        if !lead.counts(id) {
            return Step::default();
        }
        let to = Some(id.to_owned());
        let request = GroupRequest::TransferLeader(quorate_wire::TransferLeader { to });
        Step::acts(self.ask_leader(lead, request))
    }

    fn may_be_without_set(&self) -> Result<(), Refusing> {
        let lead = predicates::may_change(self)?;
        let unhealthy = lead
            .voters()
            .filter(|voter| !self.is_healthy_voter(&voter.id));
        let names: Vec<_> = unhealthy.map(|voter| voter.name.as_str()).collect();
        if names.is_empty() {
            return Ok(());
        }
        let words = format!(
            "recreating the StatefulSet needs all members healthy; waiting for {}",
            names.join(", ")
        );
        refuse(Refusal::QuorumAtRisk, words)
    }

    /// Leadership is read from the quorum-confirmed leader instead. Without a leader, a restart may be the only fix.
    fn judges_itself(&self, blocker: &str) -> bool {
        blocker == "Leader" || self.lead.is_none()
    }

    /// If all members vote, the log is their only data, and the leader knows who holds it.
    fn vouches_for(&self, member: &Member<'a>) -> bool {
        let pod = self.view.pod_name(member.ordinal);
        let lead = self.lead.as_ref();
        matches!(self.spec.voters, Voters::All)
            && lead.is_none_or(|lead| lead.voters().any(|voter| voter.name == pod))
    }

    fn outage(&self) -> Option<Outage> {
        told::outage(self)
    }

    fn weakness(&self) -> Option<String> {
        told::weakness(self)
    }

    fn incomplete(&self) -> Option<Told> {
        told::incomplete(self)
    }

    fn lacks(&self, member: &Member<'a>) -> &'static str {
        told::lacks(self, member)
    }

    fn whole(&self) -> String {
        format!("{} members vote", self.voters())
    }

    fn is_to_scale(&self) -> bool {
        let view = &self.view;
        let is_wanted = self.floor() == self.voters() && view.replicas() == Some(view.wanted());
        self.lead.is_some() && !is_wanted
    }
}
