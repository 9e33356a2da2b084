//! Decides a request in a cluster, by routing each claim to its owner, a lease or the gossip counters.
//!
//! A request with several deciders uses a [`TwoPhaseReservation`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use quorate_rate_limiter_core::ring::{Notice, Ring};
use quorate_rate_limiter_core::{Accord, Claim, Decision, Finding, Purpose, Sharing, decide_alone};
use tokio::time::timeout;

use super::line::{Found, Line};
use super::{Peers, lock};

/// How long a request waits for a graceful handover. Takeover after a crash is slower, and requests fall back instead.
const CHANGE: Duration = Duration::from_millis(100);
/// The retry interval during that wait.
const AGAIN: Duration = Duration::from_millis(5);

/// The claims of a request that have the same decider, by index.
struct Part {
    by: By,
    places: Vec<usize>,
}

/// Where a group of claims is decided.
enum By {
    /// This member, as the owner.
    Owner,
    /// Another member, the owner under this ring version. With `has_lease`, a local lease is tried first.
    Other {
        line: Line,
        version: u64,
        has_ahead: bool,
    },
    /// This member, from gossip.
    Hearsay,
    /// No owner is known yet.
    Nobody,
}

impl Peers {
    /// Decides as the owner. `version` is the ring version of a forwarded request. Ownership is checked before and after
    /// deciding; if either check fails, this returns the member's ring.
    pub(super) fn decide_as_owner(
        &self,
        claims: &[Claim],
        purpose: Purpose,
        version: Option<u64>,
    ) -> Result<Vec<Finding>, Ring> {
        let decision = self
            .owns(claims, version)
            .then(|| self.decide_here(claims, purpose));
        let decision = decision.filter(|_| self.owns(claims, version));
        decision
            .map(|decision| decision.findings)
            .ok_or_else(|| self.ring())
    }

    /// Decides on the local counters, applying `onPartition` to those in doubt.
    fn decide_here(&self, claims: &[Claim], purpose: Purpose) -> Decision {
        let members = self.most_members.load(Ordering::Relaxed);
        lock(&self.deeds).decide(claims, members, self.now(), |claims| {
            self.ledger.decide(claims, purpose)
        })
    }

    /// This member's current ring.
    pub(super) fn ring(&self) -> Ring {
        let seat = lock(&self.seat);
        seat.ring()
            .map_or_else(Ring::default, |ring| Ring::clone(ring))
    }

    pub(super) fn owns(&self, claims: &[Claim], version: Option<u64>) -> bool {
        let (seat, now) = (lock(&self.seat), self.now());
        version.is_none_or(|version| seat.goes_by(version))
            && claims.iter().all(|claim| seat.decides(claim.root, now))
    }

    /// The owner of a shard key.
    pub fn owner(&self, root: u64) -> Option<String> {
        let seat = lock(&self.seat);
        seat.ring()?.owner(root).map(str::to_owned)
    }

    /// Decides all claims of a request.
    pub async fn decide(&self, claims: &[Claim], purpose: Purpose) -> Decision {
        let mut parts = self.parts(claims, |_| true);
        let purpose = match purpose {
            Purpose::Decide if parts.len() > 1 => Purpose::Reserve(fastrand::u64(..)),
            purpose => purpose,
        };
        let (mut accord, mut begun) = (Accord::new(claims.len(), purpose), self.now());
        loop {
            let (purpose, changed) = (accord.purpose(), self.has_changed.notified());
            self.ask(&parts, &mut accord, claims, begun).await;
            if let Some(decision) = accord.decision(claims) {
                if let Some(request) = accord.released(&decision) {
                    self.release(request, claims);
                }
                return decision;
            }
            if accord.purpose() == purpose {
                let _ = timeout(AGAIN, changed).await;
            } else {
                begun = self.now();
            }
            parts = self.parts(claims, |place| accord.is_open(place));
        }
    }

    /// Releases a refused request's reservations, here and at every other owner.
    fn release(&self, request: u64, claims: &[Claim]) {
        self.ledger.release(request);
        for part in self.parts(claims, |_| true) {
            if let By::Other { line, .. } = part.by {
                line.tell(&Notice::Release(request));
            }
        }
    }

