//! The safety oracle. It tracks the usage that each process knows of, counted itself or handed over, and checks that this never
//! exceeds the limit. Usage that is lost in a crash is checked in `losses`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_rate_limiter_core::gossip::MAX_LAG;
use quorate_rate_limiter_core::ring::{Id, Ring, Succession, is_everybodys, outlives_its_owner};
use quorate_rate_limiter_core::{Amount, Claim, Decision, Micros, OnPartition, Purpose, Source};

use super::held::Held;
use super::losses::Losses;
use crate::counters::Counters;
use crate::queue::{Time, ms};

/// How much shorter or longer a window can be on a member's clock.
const DRIFT_PERCENT: u64 = 3;
/// Handed-over usage is dated from its arrival, which a paused process delays by up to this long.
const UNDER_WAY: Time = ms(3500);

/// The usage of one counter that a process knows of.
#[derive(Clone, Debug, Default)]
pub struct Known {
    root: u64,
    /// Time and cost of each allowed request, by its number.
    taken: BTreeMap<u64, (Time, u32)>,
    /// The leases granted on the counter. Everything spent from them counts.
    loans: BTreeSet<u64>,
    /// Whether some usage came from another process.
    is_inherited: bool,
    /// Whether two separately counted copies were merged. Their leases together may exceed the limit.
    is_joined: bool,
    /// Whether the successor has been sent all of it.
    is_told: bool,
}

/// The usage that a message carries between processes, by counter.
pub type Carried = Vec<(u128, Known)>;

/// The true usage of every counter, against which decisions are checked.
#[derive(Debug, Default)]
pub struct Oracle {
    is_exact: bool,
    has_room: bool,
    number: u64,
    /// By process and counter.
    known: BTreeMap<(u64, u128), Known>,
    /// The hits spent from each lease.
    spent: BTreeMap<u64, Vec<(Time, u32)>>,
    /// The ring version under which a process handed a counter over.
    given: BTreeMap<(u64, u128), u64>,
    /// For gossip counters: the process, time and cost of each allowed request.
    heard: BTreeMap<u128, Vec<(u64, Time, u32)>>,
    /// Since when one process has had another as a gossip peer.
    met: BTreeMap<(u64, u64), Time>,
    /// Hits allowed by local fallback, by process, counter and member count.
    shares: BTreeMap<(u64, u128, u32), Vec<(Time, u32)>>,
    held: Held,
    pub losses: Losses,
}

/// The shortest and longest true length of the claim's window, given clock drift.
fn windows(claim: &Claim) -> (Micros, Micros) {
    let length = claim.quota.window.length();
    let drift = length / 100 * DRIFT_PERCENT;
    (length - drift, length + drift)
}

fn sum<'t>(taken: impl Iterator<Item = &'t (Time, u32)>, now: Time, length: Micros) -> u32 {
    let within = taken.filter(|(at, _)| at + length > now);
    within.map(|(_, cost)| cost).sum()
}

impl Oracle {
    /// `is_exact`: owners never refuse early, since there are no leases and the log budget suffices. `has_room`: the counter
    /// table fits every key.
    pub fn new(is_exact: bool, has_room: bool) -> Self {
        Self {
            is_exact,
            has_room,
            ..Self::default()
        }
    }

    fn count(&self, known: &Known, now: Time, length: Micros) -> u32 {
        let loans = known.loans.iter().filter_map(|it| self.spent.get(it));
        sum(known.taken.values().chain(loans.flatten()), now, length)
    }

