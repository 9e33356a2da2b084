//! Raft leader election: pre-vote, voting, the leader lease against disruptive servers, and check quorum (Raft paper, sections
//! 5.2 and 5.4.1; Ongaro's thesis, sections 4.2.3, 6.2 and 9.6).

use crate::planted::planted;
use crate::quorum::VoteResult;
use crate::state::{Leader, Raft, RoleState, SendBarrier, Votes};
use crate::status::{Ignored, Role};
use crate::types::*;

/// The body of a vote or pre-vote request.
pub(crate) struct VoteRequest {
    pub(crate) pre: bool,
    pub(crate) last: Position,
}

/// How many election timeouts a degraded member skips. By then every other member has timed out at least once.
const MAX_DEFERRED_CAMPAIGNS: u32 = 2;

impl Raft {
    /// Draws a new randomized election timeout (paper, section 5.2).
    pub(crate) fn reset_election_timer(&mut self) {
        let base = self.config.election_timeout;
        let spread = u64::try_from(base.as_nanos()).unwrap_or(u64::MAX).max(1);
        self.election_deadline = self.now + base + Now::from_nanos(self.rng.u64(0..spread));
    }

    /// Skips the election timeout if no leader is known, so that a new group serves at once.
    pub fn campaign_at_next_tick(&mut self) {
        if self.leader.is_none() {
            self.election_deadline = self.now;
        }
    }

    /// Whether this member leads or heard the leader within an election timeout. If so, it ignores vote requests.
    pub(crate) fn in_leader_lease(&self) -> bool {
        match self.role {
            RoleState::Leader(_) => true,
            _ => {
                self.leader.is_some() && self.now < self.leader_heard + self.config.election_timeout
            }
        }
    }

    /// Starts a pre-vote, if allowed, after no leader was heard for a whole timeout.
    pub(crate) fn on_election_timeout(&mut self) {
        self.reset_election_timer();
        self.set_leader(None);
        // The vote has not been sent yet. A new campaign would discard it, and wait for the same disk.
        if self.vote.voted_for.is_some() && !self.disk.vote_is_durable() {
            return;
        }
        if self.try_defer_campaign() {
            self.role = RoleState::Follower;
        } else if self.configurations.may_campaign(self.config.id) {
            self.start_pre_vote();
        } else {
            self.role = RoleState::Follower;
        }
    }

    /// Whether to skip this campaign in favour of healthier members. Bounded, because a degraded leader is better than none.
    fn try_defer_campaign(&mut self) -> bool {
        let defer = self.defers_campaign
            && !self.is_single_voter()
            && self.deferred_campaigns < MAX_DEFERRED_CAMPAIGNS;
        self.deferred_campaigns += u32::from(defer);
        defer
    }

    /// Starts a pre-vote. The term does not change, so a partitioned, lagging or removed member cannot disrupt the group.
    fn start_pre_vote(&mut self) {
        self.role = RoleState::PreCandidate(Votes::from([(self.config.id, true)]));
        self.request_votes(self.vote.term + 1, true, false);
        self.count_votes();
    }

    /// Becomes a candidate in a new term. `transfer` is true if the leader sent `TimeoutNow`.
    pub(crate) fn campaign(&mut self, transfer: bool) {
        self.vote = Vote {
            term: self.vote.term + 1,
            voted_for: Some(self.config.id),
        };
        self.disk.vote_changed();
        self.role = RoleState::Candidate(Votes::new());
        self.ack = None;
        self.acked_read_round = 0;
        self.set_leader(None);
        self.reset_election_timer();
        self.request_votes(self.vote.term, false, transfer);
    }

    fn request_votes(&mut self, term: Term, pre: bool, transfer: bool) {
        let last = self.log.last();
        // A real request needs the log and vote to be durable. Otherwise, after a crash, this member could campaign in
        // the same term with a shorter log and win with votes that were granted to the longer one.
        let barrier = if pre {
            SendBarrier::None
        } else {
            SendBarrier::AllWritten
        };
        let me = self.config.id;
        let others: Vec<MemberId> = {
            let configuration = self.configurations.current();
            configuration
                .voters
                .union(&configuration.outgoing)
                .copied()
                .filter(|id| *id != me)
                .collect()
        };
        for to in others {
            let body = Body::RequestVote {
                pre,
                last_index: last.index,
                last_term: last.term,
                transfer,
            };
            self.send_message(to, Message { term, body }, barrier);
        }
    }

    /// Tallies the votes and acts if the election is decided.
    pub(crate) fn count_votes(&mut self) {
        let me = self.config.id;
        let own_is_durable = self.disk.vote_is_durable();
        let configuration = self.configurations.current();
        match &self.role {
            RoleState::PreCandidate(votes) => {
                match configuration.tally(|id| votes.get(&id).copied()) {
                    VoteResult::Won => self.campaign(false),
                    VoteResult::Lost => self.role = RoleState::Follower,
                    VoteResult::Pending => {}
                }
            }
            // A candidate's own vote counts only once it is durable, like any other.
            RoleState::Candidate(votes) => {
                let vote = |id| {
                    if id == me {
                        own_is_durable.then_some(true)
                    } else {
                        votes.get(&id).copied()
                    }
                };
                match configuration.tally(vote) {
                    VoteResult::Won => self.become_leader(),
                    VoteResult::Lost => self.role = RoleState::Follower,
                    VoteResult::Pending => {}
                }
            }
            RoleState::Follower | RoleState::Leader(_) => {}
        }
    }