    /// Groups the pending claims by decider, keeping their order within each group.
    fn parts(&self, claims: &[Claim], is_open: impl Fn(usize) -> bool) -> Vec<Part> {
        let seat = lock(&self.seat);
        let mut places = BTreeMap::<(Sharing, Option<&str>), Vec<usize>>::new();
        for (place, claim) in claims.iter().enumerate().filter(|(at, _)| is_open(*at)) {
            let owner = seat.ring().and_then(|ring| ring.owner(claim.root));
            let is_another = owner.is_some_and(|owner| owner != seat.id().name);
            let by = match claim.sharing {
                Sharing::Gossip => (Sharing::Gossip, None),
                Sharing::Lease if is_another && self.has_ahead(claim) => (Sharing::Lease, owner),
                Sharing::Lease | Sharing::Owner => (Sharing::Owner, owner),
            };
            places.entry(by).or_default().push(place);
        }
        let lines = lock(&self.lines);
        let version = seat.ring().map_or(0, |ring| ring.version);
        let by = |(sharing, owner): (Sharing, Option<&str>)| match owner {
            // Without a ring no peer would count as partitioned, and this member would allow the whole limit.
            _ if sharing == Sharing::Gossip && seat.ring().is_some() => By::Hearsay,
            Some(name) if name == seat.id().name => By::Owner,
            Some(name) => lines.get(name).map_or(By::Nobody, |line| By::Other {
                line: line.clone(),
                version,
                has_ahead: sharing == Sharing::Lease,
            }),
            None => By::Nobody,
        };
        let parts = places.into_iter().map(|(whose, places)| Part {
            by: by(whose),
            places,
        });
        parts.collect()
    }

    /// Sends each group to its decider once. Claims on counters that are being handed over stay pending.
    async fn ask(&self, parts: &[Part], accord: &mut Accord, claims: &[Claim], begun: Duration) {
        let purpose = accord.purpose();
        let asked = parts.iter().map(|part| async {
            let claims = part.places.iter().map(|place| claims[*place].clone());
            let claims: Vec<_> = claims.collect();
            let found = self.ask_one(&part.by, &claims, purpose).await;
            match found {
                Ok(found) if found.len() == claims.len() => Some(found),
                Err(Some(ring)) if self.is_changing(&ring, begun) => None,
                _ => Some(self.decide_alone(&claims, purpose)),
            }
        });
        for (part, found) in parts.iter().zip(join_all(asked).await) {
            accord.found(&part.places, found.into_iter().flatten());
        }
    }

    async fn ask_one(&self, by: &By, claims: &[Claim], purpose: Purpose) -> Found {
        match by {
            By::Owner => {
                let found = self.decide_as_owner(claims, purpose, None);
                found.map_err(Some)
            }
            By::Other {
                line,
                version,
                has_ahead,
            } => {
                let ahead = has_ahead.then(|| self.spend(claims, purpose)).flatten();
                match ahead {
                    Some(found) => Ok(found),
                    None => self.ask_owner(line, *version, claims, purpose).await,
                }
            }
            By::Hearsay => Ok(self.decide_by_hearsay(claims, purpose)),
            By::Nobody => Err(None),
        }
    }

    /// Whether a rejection with ring `other` is due to a handover that is still worth waiting for.
    fn is_changing(&self, other: &Ring, begun: Duration) -> bool {
        let (seat, now) = (lock(&self.seat), self.now());
        let differs = seat.ring().is_none_or(|own| own.version != other.version);
        now < begun + CHANGE && (differs || seat.changed_within(now, CHANGE))
    }

    fn has_ahead(&self, claim: &Claim) -> bool {
        self.spend(std::slice::from_ref(claim), Purpose::Explain)
            .is_some()
    }

    /// Decides from leases.
    fn spend(&self, claims: &[Claim], purpose: Purpose) -> Option<Vec<Finding>> {
        lock(&self.purses).spend(claims, purpose, self.ledger.now())
    }

    /// Forwards claims to their owner, and then requests leases for those that use them.
    async fn ask_owner(
        &self,
        line: &Line,
        version: u64,
        claims: &[Claim],
        purpose: Purpose,
    ) -> Found {
        let found = line.ask(version, claims.to_vec(), purpose).await;
        if let Err(Some(other)) = &found {
            // The side with the older ring gets the newer one.
            let own = self.ring();
            match own.version > other.version {
                true => line.tell(&Notice::Ring(own)),
                false => self.learn(other.clone(), None),
            }
        }
        let found = found?;
        if purpose.counts() {
            for claim in claims.iter().filter(|it| it.sharing == Sharing::Lease) {
                let pleas = lock(&self.purses).missed(claim, self.ledger.now());
                self.plead(pleas);
            }
        }
        Ok(found)
    }

    /// Decides on the local counters, which include the peers' gossiped usage.
    fn decide_by_hearsay(&self, claims: &[Claim], purpose: Purpose) -> Vec<Finding> {
        let members = self.most_members.load(Ordering::Relaxed);
        let (mut gossip, now) = (lock(&self.gossip), self.ledger.now());
        if gossip.heard_within(now).is_none() {
            self.alone.inc();
        }
        gossip.decide(claims, purpose, members, now, |seen| {
            self.decide_here(seen, purpose)
        })
    }

    /// Local fallback: decides by `onPartition`, because the owner is unreachable.
    fn decide_alone(&self, claims: &[Claim], purpose: Purpose) -> Vec<Finding> {
        self.alone.inc();
        let members = self.most_members.load(Ordering::Relaxed);
        decide_alone(claims, members, |shares| {
            self.ledger.decide(shares, purpose)
        })
    }
}
