//! The desired and the observed state of a Raft group, from which the operator decides.

use quorate_wire::{ConfiguredMember, GroupRequest, MemberState, Suffrage};

use super::leader::LeaderView;
use super::restarts::RestartRules;
use crate::Action;
use crate::pool::{Member, Reason, RefusalMessage, Step, View};

/// Which members of a pool vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voters {
    /// All members.
    All,
    /// This many members, from the lowest ordinal.
    First(i32),
}

impl Voters {
    /// The first 3 or 5 of this many members. Every majority then includes one of the first three,
    /// which all others contact.
    pub(crate) fn three_or_five(members: i32) -> Self {
        Self::First(if members < 5 { 3 } else { 5 })
    }
}

/// A group, as a kind specifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupSpec {
    /// Its number inside the cluster.
    pub number: u64,
    /// Who votes.
    pub voters: Voters,
    /// The end of a sentence that tells the user how to read data from a member without a leader.
    /// `$RESOURCE` stands for `kind/name`, and `$POD` for a member that still has its data.
    pub salvage_hint: &'static str,
    /// What a rebuild loses, as the object of a sentence; or why this resource cannot be rebuilt.
    pub rebuild_loss: Result<&'static str, &'static str>,
    /// Other data on the members' disks, which may be the only copy. If set, only the user replaces a disk.
    pub other_data: Option<&'static str>,
}

/// A group and the pool whose members form it, as they were observed.
pub struct Group<'a> {
    pub(super) view: View<'a>,
    pub(super) spec: GroupSpec,
    /// The bootstrap state from status.
    pub(super) record: Option<quorate_api::GroupBootstrap>,
    /// Confirmed by a quorum of its own configuration, which rules out a deposed leader.
    pub(super) leader_view: Option<LeaderView<'a>>,
    pub(super) restarts: RestartRules,
}

impl<'a> Group<'a> {
    /// `record` is what the status says of the group.
    pub fn of(
        view: View<'a>,
        spec: GroupSpec,
        record: Option<quorate_api::GroupBootstrap>,
    ) -> Self {
        let mut lead = LeaderView::of(&view.observed_members, spec.number);
        if let Some(lead) = &mut lead {
            // The StatefulSet controller may restart outdated pods at or above the partition at any time.
            let granted = view.members.range(view.partition()..);
            let outdated = granted
                .map(|(_, member)| member)
                .filter(|member| member.pod.is_some())
                .filter(|member| member.revision() != view.update_revision());
            lead.restarting = outdated.filter_map(Member::id).collect();
        }
        Group {
            view,
            spec,
            record,
            leader_view: lead,
            restarts: RestartRules::default(),
        }
    }

    /// Adds the kind's rules for the data outside the Raft log.
    #[must_use]
    pub(crate) fn with_restart_rules(self, restarts: RestartRules) -> Self {
        Self { restarts, ..self }
    }

    /// Applies the step's change to the bootstrap state.
    #[must_use]
    pub fn after(mut self, step: &Step) -> Self {
        self.record = step.group.clone().or(self.record);
        self
    }

    /// The bootstrap state to write to status.
    pub fn record(&self) -> Option<&quorate_api::GroupBootstrap> {
        self.record.as_ref()
    }

    /// The confirmed leader.
    pub fn leader_view(&self) -> Option<&LeaderView<'a>> {
        self.leader_view.as_ref()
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

    /// All members of the Raft configuration, each with the ordinal in its name.
    pub(super) fn configured(&self) -> impl Iterator<Item = (i32, &'a ConfiguredMember)> {
        let configuration = self.leader_view.as_ref().map(|lead| lead.configuration);
        configuration
            .into_iter()
            .flat_map(|configuration| &configuration.members)
            .filter_map(|member| Some((self.view.ordinal(&member.name)?, member)))
    }

    /// The role of an identity in the configuration.
    pub(super) fn part(&self, id: &str) -> Option<Suffrage> {
        self.configured()
            .find(|(_, member)| member.id == id)
            .map(|(_, member)| member.suffrage)
    }

    /// A learner added by an external change: its name or address is not of this pool, or its pod is gone for good.
    /// Unless it is removed, the operator would wait for it forever.
    pub(super) fn unknown_learner(&self) -> Option<&'a ConfiguredMember> {
        let mut members = self
            .leader_view
            .iter()
            .flat_map(|lead| &lead.configuration.members);
        members.find(|member| member.suffrage == Suffrage::Learner && self.is_unknown(member))
    }

    pub(super) fn is_unknown(&self, learner: &ConfiguredMember) -> bool {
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
    pub(super) fn successor(&self, lead: &LeaderView<'a>, ordinal: i32) -> Option<&'a str> {
        let others = self.configured().filter(|(other, _)| *other != ordinal);
        let healthy = others.filter(|(_, member)| lead.is_available(&member.id));
        healthy
            .min_by_key(|(other, _)| *other)
            .map(|(_, member)| member.id.as_str())
    }

    pub(super) fn leader_request(
        &self,
        lead: &LeaderView<'_>,
        request: GroupRequest,
    ) -> Option<Action> {
        self.member_request(&self.view.member(lead.ordinal), request)
    }

    pub(super) fn member_request(
        &self,
        member: &Member<'_>,
        request: GroupRequest,
    ) -> Option<Action> {
        let pod = self.view.pod_name(member.ordinal);
        Action::admin_request(&pod, member, request.into())
    }

    /// Transfers leadership to the healthy voter with the lowest ordinal.
    pub(super) fn transfer_leadership(
        &self,
        ordinal: i32,
        reason: Reason,
        refused: &RefusalMessage,
    ) -> Option<Step> {
        let lead = self.leader_view.as_ref()?;
        let to = self.successor(lead, ordinal).map(str::to_owned);
        if to.is_none() && reason == Reason::UPGRADING {
            // A restart waits for a healthy successor. Only a permanent removal lets the leader choose any.
            return None;
        }
        let request = GroupRequest::TransferLeader(quorate_wire::TransferLeader { to });
        let message = format!(
            "transferring leadership away from {}",
            self.view.pod_name(ordinal)
        );
        let action = self.leader_request(lead, request);
        Some(Step::refused(refused.clone()).and(Step::attempt(reason, Ok(()), message, action)))
    }

    pub(super) fn is_healthy_voter(&self, id: &str) -> bool {
        let lead = self.leader_view.as_ref();
        lead.is_some_and(|lead| lead.healthy.contains(id))
    }

    /// Whether the member is not a voter of this group and is not meant to become one.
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