    /// Checks and records an owner's decision.
    pub fn decided(
        &mut self,
        (id, members): (&Id, u32),
        (version, purpose, claims, decision): (u64, Purpose, &[Claim], &Decision),
        counters: &mut Counters,
        now: Time,
    ) {
        let mut judged = claims.iter().zip(&decision.findings);
        let is_allowed = judged.all(|(claim, finding)| finding.fits || claim.is_shadow);
        assert_eq!(
            decision.is_allowed, is_allowed,
            "shadow: a rule in shadow mode refused a request"
        );
        counters.add(match is_allowed {
            true if purpose.counts() => "allowed by the owner",
            true => "reserved by an owner",
            false => "refused by the owner",
        });
        let said = (purpose, claims, decision);
        self.held.decided(id.incarnation, said, now);
        for (claim, finding) in claims.iter().zip(&decision.findings) {
            let place = (id.incarnation, claim.key);
            let given = self.given.get(&place).copied();
            assert!(
                given.is_none_or(|given| given < version),
                "hand-over: {} decided on a counter that it handed over at ring {given:?}",
                id.name
            );
            let known = self.known.entry(place).or_default();
            known.root = claim.root;
            let (shortest, longest) = windows(claim);
            let oldest = longest + UNDER_WAY;
            known.taken.retain(|_, (at, _)| *at + oldest > now);
            let known = &self.known[&place];
            self.losses.judge_doubt(finding);
            let is_in_doubt = matches!(finding.source, Source::Doubt(_));
            if claim.is_shadow {
                counters.add_if("over limit in shadow mode", !finding.fits);
                continue;
            }
            counters.add_if("refused because the counter table was full", finding.is_crowded_out);
            counters.add_if("allowed in doubt", is_in_doubt && is_allowed);
            counters.add_if("refused in doubt", is_in_doubt && !finding.fits);
            let limit = claim.quota.limit;
            if is_allowed {
                let count = self.count(known, now, shortest) + claim.cost;
                assert!(
                    count <= limit,
                    "bound: {} allowed {count} of {limit} in a window",
                    id.name
                );
                if !purpose.counts() {
                    continue;
                }
                self.losses
                    .taken(claim, Some((count, members)), shortest, now);
                self.number += 1;
                let (number, taken) = (self.number, (now, claim.cost));
                let known = self.known.entry(place).or_default();
                known.taken.insert(number, taken);
                known.is_told = false;
            } else if !finding.fits && self.is_exact {
                let late = if known.is_inherited { UNDER_WAY } else { 0 };
                let held = self.held.of(id.incarnation, claim.key, now);
                let count = self.count(known, now, longest + late) + held + claim.cost;
                let reserved = match claim.on_partition {
                    OnPartition::Local if is_in_doubt => limit / members * (members - 1),
                    OnPartition::Deny if is_in_doubt => limit,
                    _ => 0,
                };
                assert!(
                    count + reserved > limit,
                    "atomic: {} refused request {count} of {limit}",
                    id.name
                );
            }
        }
    }

    /// A two-phase request has finished.
    pub fn ended(&mut self, request: u64, claims: &[Claim], decision: &Decision) {
        self.held.ended(request, claims, decision);
    }

    /// A process released a reservation.
    pub fn released(&mut self, id: &Id, request: u64) {
        self.held.released(id.incarnation, request);
    }

    /// An owner granted a lease.
    pub fn lent(&mut self, id: &Id, number: u64, wanted: &Amount) {
        let known = self.known.entry((id.incarnation, wanted.key)).or_default();
        known.root = wanted.root;
        known.loans.insert(number);
    }

    /// A holder spent from a lease. The hits count for every process that knows of the lease.
    pub fn spent(&mut self, number: u64, claim: &Claim, now: Time) {
        let spent = self.spent.entry(number).or_default();
        spent.push((now, claim.cost));
        self.losses.taken(claim, None, windows(claim).0, now);
        let knows = |known: &&Known| known.loans.contains(&number) && !known.is_joined;
        let limit = claim.quota.limit;
        for known in self.known.values().filter(knows) {
            let count = self.count(known, now, windows(claim).0);
            assert!(
                count <= limit,
                "bound: with a lease {count} of {limit} were allowed in a window"
            );
        }
    }

    /// A process hands counters over. Returns the usage that each recipient should receive.
    pub fn gives(&mut self, id: &Id, change: &Succession) -> BTreeMap<String, Carried> {
        let own = (id.incarnation, 0)..=(id.incarnation, u128::MAX);
        let mut carried = BTreeMap::<String, Carried>::new();
        let mut given = Vec::new();
        for ((_, key), known) in self.known.range(own) {
            // A counter that overflowed the table was refused here, and cannot be passed on.
            let may_be_gone = known.is_inherited && !self.has_room;
            for heir in change.heirs(*key, known.root) {
                let known = match may_be_gone {
                    true => Known {
                        root: known.root,
                        ..Known::default()
                    },
                    false => known.clone(),
                };
                let known = Known {
                    is_inherited: true,
                    ..known
                };
                let of_heir = carried.entry(heir.to_owned()).or_default();
                of_heir.push((*key, known));
                if !is_everybodys(*key) {
                    given.push(*key);
                }
            }
        }
        self.held
            .moved(id.incarnation, &given.iter().copied().collect());
        for key in given {
            let known = self.known.get(&(id.incarnation, key));
            if !known.is_some_and(|it| outlives_its_owner(key) && change.keeps_copy(it.root)) {
                self.known.remove(&(id.incarnation, key));
            }
            self.given
                .insert((id.incarnation, key), change.after().version);
        }
        carried
    }

    /// An owner replicates its long-window counters. Outstanding leases are left out: they are counted when they end.
    pub fn tells(&mut self, id: &Id, ring: &Ring, is_again: bool) -> BTreeMap<String, Carried> {
        let own = (id.incarnation, 0)..=(id.incarnation, u128::MAX);
        let mut carried = BTreeMap::<String, Carried>::new();
        for ((_, key), known) in self.known.range_mut(own) {
            let was_told = std::mem::replace(&mut known.is_told, true);
            if !outlives_its_owner(*key) || was_told && !is_again {
                continue;
            }
            if let Some(heir) = ring.next_after(&id.name, known.root)
                && !known.taken.is_empty()
            {
                let known = Known {
                    loans: BTreeSet::new(),
                    is_inherited: true,
                    ..known.clone()
                };
                let of_heir = carried.entry(heir.to_owned()).or_default();
                of_heir.push((*key, known));
            }
        }
        carried
    }

