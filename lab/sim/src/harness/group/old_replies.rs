//! Delivers old replies between Raft members a second time, and checks that they change nothing.
//!
//! Data groups are left out. Their learners may rejoin with an empty log under the same identity,
//! which relies on a transport that delivers a message once.

use std::time::Duration;

use quorate_multi_raft_core::metadata::GROUP;
use quorate_multi_raft_core::{Effect, Input, PeerBody, PeerMessage};
use quorate_raft::{Body, Index, MemberId, Position, Raft, Role, Vote};

use super::event::{Envelope, MemberEvent};
use crate::harness::swarm::draw_size;
use crate::harness::world::{Kind, Phase, ProcessEvent, World};
use crate::queue::ms;

/// What an old reply must not change. It may end a pre-vote, or make the leader send something again.
#[derive(Debug, PartialEq, Eq)]
struct ProtectedState {
    vote: Vote,
    is_leader: bool,
    last: Position,
    commit: Index,
    match_indexes: Vec<(MemberId, Index)>,
    /// The number of answers to clients in this round.
    answers: usize,
}

impl ProtectedState {
    fn of(raft: &Raft, effects: &[Effect]) -> Self {
        let is_answer = |effect: &&Effect| matches!(effect, Effect::Reply { .. });
        Self {
            vote: raft.vote(),
            is_leader: raft.role() == Role::Leader,
            last: raft.last(),
            commit: raft.commit(),
            match_indexes: raft
                .progress()
                .iter()
                .map(|it| (it.id, it.matched))
                .collect(),
            answers: effects.iter().filter(is_answer).count(),
        }
    }
}

/// One in this many copies of a reply is replayed. `None` for a message that is not a reply.
fn replay_interval(body: &PeerBody) -> Option<u32> {
    match body {
        PeerBody::Raft(message) => match message.body {
            Body::AppendReply { .. } => Some(16),
            Body::VoteReply { .. } | Body::ReadIndexReply { .. } => Some(2),
            _ => None,
        },
        PeerBody::ForwardReply { .. } => Some(1),
        PeerBody::SnapshotWant { .. } => Some(4),
        _ => None,
    }
}

impl<K: Kind> World<K> {
    pub(super) fn maybe_replay_peer_reply(
        &mut self,
        at: usize,
        envelope: &Envelope,
        message: &PeerMessage,
    ) {
        if self.has_replays
            && self.phase == Phase::Faults
            && !self.is_scripted()
            && self.group().config.replays_replies
            && message.group == GROUP
            && replay_interval(&message.body).is_some_and(|interval| self.rng.u32(..interval) == 0)
        {
            let max_millis = 2 * self.nemesis.longest_timeout / ms(1);
            let delay = ms(draw_size(&mut self.rng, max_millis as usize) as u64);
            let event = ProcessEvent::Member(MemberEvent::Replay(envelope.clone()));
            self.schedule(self.now() + delay, at, None, event);
        }
    }

    pub(super) fn replay_peer_reply(&mut self, at: usize, envelope: &Envelope) {
        // The liveness checks assume a network without faults.
        if self.phase == Phase::Faults
            && let Some(member) = &mut self.nodes[at].member
        {
            member.replayed.push(member.inbox.len());
            self.counters.add("Raft replies replayed");
            let message = self.decode_from_peer(at, envelope);
            self.push_peer_message(at, envelope, message);
        }
    }

    pub(super) fn step_replayed(
        &mut self,
        at: usize,
        input: Input,
        clock: Duration,
        effects: &mut Vec<Effect>,
    ) {
        let Input::Peer { message, .. } = &input else {
            unreachable!("only messages are replayed")
        };
        let reply = message.body.clone();
        // A granted pre-vote names the next term, and counts in every pre-vote for it. Any other
        // higher term is one that a crash has made the member forget.
        let is_old = |raft: &&Raft| !matches!(&reply, PeerBody::Raft(it) if it.term > raft.term());
        let before = self
            .raft(at)
            .filter(is_old)
            .map(|raft| ProtectedState::of(raft, effects));
        self.step_member(at, input, clock, effects);
        if let Some((before, raft)) = before.zip(self.raft(at)) {
            assert_eq!(
                before,
                ProtectedState::of(raft, effects),
                "replay: n-{at} is changed by the old reply {reply:?}"
            );
        }
    }
}