    fn become_leader(&mut self) {
        assert_eq!(self.role(), Role::Candidate, "only a candidate is elected");
        assert_eq!(
            self.vote.voted_for,
            Some(self.config.id),
            "a leader voted for itself"
        );
        let first = self.log.last_index() + 1;
        self.role = RoleState::Leader(Box::new(Leader::new(
            first,
            self.now + self.config.heartbeat_interval,
            self.inherited_leader_time(),
        )));
        self.set_leader(Some(self.config.id));
        self.sync_members();
        if let RoleState::Leader(leader) = &mut self.role {
            for progress in leader.progress.values_mut() {
                progress.last_heard = Some(self.now);
            }
        }
        // The no-op entry commits the entries of earlier terms and establishes the commit index (paper, sections 5.4.2 and 8).
        if !planted!(OldTermCommit) {
            self.append(Payload::Empty);
        }
        self.log_forced_quorum();
    }

    /// Becomes a follower in `term`, with `leader` if known.
    pub(crate) fn become_follower(&mut self, term: Term, leader: Option<MemberId>) {
        assert!(term >= self.vote.term, "terms never fall");
        if term > self.vote.term {
            self.vote = Vote {
                term,
                voted_for: None,
            };
            self.disk.vote_changed();
            self.ack = None;
            self.acked_read_round = 0;
        }
        let before = std::mem::replace(&mut self.role, RoleState::Follower);
        if !matches!(before, RoleState::Follower) {
            self.reset_election_timer();
        }
        self.set_leader(leader);
        if let RoleState::Leader(leader) = before {
            self.refuse_reads(leader.reads);
        }
    }

    /// Sets the known leader. A change fails forwarded reads and may end a leadership transfer.
    pub(crate) fn set_leader(&mut self, leader: Option<MemberId>) {
        if leader == self.leader {
            return;
        }
        self.leader = leader;
        self.refuse_forwarded_reads();
        self.end_transfer_on_new_leader();
    }

    pub(crate) fn on_request_vote(&mut self, from: MemberId, term: Term, request: &VoteRequest) {
        let VoteRequest { pre, last } = *request;
        if pre && self.in_leader_lease() {
            return self.ignore(Ignored::LeaderHeard);
        }
        if planted!(VoteRequestResetsTimer) {
            self.reset_election_timer();
        }
        // Membership is not checked. The request may arrive before the entry that makes this member, or the candidate,
        // a voter (thesis, section 4.2.2).
        let free = self.vote.voted_for.is_none() && self.leader.is_none();
        let may = (pre && term > self.vote.term) || self.vote.voted_for == Some(from) || free;
        if !may || !self.log.is_up_to_date(last) {
            return self.send_message(
                from,
                self.vote_reply(self.vote.term, pre, false),
                SendBarrier::None,
            );
        }
        if pre {
            return self.send_message(from, self.vote_reply(term, pre, true), SendBarrier::None);
        }
        if self.vote.voted_for != Some(from) {
            self.vote.voted_for = Some(from);
            self.disk.vote_changed();
        }
        self.role = RoleState::Follower;
        self.reset_election_timer();
        let mut durable = self.disk.vote_is_durable();
        if planted!(VoteBeforeSync) {
            durable = true;
        }
        let barrier = if durable {
            SendBarrier::None
        } else {
            SendBarrier::AllWritten
        };
        self.send_message(from, self.vote_reply(term, pre, true), barrier);
    }

    pub(crate) fn vote_reply(&self, term: Term, pre: bool, granted: bool) -> Message {
        Message {
            term,
            body: Body::VoteReply { pre, granted },
        }
    }

    pub(crate) fn on_vote_reply(&mut self, from: MemberId, term: Term, pre: bool, granted: bool) {
        let request_term = self.vote.term + u64::from(pre && granted);
        if term != request_term {
            return self.ignore(Ignored::Stale);
        }
        let votes = match &mut self.role {
            RoleState::PreCandidate(votes) if pre => votes,
            RoleState::Candidate(votes) if !pre => votes,
            _ => return self.ignore(Ignored::Stale),
        };
        votes.entry(from).or_insert(granted);
        self.count_votes();
    }

    /// Check quorum: a leader steps down if no quorum responded within an election timeout, so that clients can move to
    /// another member (thesis, section 6.2).
    pub(crate) fn check_quorum(&mut self) {
        let heard = self
            .configurations
            .current()
            .quorum_value(|id| self.last_heard(id));
        let alive = heard
            .flatten()
            .is_some_and(|heard| self.now < heard + self.config.election_timeout);
        if planted!(LeadsWithoutQuorum) {
            return;
        }
        if !alive {
            self.become_follower(self.vote.term, None);
        }
    }
}
