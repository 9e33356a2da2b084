//! The time limit of a retry loop.

use std::time::{Duration, Instant};

/// Longer than a leader election, so that an ordinary failover is silent.
const WARN_AFTER: Duration = Duration::from_secs(5);

/// Limits retries to a time from the first failure, and warns once if they last.
pub struct RetryTimer {
    limit: Duration,
    warn: Option<fn(&str)>,
    first_failure: Option<Instant>,
}

impl RetryTimer {
    /// A timer that starts at the first failure.
    pub fn new(limit: Duration, warn: Option<fn(&str)>) -> Self {
        Self {
            limit,
            warn,
            first_failure: None,
        }
    }

    /// Records a failure, and returns whether time is left.
    pub fn allows_retry(&mut self, error: &anyhow::Error) -> bool {
        let elapsed = self
            .first_failure
            .get_or_insert_with(Instant::now)
            .elapsed();
        if elapsed > self.limit {
            return false;
        }
        if let Some(warn) = self.warn.take_if(|_| elapsed > WARN_AFTER) {
            warn(&format!(
                "{error:#}; retrying for up to {} s",
                self.limit.as_secs()
            ));
        }
        true
    }
}
