//! The rules for terms, votes and campaigns (Raft paper, figure 2; thesis, sections 4.2.3 and 9.6).

use std::collections::BTreeSet;

use quorate_raft::{Body, MemberId, Message, Role, Term};

use super::step::{Cause, State, Step};
use crate::raft::oracle::is_quorum;

impl Step<'_> {
    pub(super) fn check_election(&self) {
        let (before, after) = (self.before, State::of(self.raft));
        if after == before {
            return;
        }
        let is_stale = matches!(self.cause, Cause::Message(_, it) if it.term < before.vote.term);
        self.require(
            !is_stale,
            "terms: a message of an earlier term has an effect",
        );
        if after.vote != before.vote {
            self.check_vote();
        } else if let Cause::Message(from, message) = self.cause
            && let Body::RequestVote { pre, .. } = message.body
        {
            // Otherwise a member that cannot win could keep all others from campaigning.
            self.require(
                !pre && after.vote.voted_for == Some(*from),
                "elections: a request that gets no vote has an effect",
            );
        }
        if after.role == before.role || after.role == Role::Follower {
            return;
        }
        let is_learner = self.raft.configuration().learners.contains(&self.raft.id());
        self.require(!is_learner, "elections: a learner campaigns");
        self.require(
            after.role != Role::PreCandidate || !self.has_live_leader(),
            "elections: a campaign begins before the timeout",
        );
        self.require(
            after.role != Role::Leader
                || (after.vote == before.vote && self.wins(&self.received.votes)),
            "election safety: a leader lacks a quorum of votes",
        );
    }

    /// A member must follow the higher term of another member.
    pub(super) fn check_term_adopted(&self) {
        if let Cause::Message(from, message) = self.cause
            && message.term > self.raft.term()
        {
            let configuration = self.raft.configuration();
            let are_members =
                configuration.contains(*from) && configuration.contains(self.raft.id());
            let may_have_lease = self.before.leader.is_some();
            self.require(
                !(are_members && raises_term(message, may_have_lease)),
                "terms: a higher term is ignored",
            );
        }
    }

    /// The candidate, term and `pre` flag of a vote request that may be granted.
    pub(super) fn eligible_candidate(&self) -> Option<(MemberId, Term, bool)> {
        let Cause::Message(from, message) = self.cause else {
            return None;
        };
        let Body::RequestVote {
            pre,
            last_index,
            last_term,
            ..
        } = message.body
        else {
            return None;
        };
        let own = self.before.last;
        let is_up_to_date = (last_term, last_index) >= (own.term, own.index);
        let disrupts = pre && self.has_live_leader();
        (is_up_to_date && !disrupts).then_some((*from, message.term, pre))
    }

    fn check_vote(&self) {
        let (old, new) = (self.before.vote, self.raft.vote());
        self.require(
            new.term > old.term || (new.term == old.term && old.voted_for.is_none()),
            "election safety: a vote is withdrawn",
        );
        if new.voted_for == Some(self.raft.id()) {
            let is_transfer =
                matches!(self.cause, Cause::Message(_, it) if it.body == Body::TimeoutNow);
            return self.require(
                new.term == old.term + 1 && (is_transfer || self.wins(&self.received.pre_votes)),
                "elections: a candidate lacks a quorum of pre-votes",
            );
        }
        self.require(
            new.voted_for
                .is_none_or(|id| self.eligible_candidate() == Some((id, new.term, false))),
            "leader completeness: a vote goes to a candidate whose log is behind",
        );
        let has_cause = match self.cause {
            Cause::Message(_, it) => it.term == new.term && raises_term(it, self.has_live_leader()),
            Cause::Installed(term) => *term == new.term,
            _ => false,
        };
        self.require(
            new.term == old.term || has_cause,
            "terms: the term rises without a cause",
        );
    }

    fn wins(&self, votes: &BTreeSet<MemberId>) -> bool {
        is_quorum(self.raft.configuration(), |id| {
            *id == self.raft.id() || votes.contains(id)
        })
    }
}

/// Whether a message of a higher term moves its receiver to that term.
fn raises_term(message: &Message, has_lease: bool) -> bool {
    match message.body {
        Body::RequestVote { pre, transfer, .. } => !pre && (transfer || !has_lease),
        Body::VoteReply { pre, granted } => !(pre && granted),
        _ => true,
    }
}
