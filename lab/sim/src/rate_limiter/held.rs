//! Checks two-phase reservations: owners honour them, and every allowed request is committed on all its counters.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rate_limiter_core::{Claim, Decision, Finding, HOLD, Purpose, Source};

use crate::queue::Time;

/// An upper bound on clock drift between members.
const DRIFT_PERCENT: u64 = 5;

/// One process's reservation for one request.
#[derive(Debug)]
struct Hold {
    since: Time,
    /// By counter.
    counts: BTreeMap<u128, u32>,
    /// Counters that have changed owner since. The process may refuse to commit these.
    doubtful: BTreeSet<u128>,
}

/// The oracle's record of reservations and commits.
#[derive(Debug, Default)]
pub struct Held {
    /// By process and request.
    holds: BTreeMap<(u64, u64), Hold>,
    /// Pairs of request and counter key that were committed.
    taken: BTreeSet<(u64, u128)>,
}

impl Held {
    /// An upper bound on the hits that a process has reserved on a counter.
    pub fn of(&self, process: u64, key: u128, now: Time) -> u32 {
        let own = self.holds.range((process, 0)..=(process, u64::MAX));
        let late = own.filter(|(_, it)| it.since + HOLD * (100 + DRIFT_PERCENT) / 100 > now);
        late.filter_map(|(_, it)| it.counts.get(&key)).sum()
    }

    /// Records an owner's decision on its part of a request.
    pub fn decided(
        &mut self,
        process: u64,
        (purpose, claims, decision): (Purpose, &[Claim], &Decision),
        now: Time,
    ) {
        match purpose {
            Purpose::Reserve(request) if decision.is_allowed => {
                let hold = self.holds.entry((process, request)).or_insert(Hold {
                    since: now,
                    counts: BTreeMap::new(),
                    doubtful: BTreeSet::new(),
                });
                let claims = claims.iter().map(|claim| (claim.key, claim.cost));
                hold.counts.extend(claims);
            }
            Purpose::Commit(request) => {
                let judged = claims.iter().zip(&decision.findings);
                for (claim, finding) in judged {
                    self.commit((process, request), claim, finding, now);
                }
                if decision.is_allowed {
                    self.counted(request, claims);
                }
            }
            _ => {}
        }
    }

    fn commit(&mut self, place: (u64, u64), claim: &Claim, finding: &Finding, now: Time) {
        let Some(hold) = self.holds.get_mut(&place) else {
            return;
        };
        let is_late = hold.since + HOLD * (100 - DRIFT_PERCENT) / 100 <= now;
        let is_whole = finding.source == Source::Counter;
        let is_sure = is_whole && !is_late && !hold.doubtful.contains(&claim.key);
        let was_held = hold.counts.remove(&claim.key).is_some();
        assert!(
            finding.fits || !was_held || !is_sure,
            "atomic: an owner refused to commit its own reservation"
        );
    }

    /// Records that these counters, or their local fallback shares, consumed the request.
    pub fn counted(&mut self, request: u64, claims: &[Claim]) {
        let keys = claims.iter().map(|claim| (request, claim.key));
        self.taken.extend(keys);
    }

    /// Checks that a finished request, if allowed, was counted on all its counters.
    pub fn ended(&mut self, request: u64, claims: &[Claim], decision: &Decision) {
        for claim in claims {
            let is_counted = self.taken.remove(&(request, claim.key));
            assert!(
                is_counted || !decision.is_allowed,
                "bound: an allowed request was not counted on one of its counters"
            );
        }
    }

    /// Records that a reservation was released.
    pub fn released(&mut self, process: u64, request: u64) {
        self.holds.remove(&(process, request));
    }

    /// Records that these counters were handed to or from a process.
    pub fn moved(&mut self, process: u64, keys: &BTreeSet<u128>) {
        let own = self.holds.range_mut((process, 0)..=(process, u64::MAX));
        own.for_each(|(_, it)| it.doubtful.extend(keys));
    }
}
