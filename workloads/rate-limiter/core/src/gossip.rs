//! Each member decides alone, by what it let through itself and what the others told: what it let through since, it tells them.
//!
//! # By how much this can be wrong
//! A member tells all that the other has not confirmed, each time, with the last that it heard from him. So whoever hears of a
//! message of his own knows all that was let through until he sent it, and needs nobody's clock for that. While this is older
//! than [`MAX_LAG`] of any member, the rule's `onPartition` holds: with `Local` a member stops where all that it knows of is its
//! share of the limit. So more than the limit goes on only by what the others let through within [`MAX_LAG`].

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::planted::planted;
use crate::ring::{Id, Ring};
use crate::{Act, Amount, Claim, Decision, Finding, Micros, OnPartition, Purpose, Source};

/// How often members tell each other.
pub const INTERVAL: Micros = 100_000;
/// Whose last known state is older counts as cut off.
pub const MAX_LAG: Micros = 1_000_000;
/// What was told is kept apart by message for so many of them. Older ones become one: who had some of it counts that twice.
const MESSAGES: usize = 64;
/// Counters in a message, and in what is kept. Of more than these in a tenth of a second the others do not hear.
const COUNTERS: usize = 50_000;

/// What a member let through, behind the number of the message that told it first.
pub type Told = (u64, Vec<Amount>);

/// What a member tells another. It may be lost, late or come twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// Who tells it.
    pub from: Id,
    /// Rises with every message to anybody.
    pub number: u64,
    /// The process that it heard last under the other's name, and the last number of that.
    pub heard: (u64, u64),
    /// What the other has not confirmed, the oldest first.
    pub told: Vec<Told>,
    /// Whether that is all of it.
    pub is_whole: bool,
}

#[derive(Debug)]
struct Other {
    incarnation: u64,
    /// The last number that came from it.
    heard: u64,
    /// The last of this member's that it confirmed.
    confirmed: u64,
    /// All that it let through until then is known; none of whom nothing ever came.
    known: Option<Micros>,
}

/// One member's part of it.
#[derive(Debug)]
pub struct Gossip {
    id: Id,
    others: BTreeMap<String, Other>,
    /// The number of the last message.
    number: u64,
    /// When the last ones were sent.
    sent: VecDeque<(u64, Micros)>,
    /// What was let through since.
    fresh: HashMap<u128, Amount, FixedState>,
    told: VecDeque<Told>,
}

impl Gossip {
    /// Of a process that knows nobody.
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

    /// These take part from now on. A process that is new is told what is let through from now on.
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

    /// This member let so many through.
    fn took(&mut self, amount: Amount) {
        let has_room = self.fresh.len() < COUNTERS || self.fresh.contains_key(&amount.key);
        if amount.count > 0 && has_room && !self.others.is_empty() {
            let fresh = self.fresh.entry(amount.key);
            let fresh = fresh.or_insert(Amount { count: 0, ..amount });
            fresh.count = fresh.count.saturating_add(amount.count);
        }
    }

    /// What the others are told now, each by his name.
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

    /// Of more than fit into a message the oldest are forgotten.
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

    /// Takes in what another told: what is to be counted of it.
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

    /// How old is what is known of the one who was heard least; none where somebody counts as cut off.
    #[must_use]
    pub fn heard_within(&self, now: Micros) -> Option<Micros> {
        let known = self.others.values().map(|other| other.known);
        let age = now.saturating_sub(known.min().unwrap_or(Some(now))?);
        (age <= MAX_LAG || planted!(SilenceIsAgreement)).then_some(age)
    }

    /// Decides on claims as one of so many members; `decide` has the counters, to which all was added that the others told.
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
            // What is given back the others go on counting: they refuse early, never late.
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

    /// The claim as this member may decide on it now, being one of so many.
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
