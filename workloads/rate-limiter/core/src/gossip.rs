//! The RateLimiter's `sharing: Gossip` mode: each member decides locally, on its own usage plus what its peers reported, and then
//! reports its own.
//!
//! # Overshoot bound
//! Every message carries all usage that the peer has not acknowledged, and acknowledges the peer's last message. A member that
//! sees its own message acknowledged therefore knows the peer's usage up to the time it sent that message, without comparing
//! clocks. While that time is older than [`MAX_LAG`] for any peer, the rule's `onPartition` applies: with `Local`, a member stops
//! when the usage it knows of reaches 1/N of the limit, for N members. So the limit is exceeded by at most what the peers allowed
//! within [`MAX_LAG`].

#[cfg(test)]
mod message_tests;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::planted::planted;
use crate::ring::{ProcessId, Ring};
use crate::{
    Action, CounterOp, Decision, DecisionMode, Micros, OnPartition, OpResult, Source, Usage,
};

/// How often members gossip.
pub const INTERVAL: Micros = 100_000;
/// A peer whose known state is older than this counts as partitioned.
pub const MAX_LAG: Micros = 1_000_000;
/// Unacknowledged batches kept separately. Older ones are merged, so a peer that had received some counts those twice.
const MAX_BATCHES: usize = 64;
/// Counters per message and per batch. Usage of further counters within one interval is not reported.
const MAX_COUNTERS: usize = 50_000;

/// A member's usage in one interval, with the sequence number of the first message that carried it.
pub type UsageBatch = (u64, Vec<Usage>);

/// A gossip message. It may be lost, delayed or duplicated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GossipMessage {
    /// The sender.
    pub from: ProcessId,
    /// Increases with every gossip round.
    pub sequence: u64,
    /// The recipient's incarnation as the sender knows it, and the last sequence number received from it.
    pub ack: (u64, u64),
    /// The usage that the recipient has not acknowledged, oldest first.
    pub batches: Vec<UsageBatch>,
    /// Whether `batches` holds all of it.
    pub is_complete: bool,
}

#[derive(Debug)]
struct Peer {
    incarnation: u64,
    /// The last sequence number received from the peer.
    received: u64,
    /// The last of our sequence numbers that the peer acknowledged.
    acked: u64,
    /// All of the peer's usage up to this time is known. `None` before the first complete exchange.
    synced_at: Option<Micros>,
}

/// One member's gossip state.
#[derive(Debug)]
pub struct Gossip {
    id: ProcessId,
    peers: BTreeMap<String, Peer>,
    /// The sequence number of the last round.
    sequence: u64,
    /// Sequence numbers and send times of recent rounds.
    sent: VecDeque<(u64, Micros)>,
    /// Usage since the last round.
    unsent: HashMap<u128, Usage, FixedState>,
    unacked: VecDeque<UsageBatch>,
}

impl Gossip {
    /// Creates the state of a member without peers.
    #[must_use]
    pub fn new(id: ProcessId) -> Self {
        Self {
            id,
            peers: BTreeMap::new(),
            sequence: 0,
            sent: VecDeque::new(),
            unsent: HashMap::default(),
            unacked: VecDeque::new(),
        }
    }

    /// Sets the peers from the ring. A new or restarted peer receives only usage from now on.
    pub fn set_ring(&mut self, ring: &Ring) {
        self.peers
            .retain(|name, peer| ring.members.get(name) == Some(&peer.incarnation));
        for (name, incarnation) in &ring.members {
            if *name != self.id.name {
                self.peers.entry(name.clone()).or_insert(Peer {
                    incarnation: *incarnation,
                    received: 0,
                    acked: self.sequence,
                    synced_at: None,
                });
            }
        }
    }

    /// Records hits that this member allowed.
    fn record(&mut self, amount: Usage) {
        let has_room = self.unsent.len() < MAX_COUNTERS || self.unsent.contains_key(&amount.key);
        if amount.count > 0 && has_room && !self.peers.is_empty() {
            let fresh = self.unsent.entry(amount.key);
            let fresh = fresh.or_insert(Usage { count: 0, ..amount });
            fresh.count = fresh.count.saturating_add(amount.count);
        }
    }

    /// Starts a gossip round. Returns the message for each peer, by name.
    pub fn next_messages(&mut self, now: Micros) -> Vec<(String, GossipMessage)> {
        self.sequence += 1;
        self.sent.push_back((self.sequence, now));
        while let Some((_, at)) = self.sent.front()
            && at + MAX_LAG < now
        {
            self.sent.pop_front();
        }
        if !self.unsent.is_empty() {
            let fresh = self.unsent.drain().map(|(_, amount)| amount);
            self.unacked.push_back((self.sequence, fresh.collect()));
        }
        let confirmed = self.peers.values().map(|peer| peer.acked).min();
        let confirmed = confirmed.unwrap_or(self.sequence);
        self.unacked.retain(|(number, _)| *number > confirmed);
        if self.unacked.len() > MAX_BATCHES {
            self.merge_oldest();
        }
        let others = self.peers.iter();
        let message = others.map(|(name, peer)| (name.clone(), self.message_for(peer)));
        message.collect()
    }

