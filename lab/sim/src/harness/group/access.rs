//! Requests to the simulated Raft group, and queries of its state.

use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{GroupId, Input, Request};
use quorate_raft::{CorrelationId, MemberAddress, Raft, Role};

use super::state::Group;
use crate::harness::world::{Kind, World};

impl<K: Kind> World<K> {
    /// Sends a request to a node's member. The id must be below 2^63 and unique within the process.
    pub fn group_request(&mut self, at: usize, correlation_id: CorrelationId, request: Request) {
        self.replica_request(at, GROUP, correlation_id, request);
    }

    /// Like [`Self::group_request`], for any group.
    pub fn replica_request(
        &mut self,
        at: usize,
        group: GroupId,
        correlation_id: CorrelationId,
        request: Request,
    ) {
        let (now, name) = (self.now(), &self.nodes[at].name);
        self.trace
            .event(now, &[110, at as u64, correlation_id], || {
                format!("{name} receives request {correlation_id} for g{group}: {request:?}")
            });
        let is_batched = request.is_proposal() && self.group().config.batch_delay > 0;
        let input = Input::Request {
            correlation_id,
            group,
            request,
        };
        if is_batched {
            self.push_proposal(at, input);
        } else {
            self.push_input(at, input);
        }
    }

    /// The Raft core of a node's member, if it runs and has joined.
    pub fn raft(&self, at: usize) -> Option<&Raft> {
        self.nodes[at].member.as_ref()?.groups.raft(GROUP)
    }

    /// The node that leads the latest term. It may be paused or partitioned.
    pub fn group_leader(&self) -> Option<usize> {
        let rafts = (0..self.nodes.len()).filter_map(|at| Some((at, self.raft(at)?)));
        let leaders = rafts.filter(|(_, raft)| raft.role() == Role::Leader);
        let leader = leaders.max_by_key(|(_, raft)| raft.term());
        leader.map(|(at, _)| at)
    }

    /// Whether the kind has a group that lacks a leader, or that is still being formed.
    pub(in crate::harness) fn is_group_incomplete(&self) -> bool {
        self.group
            .as_ref()
            .is_some_and(|group| group.admin.is_scheduled || self.group_leader().is_none())
    }

    /// The peer address of a node's member.
    pub fn member_address(&self, at: usize) -> MemberAddress {
        let name = &self.nodes[at].name;
        MemberAddress {
            name: name.to_string(),
            address: [name, ":7071"].concat(),
        }
    }

    /// Describes a member of the leader's configuration that lacks commands from before the faults ended.
    pub(in crate::harness) fn lagging_member(&mut self) -> Option<String> {
        let group = self.group.as_mut()?;
        let committed = *group.committed.entry(GROUP).or_default();
        let index = *group.catch_up_index.get_or_insert(committed);
        let Some(leader) = self.group_leader().and_then(|at| self.raft(at)) else {
            return Some("the Raft group has no leader".into());
        };
        if let Some(at) = self.unreplaced_member(leader) {
            return Some(format!("n-{at} lost its volume and is not a voter again"));
        }
        let lags =
            |raft: &Raft| leader.configuration().contains(raft.id()) && raft.applied() < index;
        let at = (0..self.nodes.len()).find(|at| self.raft(*at).is_some_and(lags))?;
        Some(format!("n-{at} does not apply entry {index}"))
    }

    pub(super) fn group(&mut self) -> &mut Group {
        self.group.as_mut().expect("the kind has a Raft group")
    }
}
