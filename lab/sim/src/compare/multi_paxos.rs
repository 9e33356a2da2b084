//! Multi-Paxos. Every node is a proposer, an acceptor and a learner.
//!
//! A node that hears from no leader runs phase 1 once, for all slots that it has not learned. After
//! that each request, a read too, costs one round of phase 2.
//!
//! Invariant: once a majority has accepted a value for a slot, every higher ballot proposes that
//! value for it, because the majority of its phase 1 contains one of those acceptors.

use std::collections::{BTreeMap, BTreeSet};

use super::protocol::{Effect, FAILURE_TIMEOUT, Input, NodeId, Protocol, Request, Store};
use crate::queue::Time;

type Effects = Vec<Effect<Message>>;
type Slot = usize;
/// `None` is the no-op that fills a gap.
type Value = Option<Request>;
/// The latest proposal that an acceptor has accepted for each slot.
type Votes = BTreeMap<Slot, (Ballot, Value)>;

/// Ordered by round. The proposer makes it unique.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ballot {
    round: u64,
    proposer: NodeId,
}

#[derive(Clone, Debug)]
pub enum Message {
    /// Phase 1a, for this slot and all later ones.
    Prepare(Ballot, Slot),
    /// Phase 1b.
    Promise(Ballot, Votes),
    /// Phase 2a.
    Accept(Ballot, Slot, Value),
    /// Phase 2b.
    Accepted(Ballot, Slot),
    /// The acceptor has promised this higher ballot.
    Preempted(Ballot),
    /// The leader has learned all slots below this one.
    Heartbeat(Ballot, Slot),
    /// Asks for the chosen values from this slot on.
    Fetch(Slot),
    Chosen(Vec<(Slot, Value)>),
}

/// The acceptor's state. A restarted node learns the chosen values again.
#[derive(Default)]
pub struct Acceptor {
    promised: Ballot,
    votes: Votes,
}

/// The ballot of a candidate or leader is the one that its own acceptor has promised.
enum Role {
    Follower {
        leader: Option<NodeId>,
    },
    Candidate {
        promises: BTreeMap<NodeId, Votes>,
    },
    Leader {
        next_slot: Slot,
        proposals: BTreeMap<Slot, Proposal>,
    },
}

/// A value in phase 2.
struct Proposal {
    value: Value,
    accepted_by: BTreeSet<NodeId>,
    sent_at: Time,
}

pub struct MultiPaxos {
    id: NodeId,
    nodes: usize,
    acceptor: Acceptor,
    role: Role,
    /// When the current ballot last showed activity.
    heard_at: Time,
    chosen: BTreeMap<Slot, Value>,
    /// All slots below this one are applied to the store.
    applied: Slot,
    store: Store,
}

impl Protocol for MultiPaxos {
    type Disk = Acceptor;
    type Message = Message;

    fn start(id: NodeId, nodes: usize, acceptor: Acceptor, now: Time) -> Self {
        Self {
            id,
            nodes,
            acceptor,
            role: Role::Follower { leader: None },
            heard_at: now,
            chosen: BTreeMap::new(),
            applied: 0,
            store: Store::default(),
        }
    }

    fn step(&mut self, input: Input<Message>, now: Time) -> Effects {
        match input {
            Input::Tick => self.tick(now),
            Input::Message(from, message) => self.receive(from, message, now),
            Input::Request(request) => match self.role {
                Role::Leader { .. } => self.propose(Some(request), now),
                Role::Follower { leader } => vec![Effect::Forward(leader, request)],
                Role::Candidate { .. } => vec![Effect::Forward(None, request)],
            },
        }
    }

    fn leader_epoch(&self) -> Option<u64> {
        matches!(self.role, Role::Leader { .. }).then_some(self.acceptor.promised.round)
    }

    fn crash(self) -> Acceptor {
        self.acceptor
    }
}