    fn message_for(&self, peer: &Peer) -> GossipMessage {
        let unconfirmed = self.unacked.iter().filter(|it| {
            if planted!(GossipNotRetransmitted) && it.0 != self.sequence {
                return false;
            }
            it.0 > peer.acked
        });
        let (mut batches, mut counters, mut number) = (Vec::new(), 0, self.sequence);
        let mut is_whole = true;
        for it in unconfirmed {
            counters += it.1.len();
            is_whole = batches.is_empty() || counters <= MAX_COUNTERS;
            if !is_whole {
                break;
            }
            batches.push(it.clone());
        }
        if let (false, Some((last, _))) = (is_whole, batches.last()) {
            number = *last;
        }
        GossipMessage {
            from: self.id.clone(),
            sequence: number,
            ack: (peer.incarnation, peer.received),
            batches,
            is_complete: is_whole,
        }
    }

    /// Merges the two oldest batches, and drops counters beyond `MAX_COUNTERS`.
    fn merge_oldest(&mut self) {
        let oldest = self.unacked.pop_front();
        let next = self.unacked.front_mut();
        let (Some((_, oldest)), Some((_, next))) = (oldest, next) else {
            return;
        };
        let mut joined: BTreeMap<u128, Usage> = next.iter().map(|it| (it.key, *it)).collect();
        for amount in oldest {
            let known = joined.entry(amount.key);
            let known = known.or_insert(Usage { count: 0, ..amount });
            known.count = known.count.saturating_add(amount.count);
        }
        *next = joined.into_values().take(MAX_COUNTERS).collect();
    }

    /// Processes a peer's message. Returns the new usage, which the caller adds to its counters.
    pub fn receive(&mut self, message: GossipMessage) -> Vec<Usage> {
        let peer = self.peers.get_mut(&message.from.name);
        let Some(peer) = peer.filter(|it| it.incarnation == message.from.incarnation) else {
            return Vec::new();
        };
        if message.ack.0 == self.id.incarnation {
            peer.acked = peer.acked.max(message.ack.1);
            let sent = self.sent.iter().find(|(it, _)| *it == message.ack.1);
            let sent = sent.filter(|_| message.is_complete);
            peer.synced_at = peer.synced_at.max(sent.map(|(_, at)| *at));
        }
        let new = message
            .batches
            .into_iter()
            .filter(|it| it.0 > peer.received);
        let new = new.flat_map(|(_, amounts)| amounts).collect();
        peer.received = peer.received.max(message.sequence);
        new
    }

    /// The age of the stalest peer state. `None` if any peer counts as partitioned.
    #[must_use]
    pub fn lag(&self, now: Micros) -> Option<Micros> {
        let known = self.peers.values().map(|peer| peer.synced_at);
        let age = now.saturating_sub(known.min().unwrap_or(Some(now))?);
        if planted!(IgnoresGossipLag) {
            return Some(age);
        }
        (age <= MAX_LAG).then_some(age)
    }

    /// Decides operations locally. `decide` runs on the local counters, which include the peers' reported usage.
    pub fn decide(
        &mut self,
        ops: &[CounterOp],
        mode: DecisionMode,
        members: u32,
        now: Micros,
        decide: impl FnOnce(&[CounterOp]) -> Decision,
    ) -> Vec<OpResult> {
        let source = match self.lag(now) {
            Some(age) => Source::Gossip(age),
            None => Source::LocalFallback,
        };
        let seen = ops.iter().map(|op| self.with_fallback(op, members, now));
        let seen: Vec<_> = seen.collect();
        let decision = decide(&seen);
        let is_taken = decision.is_allowed && mode.consumes();
        let found = seen.iter().zip(ops).zip(decision.results);
        let found = found.map(|((seen, op), result)| {
            // Refunds are not gossiped. Peers keep counting those hits, so they refuse early, never late.
            if is_taken && result.is_within_limit && op.action != Action::Refund {
                self.record(Usage {
                    key: op.key,
                    shard_key: op.shard_key,
                    quota: op.quota,
                    count: op.cost,
                });
            }
            OpResult {
                is_within_limit: result.is_within_limit || seen.is_shadow && !op.is_shadow,
                source: match (source, result.source) {
                    (Source::Gossip(_), doubt @ Source::InDoubt(_)) => doubt,
                    _ => source,
                },
                ..result
            }
        });
        found.collect()
    }

    /// The operation with its `onPartition` applied if a peer is partitioned.
    fn with_fallback(&self, op: &CounterOp, members: u32, now: Micros) -> CounterOp {
        let is_in_sync = self.lag(now).is_some();
        let (capacity, mut op) = (op.quota.capacity(), op.clone());
        match op.on_partition {
            _ if is_in_sync => {}
            OnPartition::Local => op.reserved = capacity - capacity / members.max(1),
            OnPartition::Deny => op.reserved = u32::MAX,
            OnPartition::Allow => op.is_shadow = true,
        }
        op
    }
}
