//! The origins of read-through and write-through keys, and their circuit breakers. The caller sends the requests.
//!
//! A value's TTL is its fresh time plus its stale time, and it is stale once only the stale time is left. Freshness therefore
//! needs no state of its own, and survives failover and slot migration.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Millis;

/// The breaker opens after this many failures in a row.
const FAILURE_THRESHOLD: u32 = 5;
/// An open breaker lets one trial request through at this interval.
const TRIAL_INTERVAL: Duration = Duration::from_secs(2);

/// An HTTP service that owns the keys with a prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Origin {
    /// The start of its keys.
    pub prefix: String,
    /// The base URL.
    pub url: String,
    /// How long a value is fresh.
    pub ttl_seconds: u32,
    /// For how much longer it is served if the origin fails.
    pub stale_seconds: u32,
    /// The time limit of a request.
    pub timeout_ms: u32,
    /// Whether writes go to the origin first.
    pub write_through: bool,
}

impl Origin {
    /// The index of the origin with the longest prefix of a key. Origins serve only database 0.
    pub(crate) fn find(origins: &[Self], database: u8, key: &[u8]) -> Option<usize> {
        let matching = (0..origins.len())
            .filter(|at| database == 0 && key.starts_with(origins[*at].prefix.as_bytes()));
        matching.max_by_key(|at| origins[*at].prefix.len())
    }

    /// The expiry of a value that is stored now.
    pub(crate) fn expiry(&self, now: Millis) -> Millis {
        now + (Millis::from(self.ttl_seconds) + Millis::from(self.stale_seconds)) * 1000
    }

    /// The expiry that makes a value stale, but keeps it while a write waits for a connection and for the response.
    pub(crate) fn expiry_during_write(&self, now: Millis) -> Millis {
        now + (Millis::from(self.stale_seconds) * 1000).max(2 * Millis::from(self.timeout_ms))
    }

    /// When a value with this expiry becomes stale.
    pub(crate) fn fresh_until(&self, expires: Millis) -> Millis {
        expires.saturating_sub(Millis::from(self.stale_seconds) * 1000)
    }

    pub(crate) fn is_stale(&self, expires: Option<Millis>, now: Millis) -> bool {
        expires.is_some_and(|at| self.fresh_until(at) <= now)
    }
}

/// Stops requests to an origin that keeps failing.
#[derive(Debug, Default)]
pub struct CircuitBreaker {
    failures: u32,
    next_trial: Duration,
}

impl CircuitBreaker {
    /// Whether requests are being refused.
    pub fn is_open(&self) -> bool {
        self.failures >= FAILURE_THRESHOLD
    }

    /// Whether a request may be sent now.
    pub fn admit(&mut self, now: Duration) -> bool {
        let is_admitted = !self.is_open() || now >= self.next_trial;
        if is_admitted {
            self.next_trial = now + TRIAL_INTERVAL;
        }
        is_admitted
    }

    /// Records the outcome of a request.
    pub fn record(&mut self, succeeded: bool, now: Duration) {
        self.failures = if succeeded {
            0
        } else {
            self.failures.saturating_add(1)
        };
        self.next_trial = now + TRIAL_INTERVAL;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_breaker_opens_admits_one_trial_and_closes() {
        let mut breaker = CircuitBreaker::default();
        for _ in 0..FAILURE_THRESHOLD {
            assert!(breaker.admit(Duration::ZERO));
            breaker.record(false, Duration::ZERO);
        }
        assert!(!breaker.admit(TRIAL_INTERVAL / 2));
        assert!(breaker.admit(TRIAL_INTERVAL));
        assert!(!breaker.admit(TRIAL_INTERVAL));
        breaker.record(true, TRIAL_INTERVAL);
        assert!(breaker.admit(TRIAL_INTERVAL));
    }
}