    /// Usage arrived at a process. Of two copies of a replicated counter, the one with more usage wins.
    pub fn takes(&mut self, id: &Id, carried: Carried) {
        let keys = carried.iter().map(|(key, _)| *key).collect();
        self.held.moved(id.incarnation, &keys);
        for (key, more) in carried {
            let place = (id.incarnation, key);
            let known = self.known.get(&place);
            let own = known.map_or(0, |known| self.count(known, 0, 1));
            let is_more = self.count(&more, 0, 1) >= own;
            let known = self.known.entry(place).or_default();
            if outlives_its_owner(key) {
                let is_joined = more.is_joined || own > 0;
                if is_more {
                    *known = more;
                }
                (known.is_joined, known.is_told) = (is_joined, false);
                continue;
            }
            known.root = more.root;
            known.is_joined |= more.is_joined || !known.taken.is_empty() || !known.loans.is_empty();
            known.taken.extend(more.taken);
            known.loans.extend(more.loans);
            known.is_inherited = true;
        }
    }

    /// A process exited and its usage is lost. Returns the number of counters.
    pub fn forgets(&mut self, id: &Id) -> usize {
        let before = self.known.len();
        self.known
            .retain(|(process, _), _| *process != id.incarnation);
        self.shares
            .retain(|(process, ..), _| *process != id.incarnation);
        before - self.known.len()
    }

    /// A process applied a ring, which sets its gossip peers.
    pub fn meets(&mut self, id: &Id, ring: &Ring, now: Time) {
        let own = id.incarnation;
        let is_there = |other: &u64| ring.members.values().any(|it| it == other);
        self.met
            .retain(|(process, other), _| *process != own || is_there(other));
        for other in ring.members.values().filter(|other| **other != own) {
            self.met.entry((own, *other)).or_insert(now);
        }
    }

    /// Checks a request allowed on a gossip counter: against the limit if `has_heard`, and otherwise against the member's share.
    pub fn heard(
        &mut self,
        id: &Id,
        ring: Option<&Arc<Ring>>,
        (claim, has_heard, members): (&Claim, bool, u32),
        now: Time,
    ) {
        let (own, length) = (id.incarnation, windows(claim).0);
        let taken = self.heard.entry(claim.key).or_default();
        taken.retain(|(_, at, _)| at + length > now);
        let since = |other: u64| {
            let both = [(own, other), (other, own)].map(|met| self.met.get(&met).copied());
            Some(both[0]?.max(both[1]?))
        };
        // A peer that is not partitioned has reported all usage older than this.
        let until = now.saturating_sub(MAX_LAG * (100 + DRIFT_PERCENT) / 100);
        let is_known = |(by, at, _): &&(u64, Time, u32)| match *by == own {
            true => true,
            false => {
                let mut others = ring.iter().flat_map(|ring| ring.members.values());
                let is_there = has_heard && others.any(|it| it == by);
                is_there && *at <= until && since(*by).is_some_and(|since| *at > since)
            }
        };
        let known = taken.iter().filter(is_known);
        let count = known.map(|(.., cost)| cost).sum::<u32>() + claim.cost;
        let most = match has_heard {
            true => claim.quota.limit,
            false => claim.quota.limit / members,
        };
        assert!(
            count <= most,
            "bound: {} knew of {count} of {most} in a window, and still allowed the request",
            id.name
        );
        taken.push((own, now, claim.cost));
    }

    /// Checks a request that was allowed by local fallback.
    pub fn shared(
        &mut self,
        id: &Id,
        members: u32,
        (purpose, claims): (Purpose, &[Claim]),
        now: Time,
    ) {
        if let Purpose::Commit(request) = purpose {
            self.held.counted(request, claims);
        }
        for claim in claims.iter().filter(|claim| !claim.is_shadow) {
            match claim.on_partition {
                OnPartition::Allow => continue,
                OnPartition::Deny => panic!("onPartition: {} allowed a request despite Deny", id.name),
                OnPartition::Local => {}
            }
            let key = (id.incarnation, claim.key, members);
            let taken = self.shares.entry(key).or_default();
            taken.push((now, claim.cost));
            let (count, limit) = (
                sum(taken.iter(), now, windows(claim).0),
                claim.quota.limit / members,
            );
            assert!(
                count <= limit,
                "bound: {} allowed {count} with a share of {limit}",
                id.name
            );
        }
    }
}
