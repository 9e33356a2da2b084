//! Gossip sharing: each member decides locally, on its own usage plus what its peers reported, and then reports its own.
//!
//! # Overshoot bound
//! Every message carries all usage that the peer has not acknowledged, and acknowledges the peer's last message. A member that
//! sees its own message acknowledged therefore knows the peer's usage up to the time it sent that message, without comparing
//! clocks. While that time is older than [`MAX_LAG`] for any peer, the rule's `onPartition` applies: with `Local`, a member
//! stops when the usage it knows of reaches its share of the limit. So the limit is exceeded by at most what the peers allowed
//! within [`MAX_LAG`].

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::planted::planted;
use crate::ring::{Id, Ring};
use crate::{Act, Amount, Claim, Decision, Finding, Micros, OnPartition, Purpose, Source};

/// How often members gossip.
pub const INTERVAL: Micros = 100_000;
/// A peer whose known state is older than this counts as partitioned.
pub const MAX_LAG: Micros = 1_000_000;
/// Unacknowledged batches kept separately. Older ones are merged, so a peer that had received some counts those twice.
const MESSAGES: usize = 64;
/// Counters per message and per batch. Usage of further counters within one interval is not reported.
const COUNTERS: usize = 50_000;

/// A member's usage in one interval, with the sequence number of the first message that carried it.
pub type Told = (u64, Vec<Amount>);

/// A gossip message. It may be lost, delayed or duplicated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// The sender.
    pub from: Id,
    /// Increases with every gossip round.
    pub number: u64,
    /// The recipient's incarnation as the sender knows it, and the last sequence number received from it.
    pub heard: (u64, u64),
    /// The usage that the recipient has not acknowledged, oldest first.
    pub told: Vec<Told>,
    /// Whether `batches` holds all of it.
    pub is_whole: bool,
}

#[derive(Debug)]
struct Other {
    incarnation: u64,
    /// The last sequence number received from the peer.
    heard: u64,
    /// The last of our sequence numbers that the peer acknowledged.
    confirmed: u64,
    /// All of the peer's usage up to this time is known. `None` before the first complete exchange.
    known: Option<Micros>,
}

/// One member's gossip state.
#[derive(Debug)]
pub struct Gossip {
    id: Id,
    others: BTreeMap<String, Other>,
    /// The sequence number of the last round.
    number: u64,
    /// Sequence numbers and send times of recent rounds.
    sent: VecDeque<(u64, Micros)>,
    /// Usage since the last round.
    fresh: HashMap<u128, Amount, FixedState>,
    told: VecDeque<Told>,
}

impl Gossip {
    /// Creates the state of a process without peers.
    #[must_use]
    pub fn new(id: Id) -> Self {
        Self {
            id,
            others: BTreeMap::new(),
            number: 0,
            sent: VecDeque::new(),
            fresh: HashMap::default(),
            told: VecDeque::new(),
        }
    }

    /// Sets the peers from the ring. A new process receives only usage from now on.
    pub fn meet(&mut self, ring: &Ring) {
        self.others
            .retain(|name, other| ring.members.get(name) == Some(&other.incarnation));
        for (name, incarnation) in &ring.members {
            if *name != self.id.name {
                self.others.entry(name.clone()).or_insert(Other {
                    incarnation: *incarnation,
                    heard: 0,
                    confirmed: self.number,
                    known: None,
                });
            }
        }
    }

    /// Records hits that this member allowed.
    fn took(&mut self, amount: Amount) {
        let has_room = self.fresh.len() < COUNTERS || self.fresh.contains_key(&amount.key);
        if amount.count > 0 && has_room && !self.others.is_empty() {
            let fresh = self.fresh.entry(amount.key);
            let fresh = fresh.or_insert(Amount { count: 0, ..amount });
            fresh.count = fresh.count.saturating_add(amount.count);
        }
    }

    /// Starts a gossip round. Returns the message for each peer, by name.
    pub fn news(&mut self, now: Micros) -> Vec<(String, News)> {
        self.number += 1;
        self.sent.push_back((self.number, now));
        while let Some((_, at)) = self.sent.front()
            && at + MAX_LAG < now
        {
            self.sent.pop_front();
        }
        if !self.fresh.is_empty() {
            let fresh = self.fresh.drain().map(|(_, amount)| amount);
            self.told.push_back((self.number, fresh.collect()));
        }
        let confirmed = self.others.values().map(|other| other.confirmed).min();
        let confirmed = confirmed.unwrap_or(self.number);
        self.told.retain(|(number, _)| *number > confirmed);
        if self.told.len() > MESSAGES {
            self.join_oldest();
        }
        let others = self.others.iter();
        let news = others.map(|(name, other)| (name.clone(), self.news_for(other)));
        news.collect()
    }

