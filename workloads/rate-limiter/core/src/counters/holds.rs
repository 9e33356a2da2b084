//! The owner's side of two-phase reservations (see [`crate::TwoPhaseReservation`]). Reserved hits are unavailable to other
//! requests, and count as consumed only on commit.

use std::collections::VecDeque;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::{Claim, Counters};
use crate::planted::planted;
use crate::{Act, Finding, Micros};

/// How long a reservation lasts. By then the coordinator has all responses or has timed out.
pub const HOLD: Micros = 320_000;
/// Claims reserved at a time. Beyond this nothing is reserved, so a request may be overtaken and refused at commit.
const MOST: usize = 1 << 16;

/// All reservations. Clients cannot choose keys or numbers, so a fixed hash seed is safe.
#[derive(Debug, Default)]
pub struct Holds {
    by_request: HashMap<u64, Vec<(u128, u32)>, FixedState>,
    by_key: HashMap<u128, u32, FixedState>,
    /// Expiry times, earliest first. May include reservations that were committed or released.
    ends: VecDeque<(Micros, u64)>,
    claims: usize,
}

impl Holds {
    /// The reserved hits of a counter.
    pub fn of(&self, key: u128) -> u32 {
        match self.by_key.is_empty() || planted!(SetAsideForNobody) {
            true => 0,
            false => self.by_key.get(&key).copied().unwrap_or(0),
        }
    }

    fn add(&mut self, request: u64, claims: Vec<(u128, u32)>, now: Micros) {
        for (key, count) in &claims {
            *self.by_key.entry(*key).or_default() += count;
        }
        self.claims += claims.len();
        self.by_request.entry(request).or_default().extend(claims);
        self.ends.push_back((now + HOLD, request));
    }

    /// Drops a request's reservations on the counters that `is_one` selects.
    pub fn remove(&mut self, request: u64, is_one: impl Fn(u128) -> bool) {
        let Some(claims) = self.by_request.get_mut(&request) else {
            return;
        };
        let before = claims.len();
        claims.retain(|(key, count)| {
            let stays = !is_one(*key);
            if !stays && let Some(all) = self.by_key.get_mut(key) {
                *all -= count;
                if *all == 0 {
                    self.by_key.remove(key);
                }
            }
            stays
        });
        self.claims -= before - claims.len();
        if claims.is_empty() {
            self.by_request.remove(&request);
        }
    }

    pub fn end(&mut self, now: Micros) {
        while let Some((ends, request)) = self.ends.front().copied()
            && ends <= now
            && !planted!(SetAsideForEver)
        {
            self.ends.pop_front();
            self.remove(request, |_| true);
        }
    }
}

impl Counters {
    /// Reserves the hits of a request that is allowed here.
    pub(super) fn hold(&mut self, request: u64, claims: &[Claim], findings: &[Finding]) {
        let has_room = self.holds.claims + claims.len() <= MOST && self.holds.ends.len() < MOST;
        let judged = claims.iter().zip(findings).filter(|_| has_room);
        let held = judged
            .filter(|(claim, finding)| finding.fits && claim.act == Act::Take && claim.cost > 0);
        let held: Vec<_> = held.map(|(claim, _)| (claim.key, claim.cost)).collect();
        if held.is_empty() {
            return;
        }
        for (key, _) in &held {
            // The entry must outlive the reservation.
            if let Some(at) = self.find(*key) {
                let entry = &mut self.entries[at];
                entry.fresh_at = entry.fresh_at.max(self.now + HOLD + 1);
            }
        }
        self.holds.add(request, held, self.now);
    }

    /// Releases the reservations of a request that another owner refused.
    pub fn release(&mut self, request: u64, now: Micros) {
        self.go_on(now);
        self.holds.remove(request, |_| true);
    }
}