impl MultiPaxos {
    fn tick(&mut self, now: Time) -> Effects {
        let ballot = self.acceptor.promised;
        if let Role::Leader { proposals, .. } = &mut self.role {
            let mut effects = vec![Effect::Broadcast(Message::Heartbeat(ballot, self.applied))];
            for (slot, proposal) in proposals {
                if now - proposal.sent_at >= FAILURE_TIMEOUT {
                    proposal.sent_at = now;
                    let accept = Message::Accept(ballot, *slot, proposal.value.clone());
                    effects.push(Effect::Broadcast(accept));
                }
            }
            return effects;
        }
        // The timeouts differ, so that two proposers do not preempt each other forever.
        let timeout = FAILURE_TIMEOUT + FAILURE_TIMEOUT * self.id as u64 / self.nodes as u64;
        if now - self.heard_at < timeout {
            return Vec::new();
        }
        let ballot = Ballot {
            round: ballot.round + 1,
            proposer: self.id,
        };
        self.observe(ballot, now);
        self.role = Role::Candidate {
            promises: BTreeMap::new(),
        };
        let prepare = Message::Prepare(ballot, self.applied);
        // The sync keeps a restarted proposer from using the ballot again.
        vec![
            Effect::Sync,
            Effect::Send(self.id, prepare.clone()),
            Effect::Broadcast(prepare),
        ]
    }

    fn receive(&mut self, from: NodeId, message: Message, now: Time) -> Effects {
        let promised = self.acceptor.promised;
        match message {
            Message::Prepare(ballot, _)
            | Message::Accept(ballot, ..)
            | Message::Heartbeat(ballot, _)
                if ballot < promised =>
            {
                vec![Effect::Send(from, Message::Preempted(promised))]
            }
            Message::Prepare(ballot, first) => {
                self.observe(ballot, now);
                let votes = self.acceptor.votes.range(first..);
                let votes = votes.map(|(slot, vote)| (*slot, vote.clone())).collect();
                vec![
                    Effect::Sync,
                    Effect::Send(from, Message::Promise(ballot, votes)),
                ]
            }
            Message::Accept(ballot, slot, value) => {
                self.observe(ballot, now);
                self.acceptor.votes.insert(slot, (ballot, value));
                vec![
                    Effect::Sync,
                    Effect::Send(from, Message::Accepted(ballot, slot)),
                ]
            }
            Message::Heartbeat(ballot, learned) => {
                self.observe(ballot, now);
                self.role = Role::Follower { leader: Some(from) };
                let fetch = Effect::Send(from, Message::Fetch(self.applied));
                Vec::from_iter((self.applied < learned).then_some(fetch))
            }
            Message::Promise(ballot, votes) if ballot == promised => {
                self.on_promise(from, votes, now)
            }
            Message::Accepted(ballot, slot) if ballot == promised => self.on_accepted(from, slot),
            Message::Preempted(ballot) if ballot > promised => {
                self.observe(ballot, now);
                Vec::new()
            }
            // These answer an earlier ballot.
            Message::Promise(..) | Message::Accepted(..) | Message::Preempted(_) => Vec::new(),
            Message::Fetch(first) => {
                let values = self
                    .chosen
                    .range(first..)
                    .map(|(slot, value)| (*slot, value.clone()));
                vec![Effect::Send(from, Message::Chosen(values.collect()))]
            }
            Message::Chosen(values) => values
                .into_iter()
                .flat_map(|(slot, value)| self.learn(slot, value))
                .collect(),
        }
    }

    /// Restarts the election timer, and yields to a higher ballot.
    fn observe(&mut self, ballot: Ballot, now: Time) {
        self.heard_at = now;
        if ballot > self.acceptor.promised {
            self.acceptor.promised = ballot;
            self.role = Role::Follower { leader: None };
        }
    }

