//! Read-only accessors of a member's Raft groups, for status, readiness and metrics.

use quorate_raft::{CorrelationId, MemberAddress, MemberId, Raft};
use quorate_wire::{GroupStatus, MemberState, RecoveryProgress, RestartBlocker};

use super::Groups;
use crate::catch_up_status::{CatchUpStats, summarize};
use crate::group::Group;
use crate::health::Degradation;
use crate::replica::{ReplicaChange, ReplicaStatus};
use crate::types::GroupId;

impl Groups {
    /// This member's identity.
    pub fn id(&self) -> MemberId {
        self.shared.id
    }

    /// The member's lifecycle state.
    pub fn state(&self) -> MemberState {
        match &self.damage {
            _ if self.quarantine.is_marked() => MemberState::Removed,
            Some(_) => MemberState::Damaged,
            None if self.listed().next().is_none() => MemberState::Empty,
            None => MemberState::Running,
        }
    }

    /// Whether its log failed verification. `None` unless the member is damaged.
    pub fn is_log_damaged(&self) -> Option<bool> {
        self.damage.is_some().then_some(self.is_log_damaged)
    }

    /// Why the member is not running, and the next step.
    pub fn reason(&self) -> Option<String> {
        match self.state() {
            MemberState::Running => None,
            MemberState::Empty => {
                Some("it belongs to no group: bootstrap one, or add it to one".into())
            }
            MemberState::Damaged | MemberState::Removed => self.out_of_service(),
        }
    }

    /// Whether it can serve: a voter within its lag bound in every listed group.
    pub fn ready(&self) -> bool {
        self.state() == MemberState::Running
            && !self.is_left_behind()
            && self
                .listed()
                .all(|(_, group)| group.ready(&self.shared) || group.is_self_removed())
    }

    /// The ids of this member's groups.
    pub fn ids(&self) -> impl ExactSizeIterator<Item = GroupId> + '_ {
        self.groups.keys().copied()
    }

    /// The groups that determine the member's status: all but the data groups.
    pub fn listed_ids(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.listed().map(|(id, _)| *id)
    }

    pub(super) fn listed(&self) -> impl Iterator<Item = (&GroupId, &Group)> {
        let metadata = self.shared.config.metadata_group;
        self.groups
            .range(metadata.map_or(0..=GroupId::MAX, |id| id..=id))
    }

    /// The groups that this member led at the last flush.
    pub fn led_ids(&self) -> impl ExactSizeIterator<Item = GroupId> + '_ {
        self.led.iter().copied()
    }

    /// This member's replica of a group, if it holds state and is in service.
    pub fn replica(&self, group: GroupId) -> Option<ReplicaStatus> {
        self.groups
            .get(&group)
            .filter(|_| self.out_of_service().is_none())?
            .replica_status()
    }

    /// The replicas that may have changed since the last call; at first, all. Call it after a flush.
    pub fn take_changes(&mut self) -> Vec<ReplicaChange> {
        let changed = std::mem::take(&mut self.shared.changed).into_iter();
        changed
            .map(|group| ReplicaChange {
                group,
                status: self.replica(group),
            })
            .collect()
    }

    /// Whether a group has stopped its timers on this member.
    pub fn is_quiescent(&self, group: GroupId) -> bool {
        self.groups.get(&group).is_some_and(Group::is_quiescent)
    }

    /// One group as this member sees it.
    pub fn status(&self, group: GroupId) -> Option<GroupStatus> {
        self.groups
            .get(&group)
            .map(|state| state.status(group, &self.shared.config))
    }

    /// What a restart of this member would interrupt now.
    pub fn restart_blockers(&self) -> Vec<RestartBlocker> {
        if self.state() != MemberState::Running {
            return Vec::new();
        }
        let groups = self.listed().filter(|(_, group)| !group.is_self_removed());
        groups
            .flat_map(|(id, group)| group.blockers(*id, &self.shared.config))
            .collect()
    }

    /// This member's work on snapshots and catch-up, added up over all its groups.
    pub fn recovery(&self) -> Vec<RecoveryProgress> {
        summarize(self.catching_up_groups().flat_map(Group::work))
    }

    /// Whether [`Groups::recovery`] reports anything.
    pub fn is_recovering(&self) -> bool {
        self.catching_up_groups()
            .any(|group| group.work().next().is_some())
    }

    /// The approximate size of the compacted entries that this member keeps on disk for followers.
    pub fn offloaded_bytes(&self) -> u64 {
        self.catching_up_groups().map(Group::offloaded_bytes).sum()
    }

    fn catching_up_groups(&self) -> impl Iterator<Item = &Group> {
        let ids = self.catching_up.iter();
        ids.filter(|_| self.out_of_service().is_none())
            .filter_map(|id| self.groups.get(id))
    }

    /// The counters of the snapshots and entries that this member has sent to lagging followers.
    pub fn catch_up_stats(&self) -> &CatchUpStats {
        &self.shared.catch_up_stats
    }

    /// A member's address, from any group's configuration or from its messages.
    pub fn member_address(&self, id: MemberId) -> Option<&MemberAddress> {
        self.groups
            .values()
            .find_map(|group| group.member_address(id))
            .or_else(|| self.shared.sender_address(id))
    }

    /// Whether an identity is known to be removed from all the groups here that ever had it.
    pub fn is_removed(&self, id: MemberId) -> bool {
        let removed = |group: &Group| group.removed().contains(&id);
        self.listed().any(|(_, group)| removed(group))
            && !self
                .listed()
                .any(|(_, group)| !removed(group) && group.member_address(id).is_some())
    }

    /// This member's degradation, if it is running.
    pub fn degradation(&self) -> Option<Degradation> {
        let degradation = self.shared.health.degradation();
        degradation.filter(|_| !self.groups.is_empty() && self.out_of_service().is_none())
    }

    /// Whether this member, as the group's leader, would refuse commands that need space.
    pub fn lacks_space(&self, group: GroupId) -> bool {
        self.groups
            .get(&group)
            .is_some_and(|group| !group.has_space(&self.shared))
    }

    /// Whether the disk is stalled while a group advances without it. Such a member cannot serve.
    pub fn is_left_behind(&self) -> bool {
        self.degradation() == Some(Degradation::Stalled)
            && self.groups.values().any(Group::is_left_behind)
    }

    /// The number of pending requests and the bytes of their commands.
    pub fn pending(&self) -> (usize, usize) {
        (self.shared.load.requests, self.shared.load.bytes)
    }

    /// The target and request id if the request just stepped was forwarded. The runtime uses it to attach the trace.
    pub fn forwarded(
        &self,
        group: GroupId,
        correlation_id: CorrelationId,
    ) -> Option<(MemberId, u64)> {
        self.groups.get(&group)?.latest_forwarded(correlation_id)
    }

    /// A group's Raft core, for metrics and the simulator's invariants.
    pub fn raft(&self, group: GroupId) -> Option<&Raft> {
        self.groups.get(&group).map(Group::raft)
    }
}
