//! The rule for ReadIndex (thesis, section 6.4): a leader answers a read only after it has committed
//! an entry of its term, and a quorum has answered an append that it sent after the read arrived.

use std::collections::{BTreeMap, BTreeSet};

use quorate_raft::{Body, CorrelationId, MemberId};

use super::step::{Cause, Step};
use crate::raft::oracle::is_quorum;

/// The member that serves a read, and its request ID.
type Read = (MemberId, CorrelationId);

/// The reads of one leader's term.
#[derive(Default)]
pub(super) struct ReadChecker {
    /// The latest round in an append.
    pub sent_round: u64,
    echoed: BTreeMap<MemberId, u64>,
    /// Each read with the `sent_round` at its arrival.
    unconfirmed: Vec<(Read, u64)>,
    /// A duplicate request may get the answer to the original.
    forwarded: BTreeSet<Read>,
}

impl ReadChecker {
    pub fn on_leader_step(&mut self, step: &Step<'_>) {
        let leader = step.raft.id();
        match step.cause {
            Cause::Read(id) => self.unconfirmed.push(((leader, *id), self.sent_round)),
            Cause::Message(from, message) if message.term == step.before.vote.term => {
                match message.body {
                    Body::ReadIndex { correlation_id }
                        if self.forwarded.insert((*from, correlation_id)) =>
                    {
                        self.unconfirmed
                            .push(((*from, correlation_id), self.sent_round));
                    }
                    Body::AppendReply { read_round, .. } => {
                        let highest = self.echoed.entry(*from).or_default();
                        *highest = read_round.max(*highest);
                    }
                    _ => {}
                }
            }
            Cause::Flush if step.has_committed_own_term() => {
                self.unconfirmed.retain(|(_, round)| {
                    let confirms =
                        |id: &MemberId| *id == leader || self.echoed.get(id) > Some(round);
                    !is_quorum(step.raft.configuration(), confirms)
                })
            }
            _ => {}
        }
    }

    pub fn check_answer(&self, read: Read) {
        assert!(
            self.unconfirmed.iter().all(|(other, _)| *other != read),
            "read index: {read:?} is answered before the leader has confirmed its commit index"
        );
    }
}
