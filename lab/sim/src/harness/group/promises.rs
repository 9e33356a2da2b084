//! Checks that an applied entry, which may have been acknowledged to a client, can no longer be lost.

use quorate_raft::Raft;

use crate::harness::world::{Kind, World};

impl<K: Kind> World<K> {
    /// Fails the seed if a running member that lacks the latest applied entry could win an election
    /// among the running members. Only a round or a start can change that.
    pub fn check_applied_entries_survive(&self) {
        let entries = self.group.as_ref().map(|group| &group.replay.entries);
        let Some((&index, entry)) = entries.and_then(|it| it.last_key_value()) else {
            return;
        };
        let rafts = || (0..self.nodes.len()).filter_map(|at| self.raft(at));
        let has_entry = |raft: &Raft| {
            index <= raft.log_start().index || raft.term_at(index) == Some(entry.term)
        };
        let log_end = |raft: &Raft| (raft.last().term, raft.last().index);
        for candidate in rafts().filter(|raft| !has_entry(raft)) {
            let configuration = candidate.configuration();
            let would_vote =
                |id| rafts().any(|it| it.id() == id && log_end(it) <= log_end(candidate));
            assert!(
                !(candidate.is_voter() && configuration.is_quorum(would_vote)),
                "promise: {} could be elected without the applied entry {index}",
                candidate.id()
            );
        }
    }
}
