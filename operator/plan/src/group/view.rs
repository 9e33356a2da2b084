//! A group, as a kind specifies it and as it was observed.

use quorate_wire::{ConfiguredMember, GroupRequest, MemberState, Part};

use super::lead::Lead;
use super::restarts::RestartRules;
use crate::Action;
use crate::pool::{Member, Reason, Refusing, Step, View};

/// Who of a pool's members vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voters {
    /// Everyone.
    All,
    /// Those with the lowest ordinals, so many.
    First(i32),
}

/// A group, as a kind specifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupSpec {
    /// Its number inside the cluster.
    pub number: u64,
    /// Who votes.
    pub voters: Voters,
    /// How clients get what a member holds that has no leader, as the end of a sentence.
    pub salvage: &'static str,
    /// What else is on the members' disks, and perhaps nowhere else: then only a person replaces one.
    pub beside: Option<&'static str>,
}

/// A group and the pool whose members form it, as they were observed.
pub struct Group<'a> {
    pub(super) view: View<'a>,
    pub(super) spec: GroupSpec,
    /// What status says of its formation.
    pub(super) record: Option<quorate_api::Formation>,
    /// Confirmed by a quorum of its own configuration, so that it is not one that was deposed.
    pub(super) lead: Option<Lead<'a>>,
    pub(super) restarts: RestartRules,
}

impl<'a> Group<'a> {
    /// `record` is what the status says of the group.
    pub fn of(view: View<'a>, spec: GroupSpec, record: Option<quorate_api::Formation>) -> Self {
        let mut lead = Lead::of(&view.census, spec.number);
        if let Some(lead) = &mut lead {
            // Those whose restart is granted and not carried out yet: the StatefulSet's controller may take them away at any
            // time.
            let granted = view.members.range(view.partition()..);
            let outdated = granted
                .map(|(_, member)| member)
                .filter(|member| member.pod.is_some())
                .filter(|member| member.revision() != view.update_revision());
            lead.going = outdated.filter_map(Member::id).collect();
        }
        Group {
            view,
            spec,
            record,
            lead,
            restarts: RestartRules::default(),
        }
    }

    /// The same after a round: what it says of the group's formation stands.
    #[must_use]
    pub fn after(mut self, step: &Step) -> Self {
        self.record = step.group.clone().or(self.record);
        self
    }

    /// What is to be written to status.
    pub fn record(&self) -> Option<&quorate_api::Formation> {
        self.record.as_ref()
    }

    /// Who leads.
    pub fn lead(&self) -> Option<&Lead<'a>> {
        self.lead.as_ref()
    }

    pub(super) fn is_formed(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.formed)
    }

    /// How many members are to vote.
    pub(super) fn voters(&self) -> i32 {
        match self.spec.voters {
            Voters::All => self.view.wanted(),
            Voters::First(voters) => voters.min(self.view.wanted()),
        }
    }

    /// Everyone in the configuration, with the ordinal in the name.
    pub(super) fn configured(&self) -> impl Iterator<Item = (i32, &'a ConfiguredMember)> {
        let configuration = self.lead.as_ref().map(|lead| lead.configuration);
        configuration
            .into_iter()
            .flat_map(|configuration| &configuration.members)
            .filter_map(|member| Some((self.view.ordinal(&member.name)?, member)))
    }

    /// The part of an identity in the configuration.
    pub(super) fn part(&self, id: &str) -> Option<Part> {
        self.configured()
            .find(|(_, member)| member.id == id)
            .map(|(_, member)| member.part)
    }

    /// A learner that is no member of this cluster: its name is none of ours, it is said to be elsewhere, or nothing
    /// is left of its pod and never will be. It was added by another hand, and would be waited for for ever.
    pub(super) fn stranger(&self) -> Option<&'a ConfiguredMember> {
        let mut members = self
            .lead
            .iter()
            .flat_map(|lead| &lead.configuration.members);
        members.find(|member| member.part == Part::Learner && self.is_strange(member))
    }

    pub(super) fn is_strange(&self, learner: &ConfiguredMember) -> bool {
        let view = &self.view;
        let Some(ordinal) = view.ordinal(&learner.name) else {
            return true;
        };
        let member = view.member(ordinal);
        let beyond = ordinal >= self.voters().max(view.replicas().unwrap_or(0));
        let address = view.pool.peer_address(view.env, &learner.name);
        beyond && member.pod.is_none() && member.claim.is_none()
            || address.as_ref() != Some(&learner.address)
    }

    /// The healthy voter with the lowest ordinal, other than this one.
    pub(super) fn successor(&self, lead: &Lead<'a>, ordinal: i32) -> Option<&'a str> {
        let others = self.configured().filter(|(other, _)| *other != ordinal);
        let healthy = others.filter(|(_, member)| lead.counts(&member.id));
        healthy
            .min_by_key(|(other, _)| *other)
            .map(|(_, member)| member.id.as_str())
    }

    pub(super) fn ask_leader(&self, lead: &Lead<'_>, request: GroupRequest) -> Option<Action> {
        self.ask(&self.view.member(lead.ordinal), request)
    }

    pub(super) fn ask(&self, member: &Member<'_>, request: GroupRequest) -> Option<Action> {
        let pod = self.view.pod_name(member.ordinal);
        Action::ask(&pod, member, request.into())
    }

    /// Asks the leader to give way, to the healthy voter with the lowest ordinal.
    pub(super) fn hand_over(
        &self,
        ordinal: i32,
        reason: Reason,
        refused: &Refusing,
    ) -> Option<Step> {
        let lead = self.lead.as_ref()?;
        let to = self.successor(lead, ordinal).map(str::to_owned);
        if to.is_none() && reason == Reason::UPGRADING {
            // It is back in a moment: only for good it goes to whoever takes it.
            return None;
        }
        let request = GroupRequest::TransferLeader(quorate_wire::TransferLeader { to });
        let words = format!("{} hands leadership over", self.view.pod_name(ordinal));
        let ask = self.ask_leader(lead, request);
        Some(Step::refused(refused.clone()).and(Step::attempt(reason, Ok(()), words, ask)))
    }

    pub(super) fn is_healthy_voter(&self, id: &str) -> bool {
        let lead = self.lead.as_ref();
        lead.is_some_and(|lead| lead.healthy.contains(id))
    }

    /// A member that has no vote in this group, and is to have none.
    pub(super) fn is_outside(&self, member: &Member<'_>) -> bool {
        member.ordinal >= self.voters() && member.id().is_none_or(|id| self.part(id).is_none())
    }
}

/// The role of a member in a group of this number, in one word, or why it has none.
pub fn role(member: &Member<'_>, number: u64) -> String {
    match (member.state(), member.group(number)) {
        (Some(MemberState::Running), Some(group)) => format!("{:?}", group.role),
        (Some(state), _) => format!("{state:?}"),
        (None, _) => "Unreachable".to_owned(),
    }
}
