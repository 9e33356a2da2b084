//! The rules for a leader's configuration changes (Raft paper, section 6; thesis, chapter 4).

use quorate_raft::{MemberId, Role};

use super::step::{Cause, Step};
use crate::counters::Counters;
use crate::raft::counters::Reached;

impl Step<'_> {
    pub(super) fn check_membership(&self, lag_bound: u64, counters: &mut Counters) {
        let (raft, old_index) = (self.raft, self.before.configuration_index);
        if raft.role() != Role::Leader {
            return;
        }
        let (old, new) = (self.configuration, raft.configuration());
        let is_settled = raft.commit() >= old_index && self.has_committed_own_term();
        if raft.configuration_index() == old_index {
            if is_settled && matches!(self.cause, Cause::Flush) {
                self.require(
                    new.voters.contains(&raft.id()),
                    "configurations: a removed leader stays",
                );
            }
            return;
        }
        self.require(is_settled, "configurations: a change begins too early");
        if old.is_joint() {
            self.require(
                !new.is_joint() && new.voters == old.voters && new.learners == old.learners,
                "configurations: joint consensus ends in other members",
            );
            counters.hit(Reached::JointLeft);
            if !old.outgoing.is_subset(&new.voters) {
                counters.hit(Reached::Removed);
            }
            if !new.voters.contains(&raft.id()) {
                counters.hit(Reached::LeaderLeft);
            }
            return;
        }
        self.require(
            matches!(self.cause, Cause::Change(expected) if *expected == old_index),
            "configurations: a change is based on an outdated one",
        );
        counters.hit(if new.is_joint() {
            Reached::JointEntered
        } else {
            Reached::LearnerAdded
        });
        if new.voters != old.voters {
            self.check_new_voters(lag_bound, counters);
        }
    }

    fn check_new_voters(&self, lag_bound: u64, counters: &mut Counters) {
        let (old, new) = (self.configuration, self.raft.configuration());
        self.require(
            new.outgoing == old.voters,
            "configurations: voters change without joint consensus",
        );
        let min_index = self.before.last.index.saturating_sub(lag_bound).max(1);
        let is_caught_up =
            |id: &MemberId| *id == self.raft.id() || self.received.matched(id) >= min_index;
        for id in new.voters.difference(&old.voters) {
            self.require(
                old.learners.contains(id) && is_caught_up(id),
                "configurations: a lagging member is promoted",
            );
            counters.hit(Reached::Promoted);
        }
        let healthy = new.voters.iter().filter(|id| is_caught_up(id)).count();
        self.require(
            healthy > new.voters.len() / 2,
            "configurations: the new voters have no healthy majority",
        );
    }
}
