//! The model of a lease: the earliest and the latest tick that may end it.

use super::machine::Observation;
use crate::queue::{Time, ms};

/// The most lease time that passes between two ticks.
const MAX_TICK_GAP_MS: u64 = 1000;

pub(super) struct Lease {
    pub ttl: u64,
    /// Whether it ends with its last key.
    pub is_implicit: bool,
    /// The true time at which the grant or the latest renewal was sent.
    sent: Time,
    /// The term and the group's clock when the TTL last restarted, by a renewal or an election.
    since: (u64, u64),
    /// The ticks since the grant or the latest renewal.
    ticks: u64,
    /// The group's clock at the last tick, and the lease time since the first one after `since`.
    ticked: Option<(u64, u64)>,
}

impl Lease {
    pub fn new(ttl: u64, is_implicit: bool, sent: Time, entry: &Observation) -> Self {
        Self {
            ttl,
            is_implicit,
            sent,
            since: (entry.term, entry.clock_ms),
            ticks: 0,
            ticked: None,
        }
    }

    pub fn renew(&mut self, sent: Time, entry: &Observation) {
        *self = Self::new(self.ttl, self.is_implicit, self.sent.max(sent), entry);
    }

    pub fn tick(&mut self, entry: &Observation) {
        if entry.term != self.since.0 {
            self.since = (entry.term, entry.clock_ms);
            self.ticked = None;
        }
        let elapsed = self.ticked.map_or(0, |(at, elapsed)| {
            elapsed + (entry.clock_ms - at).min(MAX_TICK_GAP_MS)
        });
        self.ticked = Some((entry.clock_ms, elapsed));
        self.ticks += 1;
    }

    pub fn is_overdue(&self) -> bool {
        self.ticked
            .is_some_and(|(_, elapsed)| elapsed > self.ttl * 1000)
    }

    pub fn check_expiry(&self, id: i64, entry: &Observation, now: Time) {
        assert!(
            now >= self.sent + ms(self.ttl * 1000),
            "lease: {id} expired within its TTL"
        );
        assert!(
            entry.clock_ms >= self.since.1 + self.ttl * 1000,
            "lease: {id} expired soon after a renewal or an election"
        );
        assert!(
            self.ticks > self.ttl,
            "lease: {id} expired because the log stalled"
        );
    }
}
