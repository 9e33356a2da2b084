//! Tells the operator when a Raft member is healthy and when it may be restarted or removed, by implementing [`MemberSet`].

use quorate_wire::{GroupRequest, MemberState, Suffrage};

use super::leader::LeaderView;
use super::view::{Group, Voters};
use super::{marks, predicates, status};
use crate::pool::{
    Disruption, Member, MemberSet, Outage, Reason, ReasonMessage, RefusalMessage, Step, View,
    deleted_claims, is_idle, refuse,
};
use crate::{Leadership, Refusal};

impl<'a> MemberSet<'a> for Group<'a> {
    fn view(&self) -> &View<'a> {
        &self.view
    }

    /// Without a leader, the membership is read from the claims' annotations.
    fn min_replicas(&self) -> i32 {
        let highest = match self.leader_view {
            Some(_) => self
                .configured()
                .filter(|(_, member)| {
                    member.suffrage != Suffrage::Learner || !self.is_unknown(member)
                })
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

    fn is_configured(&self, ordinal: i32) -> bool {
        self.configured()
            .any(|(configured, _)| configured == ordinal)
    }

    /// A healthy voter, a running learner, or a serving member outside the group.
    fn is_healthy(&self, member: &Member<'a>) -> bool {
        let Some(id) = member.id() else { return false };
        match self.part(id) {
            Some(Suffrage::Learner) => member.state() == Some(MemberState::Running),
            Some(_) => self.is_healthy_voter(id),
            None => self.is_outside(member) && member.status.is_some_and(|status| status.ready),
        }
    }

    fn waits_to_join(&self, member: &Member<'a>) -> bool {
        !self.is_outside(member) && member.state() == Some(MemberState::Empty)
    }

    fn is_active(&self, member: &Member<'a>) -> bool {
        let part = member.id().and_then(|id| self.part(id));
        let is_in_place = part.is_some_and(|part| part != Suffrage::Learner);
        (is_in_place || self.is_outside(member)) && self.is_healthy(member)
    }

    fn keeps_data(
        &self,
        member: &Member<'a>,
        disruption: Disruption,
    ) -> Result<(), RefusalMessage> {
        if disruption == Disruption::Restart {
            let has_other_copy = || predicates::may_replace_disk(self, member).is_ok();
            deleted_claims::may_restart(&self.view, member, has_other_copy)?;
        }
        self.restarts.risks.check(&self.view, member, disruption)
    }

    fn may_disrupt(
        &self,
        member: &Member<'a>,
        disruption: Disruption,
    ) -> Result<(), RefusalMessage> {
        self.keeps_data(member, disruption)?;
        match disruption {
            Disruption::Restart => predicates::may_restart(self, member),
            Disruption::Wipe => predicates::may_wipe(self, member),
            Disruption::Leave => {
                predicates::may_change(self)?;
                is_idle(self, member)
            }
        }
    }

    fn prepare(
        &self,
        member: &Member<'a>,
        _: Disruption,
        refused: &RefusalMessage,
    ) -> Option<Step> {
        let leads = refused.0 == Refusal::LeaderInPlace;
        let step = || self.transfer_leadership(member.ordinal, Reason::UPGRADING, refused);
        leads.then(step).flatten()
    }

    fn restart_impact(&self, _: &Member<'a>) -> Option<String> {
        let alone = self.leader_view.as_ref().is_some_and(LeaderView::is_alone);
        let outage = alone.then(|| "a single-member group is unavailable meanwhile".to_owned());
        outage.or_else(|| self.restarts.impact.clone())
    }

    fn sole_copy(&self, member: &Member<'a>) -> Option<&str> {
        let reason = self.restarts.sole_copies.get(&member.ordinal);
        reason.map(String::as_str)
    }

    fn is_in_quorum(&self, member: &Member<'a>) -> bool {
        !self.is_outside(member)
    }

    fn leader(&self) -> Option<i32> {
        self.leader_view.as_ref().map(|lead| lead.ordinal)
    }

    fn leadership(&self) -> Option<Leadership> {
        status::leadership(self)
    }

    fn may_lead(&self, member: &Member<'a>) -> bool {
        !self.is_outside(member)
    }

    fn transfer_leadership_to(&self, member: &Member<'a>) -> Step {
        let Some((lead, id)) = self.leader_view.as_ref().zip(member.id()) else {
            return Step::default();
        };
        if !lead.is_available(id) {
            return Step::default();
        }
        let to = Some(id.to_owned());
        let request = GroupRequest::TransferLeader(quorate_wire::TransferLeader { to });
        Step::with_actions(self.leader_request(lead, request))
    }

    fn may_orphan_pods(&self) -> Result<(), RefusalMessage> {
        let lead = predicates::may_change(self)?;
        let unhealthy = lead
            .voters()
            .filter(|voter| !self.is_healthy_voter(&voter.id));
        let names: Vec<_> = unhealthy.map(|voter| voter.name.as_str()).collect();
        if names.is_empty() {
            return Ok(());
        }
        let message = format!(
            "recreating the StatefulSet needs all members healthy; waiting for {}",
            names.join(", ")
        );
        refuse(Refusal::QuorumAtRisk, message)
    }

    /// Leadership is read from the quorum-confirmed leader instead. Without a leader, a restart may be the only fix.
    fn overrides_blocker(&self, blocker: &str) -> bool {
        blocker == "Leader" || self.leader_view.is_none()
    }

    /// If all members vote, the log is their only data, and the leader knows who holds it.
    fn can_assess_unreachable(&self, member: &Member<'a>) -> bool {
        let pod = self.view.pod_name(member.ordinal);
        let lead = self.leader_view.as_ref();
        matches!(self.spec.voters, Voters::All)
            && lead.is_none_or(|lead| lead.voters().any(|voter| voter.name == pod))
    }

    fn damage_advice(&self) -> Option<String> {
        self.cut_advice().or_else(|| self.damaged_majority_advice())
    }

    fn outage(&self) -> Option<Outage> {
        status::outage(self)
    }

    fn unhealthy_members(&self) -> Option<String> {
        status::unhealthy_members(self)
    }

    fn incomplete(&self) -> Option<ReasonMessage> {
        status::incomplete(self)
    }

    fn unhealthy_reason(&self, member: &Member<'a>) -> &'static str {
        status::unhealthy_reason(self, member)
    }

    fn ready_message(&self) -> String {
        match self.voters() {
            1 => "1 member is a voter".to_owned(),
            voters => format!("{voters} members are voters"),
        }
    }

    fn needs_scaling(&self) -> bool {
        let view = &self.view;
        let is_wanted =
            self.min_replicas() == self.voters() && view.replicas() == Some(view.wanted());
        self.leader_view.is_some() && !is_wanted
    }
}
