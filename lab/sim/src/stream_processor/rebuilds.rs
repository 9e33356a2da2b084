//! Loses the volumes of two voters, and rebuilds the metadata group from the third.
//!
//! The survivor has every committed entry, so the job must continue without losing or repeating
//! output.

use std::collections::BTreeSet;

use quorate_multi_raft_core::{MIN_INDEX_JUMP, Request};

use super::state::World;
use crate::harness::GROUP;

impl World {
    /// Fault: every voter but the leader loses its volume.
    pub(super) fn lose_quorum(&mut self, _: usize) {
        let Some(survivor) = self.group_leader().filter(|at| self.has_whole_log(*at)) else {
            return;
        };
        let [first, second] = [1, 2].map(|it| (survivor + it) % self.kind.parameters.voters);
        let can_rebuild = self.kind.metadata.version > 0 && self.kind.survivor.is_none();
        if !can_rebuild || !self.lose_member_volume(first) {
            return;
        }
        self.note_failure(0);
        self.crash(second);
        self.nodes[second].disk.raft = Default::default();
        self.kind.volumes.erase(first);
        self.kind.volumes.erase(second);
        self.kind.survivor = Some(survivor);
    }

    /// Whether a leader is not deposed, and would keep all its entries in a crash.
    fn has_whole_log(&self, leader: usize) -> bool {
        let leader = self.raft(leader).expect("the leader runs");
        let mut voters = (0..self.kind.parameters.voters).map(|at| self.raft(at));
        leader.durable() >= leader.last().index
            && voters.all(|raft| raft.is_some_and(|it| it.term() == leader.term()))
    }

    /// Repeats the operator's request until the survivor is a quorum.
    pub(super) fn force_quorum(&mut self) {
        let Some(at) = self.kind.survivor else {
            return;
        };
        let is_lost = |id| {
            self.nodes
                .iter()
                .all(|it| it.disk.raft.identity != Some(id))
        };
        if let Some(raft) = self.raft(at)
            && raft.configuration().members().into_iter().any(is_lost)
        {
            let survivors = BTreeSet::from([raft.id()]);
            self.admin_request(at, GROUP, Request::ForceQuorum { survivors });
        }
    }

    /// A rebuild changes the version without a command, which must then be its only effect.
    pub(super) fn follow_rebuild(&mut self, version: u64) {
        let metadata = &mut self.kind.metadata;
        if version == metadata.version + MIN_INDEX_JUMP && self.kind.survivor.take().is_some() {
            self.counters.add("rebuilds");
            metadata.version = version;
            self.kind.history.insert(version, metadata.clone());
        }
    }
}
