//! A member's retry budget: a token bucket that admitted first attempts fill and retries drain.

use quorate_wire::rate_limiter as spec;

/// Unused tokens decay with this time constant, so that a calm period funds no retry storm.
const DECAY_SECONDS: f64 = 2.0;

#[derive(Debug, Default)]
pub(super) struct RetryBudget {
    tokens: f64,
}

impl RetryBudget {
    pub fn deposit(&mut self, spec: &spec::RetryBudget) {
        self.tokens += f64::from(spec.percent) / 100.0;
    }

    pub fn withdraw(&mut self) -> bool {
        let has_token = self.tokens >= 1.0;
        self.tokens -= f64::from(u8::from(has_token));
        has_token
    }

    /// Adds this member's part of the minimum rate for `elapsed` seconds.
    pub fn refill(&mut self, spec: &spec::RetryBudget, members: u32, elapsed: f64) {
        // The last token does not decay, or a low rate would never add up to one.
        self.tokens -= (self.tokens - 1.0).max(0.0) * (elapsed / DECAY_SECONDS).min(1.0);
        self.tokens +=
            f64::from(spec.min_per_second) / f64::from(members) * elapsed.min(DECAY_SECONDS);
    }
}
