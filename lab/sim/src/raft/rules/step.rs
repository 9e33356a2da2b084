//! One step of a member: its cause, the state before it, and what the member has heard in its term.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_raft::{
    Body, Configuration, CorrelationId, Index, MemberId, Message, Position, Raft, Role, Term, Vote,
};

use crate::raft::parameters::ELECTION_MS;

#[derive(Debug, Default)]
pub(super) enum Cause {
    Message(MemberId, Message),
    /// A request to change the configuration at this index.
    Change(Index),
    Read(CorrelationId),
    /// A snapshot of this term was installed.
    Installed(Term),
    Other,
    /// The end of a round.
    #[default]
    Flush,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct State {
    pub role: Role,
    pub vote: Vote,
    pub leader: Option<MemberId>,
    pub last: Position,
    pub commit: Index,
    pub configuration_index: Index,
    pub is_transferring: bool,
    pub deadline: Duration,
}

impl State {
    pub fn of(raft: &Raft) -> Self {
        Self {
            role: raft.role(),
            vote: raft.vote(),
            leader: raft.leader(),
            last: raft.last(),
            commit: raft.commit(),
            configuration_index: raft.configuration_index(),
            is_transferring: raft.lead_transferee().is_some(),
            deadline: raft.deadline(),
        }
    }
}

/// What a process has received in its current term.
#[derive(Default)]
pub(super) struct Received {
    pub votes: BTreeSet<MemberId>,
    /// They are for the next term.
    pub pre_votes: BTreeSet<MemberId>,
    /// When the last append arrived.
    pub append_at: Option<Duration>,
    acknowledged: BTreeMap<MemberId, Index>,
}

impl Received {
    pub fn record(&mut self, from: MemberId, message: &Message, term: Term) {
        match message.body {
            Body::VoteReply {
                pre: true,
                granted: true,
            } if message.term == term + 1 => _ = self.pre_votes.insert(from),
            _ if message.term != term => {}
            Body::VoteReply {
                pre: false,
                granted: true,
            } => _ = self.votes.insert(from),
            Body::AppendReply {
                result: Ok(index), ..
            } => {
                let highest = self.acknowledged.entry(from).or_default();
                *highest = index.max(*highest);
            }
            _ => {}
        }
    }

    /// The highest index that a follower has acknowledged.
    pub fn matched(&self, id: &MemberId) -> Index {
        self.acknowledged.get(id).copied().unwrap_or(0)
    }
}

pub(super) struct Step<'a> {
    pub cause: &'a Cause,
    pub before: State,
    /// A leader's configuration before the step.
    pub configuration: &'a Configuration,
    pub received: &'a Received,
    /// The member after the step.
    pub raft: &'a Raft,
    pub clock: Duration,
}

impl Step<'_> {
    /// Fails the seed unless the rule holds.
    #[track_caller]
    pub fn require(&self, holds: bool, violation: &str) {
        assert!(
            holds,
            "{violation}: {:?} takes {} from {:?} to {:?}",
            self.cause,
            self.raft.id(),
            self.before,
            State::of(self.raft)
        );
    }

    /// Whether the member led, or had heard its leader within an election timeout.
    pub fn has_live_leader(&self) -> bool {
        let is_recent = |at: Duration| self.clock < at + Duration::from_millis(ELECTION_MS);
        self.before.role == Role::Leader || self.received.append_at.is_some_and(is_recent)
    }

    /// Whether the member has committed an entry of its term.
    pub fn has_committed_own_term(&self) -> bool {
        self.raft.term_at(self.raft.commit()) == Some(self.raft.term())
    }
}
