//! The fault that loses a Raft member's volume. The member returns with a new identity, and `admin`
//! replaces the old one.

use std::collections::BTreeSet;

use quorate_raft::Raft;

use crate::harness::disk::RaftData;
use crate::harness::world::{Kind, World};

impl<K: Kind> World<K> {
    /// Whether the group survives the loss of a node's Raft data now. That needs a complete group of
    /// three or more voters, so a voter's loss waits until the previous one is repaired.
    pub fn may_lose_member_volume(&self, at: usize) -> bool {
        let voters = self.group.as_ref().map_or(0, |it| it.config.voters());
        if at >= voters {
            return true;
        }
        let Some(leader) = self.group_leader().and_then(|at| self.raft(at)) else {
            return false;
        };
        let identities = self.nodes[..voters]
            .iter()
            .filter_map(|it| it.disk.raft.identity);
        let is_complete = voters >= 3
            && leader.configuration().voters.len() == voters
            && leader.configuration().voters == identities.collect::<BTreeSet<_>>()
            && leader.configuration_committed()
            && !leader.is_joint();
        // After a crash, a voter could otherwise return to a configuration that needs the lost one.
        let index = leader.configuration_index();
        let has_configuration =
            |raft: &Raft| raft.configuration_index() == index && raft.durable() >= index;
        let mut others = (0..voters).filter(|other| *other != at);
        is_complete && others.all(|other| self.raft(other).is_some_and(has_configuration))
    }

    /// Fault: a process is killed, loses its Raft data and restarts later. The kind's own files
    /// remain. Returns false, and does nothing, unless [`Self::may_lose_member_volume`].
    pub fn lose_member_volume(&mut self, at: usize) -> bool {
        if !self.may_lose_member_volume(at) {
            return false;
        }
        self.kill(at);
        self.trace.event(self.queue.now(), &[114, at as u64], || {
            format!("-- n-{at} loses its volume")
        });
        self.nodes[at].disk.raft = RaftData::default();
        if at < self.group().config.voters() {
            self.counters.add("lost volumes of Raft voters");
            self.group().replaced.insert(at);
            self.schedule_reconcile();
        }
        self.restart_later(at);
        true
    }

    /// A wanted node that has lost its volume, and whose new identity is not a voter yet.
    pub(super) fn unreplaced_member(&self, leader: &Raft) -> Option<usize> {
        let is_missing = |at: &usize| {
            let node = &self.nodes[*at];
            let is_voter =
                |id| leader.configuration().voters.contains(&id) && self.raft(*at).is_some();
            node.is_wanted && !node.disk.raft.identity.is_some_and(is_voter)
        };
        self.group
            .as_ref()?
            .replaced
            .iter()
            .copied()
            .find(is_missing)
    }
}
