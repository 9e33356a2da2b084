//! Decides on a request together with those whose counters it touches.
//!
//! Where several decide on it each sets aside what it needs, and takes it when all have: see [`Accord`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use quorate_rate_limiter_core::ring::{Notice, Ring};
use quorate_rate_limiter_core::{Accord, Claim, Decision, Finding, Purpose, Sharing, decide_alone};
use tokio::time::timeout;

use super::line::{Found, Line};
use super::{Peers, lock};

/// Counters that are handed over have changed hands by then; those of one who died take longer, and nobody waits for them.
const CHANGE: Duration = Duration::from_millis(100);
/// Meanwhile whoever may have them is asked so often.
const AGAIN: Duration = Duration::from_millis(5);

/// Some claims of a request, by their places.
struct Part {
    by: By,
    places: Vec<usize>,
}

/// Who decides on them.
enum By {
    /// This member, whose counters they are.
    Owner,
    /// Another, by this version of the ring. Of some this member has enough ahead to decide for him.
    Other {
        line: Line,
        version: u64,
        has_ahead: bool,
    },
    /// This member, by what the others told it.
    Hearsay,
    /// Nobody has them yet.
    Nobody,
}

impl Peers {
    /// Decides as the owner of the counters, by that version of the ring where another member asks; or shows the ring by which it
    /// is not, or was not any more when it had decided.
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

    /// By this member's counters, as far as they are whole.
    fn decide_here(&self, claims: &[Claim], purpose: Purpose) -> Decision {
        let members = self.most_members.load(Ordering::Relaxed);
        lock(&self.deeds).decide(claims, members, self.now(), |claims| {
            self.ledger.decide(claims, purpose)
        })
    }

    /// The one that it goes by.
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

    /// Whose the counters of a root are.
    pub fn owner(&self, root: u64) -> Option<String> {
        let seat = lock(&self.seat);
        seat.ring()?.owner(root).map(str::to_owned)
    }

    /// Decides on all claims of a request.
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

    /// Whoever may have set something aside for a request that was refused is told so.
    fn release(&self, request: u64, claims: &[Claim]) {
        self.ledger.release(request);
        for part in self.parts(claims, |_| true) {
            if let By::Other { line, .. } = part.by {
                line.tell(&Notice::Release(request));
            }
        }
    }

    /// Some claims, by who decides on them, each part in their order.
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
            // Without a ring it would miss nobody, and have the whole limit.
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

    /// Asks all of them once. Claims on counters that are changing hands stay open, for a moment.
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

    /// Whether somebody will soon decide on what the one who goes by this ring does not.
    fn is_changing(&self, other: &Ring, begun: Duration) -> bool {
        let (seat, now) = (lock(&self.seat), self.now());
        let differs = seat.ring().is_none_or(|own| own.version != other.version);
        now < begun + CHANGE && (differs || seat.changed_within(now, CHANGE))
    }

    fn has_ahead(&self, claim: &Claim) -> bool {
        self.spend(std::slice::from_ref(claim), Purpose::Explain)
            .is_some()
    }

    /// By what the owner lent.
    fn spend(&self, claims: &[Claim], purpose: Purpose) -> Option<Vec<Finding>> {
        lock(&self.purses).spend(claims, purpose, self.ledger.now())
    }

    /// Asks him; then he hears what would be good to have ahead.
    async fn ask_owner(
        &self,
        line: &Line,
        version: u64,
        claims: &[Claim],
        purpose: Purpose,
    ) -> Found {
        let found = line.ask(version, claims.to_vec(), purpose).await;
        if let Err(Some(other)) = &found {
            // Who goes by the older ring is shown the other one.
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

    /// By this member's own counters, in which is what the others told.
    fn decide_by_hearsay(&self, claims: &[Claim], purpose: Purpose) -> Vec<Finding> {
        let members = self.most_members.load(Ordering::Relaxed);
        let (mut gossip, now) = (lock(&self.gossip), self.ledger.now());
        if gossip.heard_within(now).is_none() {
            self.count_local_fallback();
        }
        gossip.decide(claims, purpose, members, now, |seen| {
            self.decide_here(seen, purpose)
        })
    }

    /// By what the rule says for when the owner cannot be asked.
    fn decide_alone(&self, claims: &[Claim], purpose: Purpose) -> Vec<Finding> {
        self.count_local_fallback();
        let members = self.most_members.load(Ordering::Relaxed);
        decide_alone(claims, members, |shares| {
            self.ledger.decide(shares, purpose)
        })
    }

    fn count_local_fallback(&self) {
        self.alone.inc();
        if let Some(counter) = &self.local_fallback {
            counter.inc();
        }
    }
}