    /// With a majority of promises, proposes the value with the highest ballot in each open slot.
    fn on_promise(&mut self, from: NodeId, votes: Votes, now: Time) -> Effects {
        let Role::Candidate { promises } = &mut self.role else {
            return Vec::new();
        };
        promises.insert(from, votes);
        if promises.len() <= self.nodes / 2 {
            return Vec::new();
        }
        let promises = std::mem::take(promises);
        self.role = Role::Leader {
            next_slot: self.applied,
            proposals: BTreeMap::new(),
        };
        let last = promises.values().flat_map(Votes::keys).max();
        let mut effects = self.tick(now);
        for slot in self.applied..last.map_or(0, |last| last + 1) {
            let votes = promises.values().filter_map(|votes| votes.get(&slot));
            let highest = votes.max_by_key(|(ballot, _)| *ballot);
            effects.extend(self.propose(highest.and_then(|(_, value)| value.clone()), now));
        }
        effects
    }

    /// Starts phase 2 in the next slot.
    fn propose(&mut self, value: Value, now: Time) -> Effects {
        let Role::Leader {
            next_slot,
            proposals,
        } = &mut self.role
        else {
            unreachable!("only a leader proposes")
        };
        let accept = Message::Accept(self.acceptor.promised, *next_slot, value.clone());
        proposals.insert(
            *next_slot,
            Proposal {
                value,
                accepted_by: BTreeSet::new(),
                sent_at: now,
            },
        );
        *next_slot += 1;
        vec![
            Effect::Send(self.id, accept.clone()),
            Effect::Broadcast(accept),
        ]
    }

    fn on_accepted(&mut self, from: NodeId, slot: Slot) -> Effects {
        if let Role::Leader { proposals, .. } = &mut self.role
            && let Some(proposal) = proposals.get_mut(&slot)
        {
            proposal.accepted_by.insert(from);
            if proposal.accepted_by.len() > self.nodes / 2 {
                let value = proposal.value.take();
                proposals.remove(&slot);
                return self.learn(slot, value);
            }
        }
        Vec::new()
    }

    /// Records a chosen value, and applies the log up to its first gap.
    fn learn(&mut self, slot: Slot, value: Value) -> Effects {
        let known = self.chosen.entry(slot).or_insert_with(|| value.clone());
        assert_eq!(*known, value, "agreement: slot {slot} has two values");
        let mut effects = Vec::new();
        while let Some(value) = self.chosen.get(&self.applied) {
            self.applied += 1;
            let Some(request) = value else { continue };
            let values = self.store.apply(&request.command);
            if matches!(self.role, Role::Leader { .. }) {
                effects.push(Effect::Reply(request.clone(), values));
            }
        }
        effects
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::protocol::Command;

    fn ballot(round: u64) -> Ballot {
        Ballot { round, proposer: 0 }
    }

    fn put(id: u64) -> Value {
        Some(Request {
            id,
            origin: 0,
            command: Command::Put("k".into(), id),
        })
    }

    #[test]
    fn a_new_leader_proposes_the_highest_vote_and_fills_gaps() {
        let acceptor = Acceptor {
            promised: ballot(3),
            ..Acceptor::default()
        };
        let mut node = MultiPaxos::start(0, 5, acceptor, 0);
        node.step(Input::Tick, FAILURE_TIMEOUT);
        let mut proposed = Vec::new();
        for (from, round) in [(1, 1), (2, 3), (3, 2)] {
            assert_eq!(node.leader_epoch(), None);
            let promise = Message::Promise(ballot(4), [(1, (ballot(round), put(round)))].into());
            for effect in node.step(Input::Message(from, promise), FAILURE_TIMEOUT) {
                if let Effect::Broadcast(Message::Accept(_, slot, value)) = effect {
                    proposed.push((slot, value));
                }
            }
        }
        assert_eq!(proposed, [(0, None), (1, put(3))]);
    }

    #[test]
    fn a_promise_survives_a_restart() {
        let mut node = MultiPaxos::start(1, 3, Acceptor::default(), 0);
        node.step(Input::Message(0, Message::Prepare(ballot(2), 0)), 0);
        let mut node = MultiPaxos::start(1, 3, node.crash(), 0);
        let effects = node.step(Input::Message(0, Message::Accept(ballot(1), 0, put(1))), 0);
        assert!(matches!(
            effects[..],
            [Effect::Send(0, Message::Preempted(_))]
        ));
    }
}
