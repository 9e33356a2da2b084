//! The rules for the log and the commit index (Raft paper, sections 5.3 and 5.4.2).

use quorate_raft::{Body, Ignored, MemberId, Message, Role};

use super::step::{Cause, Step};
use crate::raft::oracle::is_quorum;

impl Step<'_> {
    /// `conflicts` means that the input contradicted the log, which alone allows a truncation.
    pub(super) fn check_log(&self, conflicts: bool) {
        let (raft, last) = (self.raft, self.before.last);
        let is_kept =
            last.index < raft.log_start().index || raft.term_at(last.index) == Some(last.term);
        self.require(
            is_kept || conflicts,
            "durability: entries are dropped without a conflict",
        );
        match self.cause {
            Cause::Message(..) => self.require(
                raft.ignored().all(|(why, _)| why != Ignored::Impossible),
                "protocol: a peer sent an impossible message",
            ),
            Cause::Other | Cause::Change(_) if self.before.role == Role::Leader => self.require(
                !self.before.is_transferring || raft.last() == last,
                "transfers: the leader accepts a proposal meanwhile",
            ),
            _ => {}
        }
    }

    pub(super) fn check_commit(&self) {
        let (raft, index) = (self.raft, self.raft.commit());
        if index == self.before.commit {
            return;
        }
        self.require(index > self.before.commit, "commit: the index falls");
        match self.cause {
            Cause::Installed(_) => self.require(
                index == raft.log_start().index,
                "commit: beyond the snapshot",
            ),
            Cause::Message(
                _,
                Message {
                    body:
                        Body::Append {
                            prev_index,
                            entries,
                            commit,
                            ..
                        },
                    ..
                },
            ) => self.require(
                index <= *commit && index <= prev_index + entries.len() as u64,
                "commit: beyond what the append proves",
            ),
            _ => {
                self.require(
                    self.before.role == Role::Leader && self.has_committed_own_term(),
                    "old-term commit: replicas are counted for another leader's entry",
                );
                // `SafetyChecker` checks the disks, including the leader's own.
                let holds = |id: &MemberId| *id == raft.id() || self.received.matched(id) >= index;
                self.require(
                    is_quorum(self.configuration, holds),
                    "commit: no quorum has acknowledged the entry",
                );
            }
        }
    }
}