    fn news_for(&self, other: &Other) -> News {
        let unconfirmed = self
            .told
            .iter()
            .filter(|it| it.0 > other.confirmed && (it.0 == self.number || !planted!(ToldOnce)));
        let (mut told, mut counters, mut number) = (Vec::new(), 0, self.number);
        let mut is_whole = true;
        for it in unconfirmed {
            counters += it.1.len();
            is_whole = told.is_empty() || counters <= COUNTERS;
            if !is_whole {
                break;
            }
            told.push(it.clone());
        }
        if let (false, Some((last, _))) = (is_whole, told.last()) {
            number = *last;
        }
        News {
            from: self.id.clone(),
            number,
            heard: (other.incarnation, other.heard),
            told,
            is_whole,
        }
    }

    /// Merges the two oldest batches, and drops counters beyond `MAX_COUNTERS`.
    fn join_oldest(&mut self) {
        let oldest = self.told.pop_front();
        let next = self.told.front_mut();
        let (Some((_, oldest)), Some((_, next))) = (oldest, next) else {
            return;
        };
        let mut joined: BTreeMap<u128, Amount> = next.iter().map(|it| (it.key, *it)).collect();
        for amount in oldest {
            let known = joined.entry(amount.key);
            let known = known.or_insert(Amount { count: 0, ..amount });
            known.count = known.count.saturating_add(amount.count);
        }
        *next = joined.into_values().take(COUNTERS).collect();
    }

    /// Processes a peer's message. Returns the new usage, which the caller adds to its counters.
    pub fn hear(&mut self, news: News) -> Vec<Amount> {
        let other = self.others.get_mut(&news.from.name);
        let Some(other) = other.filter(|it| it.incarnation == news.from.incarnation) else {
            return Vec::new();
        };
        if news.heard.0 == self.id.incarnation {
            other.confirmed = other.confirmed.max(news.heard.1);
            let sent = self.sent.iter().find(|(it, _)| *it == news.heard.1);
            let sent = sent.filter(|_| news.is_whole);
            other.known = other.known.max(sent.map(|(_, at)| *at));
        }
        let new = news.told.into_iter().filter(|it| it.0 > other.heard);
        let new = new.flat_map(|(_, amounts)| amounts).collect();
        other.heard = other.heard.max(news.number);
        new
    }

    /// The age of the stalest peer state. `None` if any peer counts as partitioned.
    #[must_use]
    pub fn heard_within(&self, now: Micros) -> Option<Micros> {
        let known = self.others.values().map(|other| other.known);
        let age = now.saturating_sub(known.min().unwrap_or(Some(now))?);
        (age <= MAX_LAG || planted!(SilenceIsAgreement)).then_some(age)
    }

    /// Decides claims locally. `decide` runs on the local counters, which include the peers' reported usage.
    pub fn decide(
        &mut self,
        claims: &[Claim],
        purpose: Purpose,
        members: u32,
        now: Micros,
        decide: impl FnOnce(&[Claim]) -> Decision,
    ) -> Vec<Finding> {
        let source = match self.heard_within(now) {
            Some(age) => Source::Hearsay(age),
            None => Source::Alone,
        };
        let seen = claims.iter().map(|claim| self.alone(claim, members, now));
        let seen: Vec<_> = seen.collect();
        let decision = decide(&seen);
        let is_taken = decision.is_allowed && purpose.counts();
        let found = seen.iter().zip(claims).zip(decision.findings);
        let found = found.map(|((seen, claim), finding)| {
            // Refunds are not gossiped. Peers keep counting those hits, so they refuse early, never late.
            if is_taken && finding.fits && claim.act != Act::GiveBack {
                self.took(Amount {
                    key: claim.key,
                    root: claim.root,
                    quota: claim.quota,
                    count: claim.cost,
                });
            }
            Finding {
                fits: finding.fits || seen.is_shadow && !claim.is_shadow,
                source: match (source, finding.source) {
                    (Source::Hearsay(_), doubt @ Source::Doubt(_)) => doubt,
                    _ => source,
                },
                ..finding
            }
        });
        found.collect()
    }

    /// The claim with its `onPartition` applied if a peer is partitioned.
    fn alone(&self, claim: &Claim, members: u32, now: Micros) -> Claim {
        let is_heard = self.heard_within(now).is_some();
        let (most, mut claim) = (claim.quota.most(), claim.clone());
        match claim.on_partition {
            _ if is_heard => {}
            OnPartition::Local => claim.reserved = most - most / members.max(1),
            OnPartition::Deny => claim.reserved = u32::MAX,
            OnPartition::Allow => claim.is_shadow = true,
        }
        claim
    }
}
