//! Quota that a RateLimiter member has reserved for requests in a two-phase commit (see [`crate::TwoPhaseReservation`]). Reserved
//! hits are unavailable to other requests, and count as consumed only on commit.

use std::collections::VecDeque;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::Micros;
use crate::planted::planted;

/// How long a reservation lasts. By then the coordinator has all responses or has timed out.
pub const RESERVATION_TTL: Micros = 320_000;
/// Operations reserved at a time. Beyond this nothing is reserved, so a request may be overtaken and refused at commit.
const MAX_RESERVATIONS: usize = 1 << 16;

/// All reservations. Clients cannot choose keys or numbers, so a fixed hash seed is safe.
#[derive(Debug, Default)]
pub struct Reservations {
    by_request: HashMap<u64, Vec<(u128, u32)>, FixedState>,
    by_key: HashMap<u128, u32, FixedState>,
    /// Expiry times, earliest first. May include reservations that were committed or released.
    expiries: VecDeque<(Micros, u64)>,
    ops: usize,
}

impl Reservations {
    /// The reserved hits of a counter.
    pub fn reserved(&self, key: u128) -> u32 {
        if planted!(ReservationsIgnored) {
            return 0;
        }
        match self.by_key.is_empty() {
            true => 0,
            false => self.by_key.get(&key).copied().unwrap_or(0),
        }
    }

    pub fn has_room(&self, ops: usize) -> bool {
        self.ops + ops <= MAX_RESERVATIONS && self.expiries.len() < MAX_RESERVATIONS
    }

    pub fn add(&mut self, request: u64, ops: Vec<(u128, u32)>, now: Micros) {
        for (key, count) in &ops {
            *self.by_key.entry(*key).or_default() += count;
        }
        self.ops += ops.len();
        self.by_request.entry(request).or_default().extend(ops);
        self.expiries.push_back((now + RESERVATION_TTL, request));
    }

    /// Drops a request's reservations on the counters that `is_one` selects.
    pub fn remove(&mut self, request: u64, is_one: impl Fn(u128) -> bool) {
        let Some(ops) = self.by_request.get_mut(&request) else {
            return;
        };
        let before = ops.len();
        ops.retain(|(key, count)| {
            let stays = !is_one(*key);
            if !stays && let Some(all) = self.by_key.get_mut(key) {
                *all -= count;
                if *all == 0 {
                    self.by_key.remove(key);
                }
            }
            stays
        });
        self.ops -= before - ops.len();
        if ops.is_empty() {
            self.by_request.remove(&request);
        }
    }

    pub fn audit(&self) {
        let mut by_key = HashMap::<_, u32, FixedState>::default();
        for (key, count) in self.by_request.values().flatten() {
            *by_key.entry(*key).or_default() += count;
        }
        assert_eq!(by_key, self.by_key, "the reserved hits");
        assert_eq!(
            self.by_request.values().flatten().count(),
            self.ops,
            "the number of reservations"
        );
    }

    pub fn expire(&mut self, now: Micros) {
        if planted!(ReservationNeverExpires) {
            return;
        }
        while let Some((ends, request)) = self.expiries.front().copied()
            && ends <= now
        {
            self.expiries.pop_front();
            self.remove(request, |_| true);
        }
    }
}
