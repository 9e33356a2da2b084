//! What owners set aside for requests that others decide on as well, and which of these were counted.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rate_limiter_core::{Claim, Decision, Finding, HOLD, Purpose, Source};

use crate::queue::Time;

/// Clocks of members run apart by less.
const DRIFT_PERCENT: u64 = 5;

/// What one process has set aside for one request.
#[derive(Debug)]
struct Hold {
    since: Time,
    /// By counter.
    counts: BTreeMap<u128, u32>,
    /// These have changed hands since: the process may refuse what it had set aside.
    doubtful: BTreeSet<u128>,
}

/// See the module.
#[derive(Debug, Default)]
pub struct Held {
    /// By process and request.
    holds: BTreeMap<(u64, u64), Hold>,
    /// Requests, and the counters that took them.
    taken: BTreeSet<(u64, u128)>,
}

impl Held {
    /// So many of a counter are set aside at most.
    pub fn of(&self, process: u64, key: u128, now: Time) -> u32 {
        let own = self.holds.range((process, 0)..=(process, u64::MAX));
        let late = own.filter(|(_, it)| it.since + HOLD * (100 + DRIFT_PERCENT) / 100 > now);
        late.filter_map(|(_, it)| it.counts.get(&key)).sum()
    }

    /// An owner decided on its part of a request.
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
            "atomic: an owner refuses what it had set aside"
        );
    }

    /// These counters have it, or the shares of whoever decides alone.
    pub fn counted(&mut self, request: u64, claims: &[Claim]) {
        let keys = claims.iter().map(|claim| (request, claim.key));
        self.taken.extend(keys);
    }

    /// A request has its answer: what goes on is counted everywhere.
    pub fn ended(&mut self, request: u64, claims: &[Claim], decision: &Decision) {
        for claim in claims {
            let is_counted = self.taken.remove(&(request, claim.key));
            assert!(
                is_counted || !decision.is_allowed,
                "bound: a request goes on that a counter of it does not know"
            );
        }
    }

    /// It is free again.
    pub fn released(&mut self, process: u64, request: u64) {
        self.holds.remove(&(process, request));
    }

    /// These counters went to another process, or came from one.
    pub fn moved(&mut self, process: u64, keys: &BTreeSet<u128>) {
        let own = self.holds.range_mut((process, 0)..=(process, u64::MAX));
        own.for_each(|(_, it)| it.doubtful.extend(keys));
    }
}
