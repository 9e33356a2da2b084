//! Follows the inputs and effects of one process, and applies the rules to each.

use std::time::Duration;

use quorate_multi_raft_core::{Effect, Input, PeerBody, Reply, Request, TaskResult};
use quorate_raft::{Body, Configuration, MemberId, Message, Position, Raft, Role, Term};

use super::reads::ReadChecker;
use super::step::{Cause, Received, State, Step};
use crate::counters::Counters;

#[derive(Default)]
pub(in crate::raft) struct RuleChecker {
    cause: Cause,
    /// Whether the input contradicts an entry of the log.
    conflicts: bool,
    before: Option<State>,
    configuration: Configuration,
    received: Received,
    reads: ReadChecker,
    /// The vote requests of this round that may be granted.
    eligible: Vec<(MemberId, Term, bool)>,
    /// The last entry after each step of this round.
    log_ends: Vec<Position>,
    /// A member ignores all messages once it knows of its removal.
    is_removed: bool,
}

impl RuleChecker {
    pub fn begin_round(&mut self, raft: Option<&Raft>) {
        self.before = raft.map(State::of);
        self.eligible.clear();
        self.log_ends.clear();
    }

    pub fn before_step(&mut self, input: &Input, raft: Option<&Raft>) {
        let conflicts = |index, term: Term| {
            raft.and_then(|it| it.term_at(index))
                .is_some_and(|own| own != term)
        };
        self.cause = match input {
            Input::Peer { from, message, .. } => match &message.body {
                PeerBody::Raft(message) => {
                    if let Body::Append { entries, .. } = &message.body {
                        self.conflicts = entries.iter().any(|it| conflicts(it.index, it.term));
                    }
                    self.received
                        .record(*from, message, raft.map_or(0, Raft::term));
                    Cause::Message(*from, message.clone())
                }
                other => {
                    self.is_removed |= matches!(other, PeerBody::RemovalNotice);
                    Cause::Other
                }
            },
            Input::Done {
                result: TaskResult::Installed { meta, .. },
                ..
            } => {
                self.conflicts = conflicts(meta.index, meta.term);
                Cause::Installed(meta.term)
            }
            Input::Request {
                correlation_id,
                request,
                ..
            } => match request {
                Request::Read => Cause::Read(*correlation_id),
                Request::Change { expected, .. } => Cause::Change(*expected),
                _ => Cause::Other,
            },
            _ => Cause::Other,
        };
    }

    pub fn after_step(
        &mut self,
        raft: Option<&Raft>,
        clock: Duration,
        lag_bound: u64,
        counters: &mut Counters,
    ) {
        let cause = std::mem::take(&mut self.cause);
        let conflicts = std::mem::take(&mut self.conflicts);
        let Some(raft) = raft else { return };
        self.log_ends.push(raft.last());
        let Some(before) = self.before.replace(State::of(raft)) else {
            return;
        };
        let step = Step {
            cause: &cause,
            before,
            configuration: &self.configuration,
            received: &self.received,
            raft,
            clock,
        };
        step.check_election();
        step.check_log(conflicts);
        step.check_commit();
        if !self.is_removed {
            step.check_term_adopted();
            step.check_membership(lag_bound, counters);
        }
        self.eligible.extend(step.eligible_candidate());
        if before.role == Role::Leader {
            self.reads.on_leader_step(&step);
        }
        if raft.term() != before.vote.term {
            self.received = Received::default();
            self.reads = ReadChecker::default();
        }
        // An append of a leader that was removed may have been ignored.
        if let Cause::Message(
            from,
            Message {
                term,
                body: Body::Append { .. },
            },
        ) = cause
            && term == raft.term()
            && raft.configuration().contains(from)
        {
            self.received.append_at = Some(clock);
        }
        if raft.role() == Role::Leader
            && (before.role != Role::Leader
                || before.configuration_index != raft.configuration_index())
        {
            self.configuration = raft.configuration().clone();
        }
    }

    pub fn check_effect(&mut self, effect: &Effect, raft: &Raft) {
        match effect {
            Effect::Reply {
                correlation_id,
                reply: Reply::Ready,
            } => self.reads.check_answer((raft.id(), *correlation_id)),
            Effect::Send { to, message, .. } => {
                if let PeerBody::Raft(message) = &message.body {
                    self.check_message(*to, message, raft);
                }
            }
            _ => {}
        }
    }

    fn check_message(&mut self, to: MemberId, message: &Message, raft: &Raft) {
        let id = raft.id();
        match message.body {
            Body::RequestVote {
                last_index: index,
                last_term: term,
                ..
            } => assert!(
                self.log_ends.contains(&Position { index, term }),
                "elections: {id} misreports its log in {message:?}"
            ),
            Body::VoteReply { pre, granted: true } => assert!(
                self.eligible.contains(&(to, message.term, pre)),
                "elections: {id} sends {message:?} to {to}, which is behind or disrupts a leader"
            ),
            Body::Append {
                acknowledged,
                read_round,
                ..
            } => {
                assert!(
                    acknowledged <= self.received.matched(&to),
                    "replication: {id} counts entry {acknowledged}, which {to} has not acknowledged"
                );
                self.reads.sent_round = read_round;
            }
            // A removed leader steps down at once, and cannot wait for its successor.
            Body::TimeoutNow if raft.role() == Role::Leader => assert!(
                self.received.matched(&to) == raft.last_index(),
                "transfers: {id} tells {to} to campaign without the whole log"
            ),
            Body::ReadIndexReply {
                correlation_id,
                index: Some(_),
            } => self.reads.check_answer((to, correlation_id)),
            _ => {}
        }
    }
}
